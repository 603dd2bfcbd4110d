import assert from 'node:assert/strict'
import { test } from 'node:test'
import { jsLibp2p, program } from './harness.js'
import { other, page } from './pages.js'
import { relayed } from './relayed.js'
import { MIB } from './tools.js'

test('the program and js-libp2p answer a ping and echo 16 MiB', async () => {
  for (const address of [(await program('listen', '--echo', '/echo')).address, await jsLibp2p()]) {
    const { time, length, agent } = await page.evaluate(async (address) => {
      const node = await septa.createNode()
      const identified = tools.event(node, 'identified')
      return {
        time: await node.ping(address),
        length: await tools.echo(node, address, 16 * tools.MIB),
        ...(await identified),
      }
    }, address)
    assert.equal(length, 16 * MIB)
    assert.ok(time >= 0 && time < 60_000)
    assert.match(agent, /^(septa|js-libp2p)\//)
  }
})

test('streams beyond the limit wait their turn, and each is freed', async () => {
  const { address } = await program('listen', '--echo', '/echo')
  const lengths = await page.evaluate(async (address) => {
    const node = await septa.createNode({ settings: { max_streams: 16, max_held_streams: 32 } })
    return Promise.all(Array.from({ length: 300 }, (_, index) => tools.echo(node, address, index)))
  }, address)
  assert.deepEqual(lengths, [...Array(300).keys()])
})

test('an open relay carries a short stream between pages, and its cut is an error', async () => {
  const { near, peerId } = await relayed(page, other, { isLimited: true })
  assert.equal(await near.evaluate((node, peer) => tools.echo(node, peer, 5000), peerId), 5000)
  assert.match(
    await near.evaluate((node, peer) => tools.failure(() => tools.echo(node, peer, tools.MIB)), peerId),
    /^Lost: .*relay/,
  )
})

test('16 MiB arrive in another page although the sender closes right after them', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const sink = await far.evaluateHandle((node) => ({ length: tools.accepted(node, '/sink').then(tools.read) }))
  await near.evaluate(async (node, peer) => {
    const stream = await node.openStream(peer, '/sink')
    await tools.write(stream, 16 * tools.MIB)
    await stream.readable.cancel()
    await node.shutdownGracefully(60_000)
  }, peerId)
  assert.equal(await sink.evaluate(({ length }) => length), 16 * MIB)
})

test('a writer waits for a page that does not read, and an abort reaches that page', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const sink = await far.evaluateHandle((node) => ({ stream: tools.accepted(node, '/sink') }))
  const outcome = await near.evaluate(async (node, peer) => {
    const writer = (await node.openStream(peer, '/sink')).writable.getWriter()
    const written = tools.failure(() => writer.write(new Uint8Array(tools.MIB)))
    // Streams share the connection fairly, so the write would have ended before this.
    await tools.echo(node, peer, 4 * tools.MIB)
    await writer.abort()
    return written
  }, peerId)
  assert.match(outcome, /^Ended: this program has reset/)
  assert.match(
    await sink.evaluate(({ stream }) =>
      tools.failure(async () => (await stream).readable.pipeTo(new WritableStream())),
    ),
    /^Reset/,
  )
})

test('a refusal, a failed handler and a lost link are errors, but cancelling the reader is none', async () => {
  const { near, far, peerId, relay } = await relayed(page, other)
  await far.evaluate((node) => {
    node.accept('/fails', ({ readable }) =>
      readable
        .getReader()
        .read()
        .then(() => Promise.reject(new Error('a bug'))),
    )
    node.accept('/cancels', (stream) => stream.readable.cancel().then(() => tools.write(stream, tools.MIB)))
  })
  const exchange = (/** @type {string} */ protocol) =>
    near.evaluate(
      (node, { peerId, protocol }) =>
        tools.failure(async () => {
          const stream = await node.openStream(peerId, protocol)
          await tools.write(stream, tools.MIB)
          return tools.read(stream)
        }),
      { peerId, protocol },
    )
  assert.match(await exchange('/unknown'), /^Refused/)
  assert.match(await exchange('/fails'), /^Reset/)
  assert.equal(await exchange('/cancels'), `no error, but ${MIB}`)

  const stream = await near.evaluateHandle((node, peer) => node.openStream(peer, '/echo'), peerId)
  relay.child.kill('SIGKILL')
  assert.match(await stream.evaluate((stream) => tools.failure(() => tools.read(stream))), /^Lost/)
})

test('a socket gets no more while over 1 MiB is buffered', async () => {
  const { address } = await program('listen', '--echo', '/echo')
  const outcome = await page.evaluate(async (address) => {
    // Loopback is never slow enough.
    const link = { backlog: 0, sends: 0 }
    const node = await septa.createNode()
    const Real = WebSocket
    globalThis.WebSocket = class extends Real {
      /** @override */
      get bufferedAmount() {
        return link.backlog
      }
      /** @override @param {Uint8Array<ArrayBuffer>} data */
      send(data) {
        if (link.backlog > 0) link.sends++
        super.send(data)
      }
    }
    const stream = await node.openStream(address, '/echo')
    globalThis.WebSocket = Real
    link.backlog = tools.MIB + 1
    const echoed = Promise.all([tools.read(stream), tools.write(stream, tools.MIB)])
    await tools.sleep(200)
    link.backlog = 0
    return { sends: link.sends, length: (await echoed)[0] }
  }, address)
  assert.deepEqual(outcome, { sends: 1, length: MIB })
})
