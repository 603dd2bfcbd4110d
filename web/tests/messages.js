import assert from 'node:assert/strict'
import { test } from 'node:test'
import { other, page } from './pages.js'
import { relayed } from './relayed.js'

test('a channel keeps the order through full queues, up to a close right after', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const received = far.evaluate(async (node) => {
    const numbers = []
    for await (const { data } of node.channel('numbers')) if (numbers.push(data.at(-1)) === 60) break
    return numbers
  })
  await near.evaluate(async (node, peer) => {
    // Short messages would fit where long ones wait. All share a buffer, which each call must copy.
    const buffer = new Uint8Array(300_000)
    const send = (/** @type {number} */ number) =>
      node.channel('numbers').send(peer, buffer.fill(number).subarray(0, number % 2 || undefined))
    await Promise.all([...Array(59).keys()].map(send))
    await tools.echo(node, peer, 4 * tools.MIB)
    await send(59)
    await node.shutdownGracefully(60_000)
  }, peerId)
  assert.deepEqual(await received, [...Array(60).keys()])
})

test('too many waiting sends fail, and so does a close that loses messages', async () => {
  const { near, peerId } = await relayed(page, other)
  const { excess, close } = await near.evaluate(async (node, peer) => {
    const sends = Array.from({ length: 4097 }, () => tools.failure(() => node.channel('unserved').send(peer, 'x')))
    await sends[0]
    return { excess: await sends[4096], close: await tools.failure(() => node.shutdownGracefully(1000)) }
  }, peerId)
  assert.match(String(excess), /^Limit: 4096 calls/)
  assert.match(close, /^Lost: .*unserved/)
})

test('requests are answered, refused, timed out and cancelled', async () => {
  const { near, far, peerId } = await relayed(page, other)
  await far.evaluate((node) => {
    const [waiting, cancelled] = [Promise.withResolvers(), Promise.withResolvers()]
    node.requests('upper').serve(async ({ data }, signal) => {
      const text = tools.text(data)
      if (text === 'refuse') throw new septa.SeptaError('Refused', 'not today')
      if (text === 'fail') throw new Error('a secret')
      if (text === 'wait') waiting.resolve(signal.addEventListener('abort', cancelled.resolve))
      await { wait: cancelled, waiting, cancelled, never: Promise.withResolvers() }[text]?.promise
      return text.toUpperCase()
    })
  })
  const got = await near.evaluate(async (node, peer) => {
    const ask = (/** @type {string} */ text, options = {}) =>
      tools.failure(() => node.requests('upper').request(peer, text, options).then(tools.text))
    const controller = new AbortController()
    const aborted = ask('wait', { signal: controller.signal, timeout: Infinity })
    await ask('waiting')
    controller.abort()
    return Promise.all([aborted, ask('cancelled'), ask('refuse'), ask('fail'), ask('never', { timeout: 50 })])
  }, peerId)
  assert.match(got[0], /^AbortError/)
  assert.deepEqual(got.slice(1, 4), [
    'no error, but CANCELLED',
    'Refused: not today',
    'Refused: the handler failed or was stopped',
  ])
  assert.match(got[4], /^Lost/)
})

test('the refusal that a handler has received is not passed on', async () => {
  const { near, far, peerId } = await relayed(page, other)
  await near.evaluate((node) => {
    node.requests('mail').serve(() => {
      throw new septa.SeptaError('Refused', 'overloaded')
    })
  })
  await far.evaluate((node) => {
    node.requests('order').serve(({ peer }) => node.requests('mail').request(peer, 'receipt'))
  })
  assert.equal(
    await near.evaluate((node, peer) => tools.failure(() => node.requests('order').request(peer, 'sku')), peerId),
    'Refused: the handler failed or was stopped',
  )
})

test('no more handlers run than were stated', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const refusal = await far.evaluate((node) => {
    let running = 0
    const work = async () => {
      const count = ++running
      await new Promise((resolve) => setTimeout(resolve, 50))
      running--
      return String(count)
    }
    node.requests('work').serve(work, { maxHandlers: 2 })
    return tools.failure(async () => node.requests('idle').serve(work, { maxHandlers: 0 }))
  })
  const counts = await near.evaluate((node, peer) => {
    const ask = async () => Number(tools.text(await node.requests('work').request(peer, 'job')))
    return Promise.all(Array.from({ length: 6 }, ask))
  }, peerId)
  assert.match(refusal, /^Invalid/)
  assert.ok(Math.max(...counts) <= 2, String(counts))
})

test('leaving a topic ends its loop, and it can be joined again', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const first = await near.evaluate(async (node) => {
    const next = node.subscribe('news')[Symbol.asyncIterator]().next()
    node.subscribe('news').close()
    node.subscribe('news')
    return next
  })
  assert.equal(first.done, true)
  const receivers = await far.evaluate(async (node) => {
    await node.subscribe('news').waitForPeers()
    return node.subscribe('news').publish(new Uint8Array([0, 255]))
  })
  assert.equal(receivers, 1)
  assert.deepEqual(await near.evaluate((node) => node.subscribe('news').receive()), {
    peer: peerId,
    data: new Uint8Array([0, 255]),
  })
})

test('a prompt reader of a topic gets its turn before a burst can pile up', async () => {
  const count = 300
  const { near, far } = await relayed(page, other)

  const reader = await near.evaluateHandle(async (node) => {
    // The subscription shows which socket the node has.
    const { promise, resolve } = Promise.withResolvers()
    const send = WebSocket.prototype.send
    WebSocket.prototype.send = function (/** @type {Uint8Array<ArrayBuffer>} */ data) {
      resolve(this)
      send.call(this, data)
    }
    const topic = node.subscribe('news')

    const reader = { socket: await promise, received: 0 }
    const read = async () => {
      for await (const _ of topic) reader.received++
    }
    void read()
    return reader
  })
  await far.evaluate((node) => node.subscribe('news').waitForPeers())
  await near.evaluate((node) => node.subscribe('news').waitForPeers())

  // Keeps the input from the node, to pass it on all at once.
  const input = await reader.evaluateHandle(({ socket }) => {
    const input = { events: /** @type {MessageEvent[]} */ ([]), length: 0, listener: socket.onmessage }
    socket.onmessage = (/** @type {MessageEvent} */ event) => {
      input.events.push(event)
      input.length += event.data.byteLength
    }
    return input
  })
  await far.evaluate(async (node, count) => {
    for (let number = 0; number < count; number++) await node.subscribe('news').publish('price')
  }, count)
  // A message takes 110 to 300 bytes, so these are more than 100.
  await page.waitForFunction((input) => input.length > 32_000, input)

  const inFirstTurn = await reader.evaluate(async (reader, input) => {
    // A busy machine must not make the reader count as slow.
    const now = performance.now()
    performance.now = () => now

    reader.socket.onmessage = input.listener
    for (const event of input.events) input.listener(event)
    // These waits let the reader run, but not the event loop.
    for (let step = 0; step < 10_000; step++) await null
    return reader.received
  }, input)
  assert.ok(inFirstTurn > 1 && inFirstTurn <= 64, `${inFirstTurn} messages in one turn`)
  await page.waitForFunction(({ reader, count }) => reader.received === count, { reader, count })
})
