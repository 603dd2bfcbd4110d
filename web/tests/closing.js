// A shutdown that waits for a handler in vain fails with `Lost`, so none of these tests needs a clock.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { program } from './harness.js'
import { other, page } from './pages.js'
import { relayed } from './relayed.js'

/**
 * Sends the requests one after the other without waiting for a response, and returns their outcomes.
 * @param {import('playwright-core').JSHandle<import('septa').Node>} client
 * @param {string} peer
 * @param {string[]} texts
 */
function ask(client, peer, texts) {
  return client.evaluate(
    (node, { peer, texts }) => {
      const request = (/** @type {string} */ text) => node.requests('work').request(peer, text).then(tools.text)
      return Promise.all(texts.map((text) => tools.failure(() => request(text))))
    },
    { peer, texts },
  )
}

test('a long poll ends at shuttingDown, and the shutdown waits for the response of other work', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const state = await far.evaluateHandle((node) => {
    const allRunning = Promise.withResolvers()
    let count = 0
    node.requests('work').serve(async ({ data }) => {
      const signal = node.shuttingDown
      if (++count === 3) allRunning.resolve(undefined)
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      if (tools.text(data) === 'throw') throw signal.reason
      if (tools.text(data) === 'job') await tools.sleep(200)
      return `${tools.text(data)} ${signal.reason.code}`
    })
    return { closed: allRunning.promise.then(() => tools.failure(() => node.shutdownGracefully(60_000))) }
  })

  assert.deepEqual(await ask(near, peerId, ['poll', 'job', 'throw']), [
    'no error, but poll Ended',
    'no error, but job Ended',
    'Refused: the handler failed or was stopped',
  ])
  assert.match(await state.evaluate(({ closed }) => closed), /^no error/)
})

for (const how of ['at once', 'after a pause', 'some time after the call', 'not at all']) {
  test(`a handler closes its node, and awaits that ${how}`, async () => {
    const { near, far, peerId } = await relayed(page, other)
    const state = await far.evaluateHandle((node, how) => {
      const closed = Promise.withResolvers()
      const quitting = Promise.withResolvers()
      const close = async () => closed.resolve(await tools.failure(() => node.shutdownGracefully(60_000)))
      node.requests('work').serve(async ({ data }) => {
        if (tools.text(data) === 'job') {
          await quitting.promise
          await tools.sleep(200)
          return 'done'
        }

        quitting.resolve(undefined)
        if (how === 'after a pause') await tools.sleep(10)
        const closing = close()
        if (how === 'some time after the call' || how === 'not at all') await tools.sleep(100)
        if (how !== 'not at all') await closing
        return 'bye'
      })
      return { closed: closed.promise }
    }, how)

    assert.deepEqual(await ask(near, peerId, ['job', 'quit']), [
      'no error, but done',
      how === 'not at all' ? 'no error, but bye' : 'Refused: the handler has closed its node',
    ])
    assert.match(await state.evaluate(({ closed }) => closed), /^no error/)
  })
}

for (const told of ['by the console', 'by a listener', 'by a listener that came late', 'by flush', 'by takeReturned']) {
  test(`messages that were given up long before the shutdown are told ${told}`, async () => {
    const outcome = await page.evaluate(async (told) => {
      const [node, absent] = [await septa.createNode(), await septa.createNode()]
      const address = `ws://127.0.0.1:4009/p2p/${absent.peerId}`
      const chat = node.channel('chat')
      const dropped = new Promise((resolve) => {
        console.warn = resolve
        const remove = node.on('dropped', resolve)
        if (told !== 'by a listener') remove()
      })
      node.keep(address)
      await chat.send(address, 'hi')
      await tools.sleep(0)

      // A channel waits ten minutes for its peer.
      const now = performance.now.bind(performance)
      performance.now = () => now() + 3_600_000
      await dropped
      if (told === 'by a listener that came late') node.on('dropped', () => {})
      if (told === 'by flush') await tools.failure(() => chat.flush(address))
      if (told === 'by takeReturned') chat.takeReturned()
      return tools.failure(() => node.shutdownGracefully(60_000))
    }, told)
    assert.match(outcome, /console|late/.test(told) ? /^Lost: 1 message .*cannot connect to/ : /^no error/)
  })
}

test('a shutdown waits for calls that have only just begun', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const inbox = await far.evaluateHandle((node) => {
    node.requests('work').serve(({ data }) => data)
    return { message: node.channel('chat').receive() }
  })
  const response = await near.evaluate(async (node, peer) => {
    const calls = /** @type {const} */ ([
      node.requests('work').request(peer, 'job'),
      node.channel('chat').send(peer, 'hi'),
    ])
    const [response] = await Promise.all([...calls, node.shutdownGracefully(60_000)])
    return tools.text(response)
  }, peerId)
  assert.equal(response, 'job')
  assert.equal(await inbox.evaluate(async ({ message }) => tools.text((await message).data)), 'hi')
})

test('a send to a kept peer fails if another peer has its address', async () => {
  const { address } = await program('listen')
  const outcomes = await page.evaluate(async (address) => {
    const [node, absent] = [await septa.createNode(), await septa.createNode()]
    const old = address.replace(/\w{52}$/, absent.peerId)
    const send = () => tools.failure(() => node.channel('chat').send(old, 'hi'))
    node.keep(old)
    return [await send(), await send()]
  }, address)
  for (const outcome of outcomes) assert.match(outcome, /^NotConnected: .*another peer/)
})
