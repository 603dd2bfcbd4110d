// A close that waits for a handler in vain fails with `Lost`, so none of these tests needs a clock.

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

test('a close ends a long poll at its signal, and waits for the response of other work', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const state = await far.evaluateHandle((node) => {
    const allRunning = Promise.withResolvers()
    let count = 0
    node.requests('work').serve(async ({ data }, signal) => {
      if (++count === 3) allRunning.resolve(undefined)
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      if (tools.text(data) === 'throw') throw signal.reason
      if (tools.text(data) === 'job') await tools.sleep(200)
      return `${tools.text(data)} ${signal.reason.code}`
    })
    return { closed: allRunning.promise.then(() => tools.failure(() => node.close())) }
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
      const close = async () => closed.resolve(await tools.failure(() => node.close()))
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

test('a close with a timeout does not wait for the stream of the handler that awaits it', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const state = await far.evaluateHandle((node) => {
    const closed = Promise.withResolvers()
    node.accept('/quit', async (stream) => {
      await stream.writable.getWriter().write('bye')
      closed.resolve(await tools.failure(() => node.close({ timeout: 20_000 })))
    })
    return { closed: closed.promise }
  })

  const heard = await near.evaluate(async (node, peer) => {
    const reader = (await node.openStream(peer, '/quit')).readable.getReader()
    const { value = new Uint8Array() } = await reader.read()
    return [tools.text(value), (await tools.failure(() => reader.read())).split(':')[0]]
  }, peerId)
  assert.deepEqual(heard, ['bye', 'Reset'])
  assert.match(await state.evaluate(({ closed }) => closed), /^no error/)
})

test('a close fails for the messages of a kept peer that were given up long before', async () => {
  const outcome = await page.evaluate(async () => {
    const [node, absent] = [await septa.createNode(), await septa.createNode()]
    const address = `ws://127.0.0.1:4009/p2p/${absent.peerId}`
    const dropped = tools.event(node, 'dropped')
    node.keep(address)
    await node.channel('chat').send(address, 'hi')
    await tools.sleep(0)

    // A channel waits ten minutes for its peer.
    const now = performance.now.bind(performance)
    performance.now = () => now() + 3_600_000
    await dropped
    return tools.failure(() => node.close())
  })
  assert.match(outcome, /^Lost: cannot connect to .*given up: 1$/)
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
