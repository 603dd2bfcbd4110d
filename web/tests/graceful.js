// A graceful shutdown, and what long sessions on streams need.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { other, page } from './pages.js'
import { relayed } from './relayed.js'

test('a graceful shutdown waits for a handler that outlives its stream, and aborts no request', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const state = await far.evaluateHandle((node) => {
    const done = { hasStreamHandlerEnded: false }
    node.accept('/job', async (stream) => {
      await stream.writable.close()
      await stream.readable.cancel()
      await new Promise((resolve) => node.shuttingDown.addEventListener('abort', resolve))
      await tools.sleep(400)
      done.hasStreamHandlerEnded = true
    })
    node.requests('quit').serve(async (_, signal) => {
      node.beginShutdown(60_000)
      await tools.sleep(100)
      return `aborted: ${signal.aborted}`
    })
    return done
  })

  const response = await near.evaluate(async (node, peer) => {
    const stream = await node.openStream(peer, '/job')
    await stream.writable.close()
    await tools.read(stream)
    return tools.text(await node.requests('quit').request(peer, 'now'))
  }, peerId)
  assert.equal(response, 'aborted: false')
  await far.evaluate((node) => node.shutdownGracefully(60_000))
  assert.ok(await state.evaluate((done) => done.hasStreamHandlerEnded))
})

test('a graceful shutdown names the protocols that its deadline cuts off', async () => {
  const { near, far, peerId } = await relayed(page, other)
  await far.evaluate((node) => {
    node.accept('/handler', (stream) => {
      stream.reset()
      return new Promise(() => Object.assign(globalThis, { kept: stream }))
    })
  })
  await near.evaluateHandle(async (node, peer) => {
    await tools.failure(async () => tools.read(await node.openStream(peer, '/handler')))
    return node.openStream(peer, '/echo')
  }, peerId)

  const failure = await far.evaluate((node) => tools.failure(() => node.shutdownGracefully(200)))
  assert.match(failure, /^Lost: .* on \/echo .* on \/handler .*cut off a handler/)
})

test('a handler that awaits a graceful shutdown is not waited for', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const state = await far.evaluateHandle((node) => {
    const ended = Promise.withResolvers()
    node.accept('/quit', async () => ended.resolve(await tools.failure(() => node.shutdownGracefully(600_000))))
    return { ended: ended.promise }
  })
  await near.evaluateHandle((node, peer) => node.openStream(peer, '/quit'), peerId)
  assert.match(String(await state.evaluate(({ ended }) => ended)), /^no error/)
})

test('a writer gets its confirmation, and the signal of a stream aborts when its caller is gone', async () => {
  const { near, far, peerId } = await relayed(page, other)
  const state = await far.evaluateHandle((node) => {
    const gone = Promise.withResolvers()
    const seen = { isGone: false, gone: gone.promise }
    node.accept('/feed', async (stream) => {
      await stream.writable.getWriter().write('7')
      await new Promise((resolve) => stream.signal.addEventListener('abort', resolve))
      seen.isGone = true
      gone.resolve(undefined)
    })
    return seen
  })

  const reader = await near.evaluateHandle(async (node, peer) => {
    const stream = await node.openStream(peer, '/feed')
    await stream.writable.close()
    await stream.confirmed()
    const reader = stream.readable.getReader()
    await reader.read()
    return reader
  }, peerId)
  assert.equal(await state.evaluate(({ isGone }) => isGone), false)

  await reader.evaluate((reader) => reader.cancel())
  await state.evaluate(({ gone }) => gone)
})
