import assert from 'node:assert/strict'
import { test } from 'node:test'
import { other, page } from './pages.js'
import { relayed } from './relayed.js'

test('a refusal reaches the console and fails a flush, which succeeds once the message is taken', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const warning = page.waitForEvent('console', (message) => /no such channel.*late/.test(message.text()))
  await near.evaluate((node, peer) => node.channel('late').send(peer, 'hi'), peerId)
  await warning
  const flush = () => near.evaluate((node, peer) => tools.failure(() => node.channel('late').flush(peer)), peerId)
  assert.match(await flush(), /^Refused/)
  await far.evaluate((node) => node.channel('late').receive())
  assert.match(await flush(), /^no error/)
})

test('a deadline hands the untaken messages back, and a closed receiver still has them', async () => {
  const { near, far, peerId } = await relayed(page, other)
  await far.evaluate((node) => void node.channel('chat'))
  const { close, dropped, returned } = await near.evaluate(async (node, peer) => {
    const dropped = tools.event(node, 'dropped')
    node.channel('chat').setAtLeastOnce()
    await node.channel('chat').send(peer, new Uint8Array([7]))
    await tools.echo(node, peer, tools.MIB)
    const close = await tools.failure(() => node.shutdownGracefully(20))
    return { close, dropped: await dropped, returned: node.channel('chat').takeReturned() }
  }, peerId)
  assert.match(close, /^Lost: .*more time/)
  assert.deepEqual([dropped.peer, dropped.messages, dropped.isQueued], [peerId, 1, false])
  assert.deepEqual(returned, { peer: peerId, data: new Uint8Array([7]), isInDoubt: true })

  const left = await far.evaluate(async (node) => {
    // The sender's deadline can cut the connection before the echo is confirmed, which this shutdown would report.
    await tools.failure(() => node.shutdownGracefully(60_000))
    const numbers = []
    for await (const { data } of node.channel('chat')) numbers.push(data[0])
    return numbers
  })
  assert.deepEqual(left, [7])
})

test('messages for a kept peer that is away are queued, until it is disconnected', async () => {
  const outcomes = await page.evaluate(async () => {
    const [node, absent] = [await septa.createNode(), await septa.createNode()]
    const address = `ws://127.0.0.1:4009/p2p/${absent.peerId}`
    const send = () => tools.failure(() => node.channel('chat').send(address, 'hi'))
    node.keep(address)
    const kept = [await send(), await send()]
    node.disconnect(address)
    return [...kept, await send()]
  })
  assert.match(outcomes.join('\n'), /^no error.*\nno error.*\nNotConnected/)
})

test('a channel continues each time that an open relay cuts its circuit', async () => {
  const { near, far, peerId } = await relayed(page, other, { isLimited: true })
  const received = far.evaluate(async (node) => {
    const numbers = []
    for await (const { data } of node.channel('chat')) if (numbers.push(data[0]) === 1500) break
    return numbers
  })
  await near.evaluate(async (node, peer) => {
    for (let number = 0; number < 1500; number++)
      await node.channel('chat').send(peer, new Uint8Array(200).fill(number))
    await node.shutdownGracefully(60_000)
  }, peerId)
  assert.deepEqual(await received, [...Uint8Array.from(Array(1500).keys())])
})

test('a message that is published just before the close arrives', async () => {
  const { near, far } = await relayed(page, other)
  await far.evaluate((node) => void node.subscribe('news'))
  await near.evaluate(async (node) => {
    await node.subscribe('news').publish('bye')
    await node.shutdownGracefully(60_000)
  })
  assert.equal(await far.evaluate(async (node) => tools.text((await node.subscribe('news').receive()).data)), 'bye')
})

test('no loop of ready calls starves the page', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const nearId = await near.evaluate((node) => node.channel('in') && node.peerId)
  await far.evaluate(async (node, peer) => {
    node.channel('out')
    for (let count = 0; count < 100; count++) await node.channel('in').send(peer, 'x')
  }, nearId)
  const starving = await near.evaluate(async (node, peer) => {
    const writer = (await node.openStream(peer, '/echo')).writable.getWriter()
    const calls = {
      flush: () => node.channel('out').flush(peer),
      send: () => node.channel('out').send(peer, 'x'),
      publish: () => node.subscribe('news').publish('x'),
      write: () => writer.write('x'),
      receive: () => node.channel('in').receive(),
    }
    const names = []
    for (const [name, call] of Object.entries(calls)) {
      let hasTurned = false
      setTimeout(() => {
        hasTurned = true
      })
      for (let count = 0; count < 100 && !hasTurned; count++) {
        const busyUntil = performance.now() + 2
        while (performance.now() < busyUntil);
        await call()
      }
      if (!hasTurned) names.push(name)
    }
    return names
  }, peerId)
  assert.deepEqual(starving, [])
})

test('a write of the wrong type resets its stream, which is not reported as dropped', async () => {
  const { near, far, peerId } = await relayed(page, other)
  await far.evaluate((node) => node.accept('/held', (stream) => Object.assign(node, { stream })))
  const { failure, reasons } = await near.evaluate(async (node, peer) => {
    /** @type {string[]} */
    const reasons = []
    node.on('dropped', ({ reason }) => reasons.push(reason))
    const writer = (await node.openStream(peer, '/held')).writable.getWriter()
    // More than the window, so that a part stays queued.
    await writer.write(new Uint8Array(300_000))
    // @ts-expect-error: a number is no data
    const failure = await tools.failure(() => writer.write(7))
    await node.ping(peer)
    return { failure, reasons }
  }, peerId)
  assert.match(failure, /^TypeError/)
  assert.deepEqual(reasons, [])
})
