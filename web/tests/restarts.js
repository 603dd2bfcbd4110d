import assert from 'node:assert/strict'
import { once } from 'node:events'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { start } from './harness.js'
import { page } from './pages.js'

const JOB_SERVER = join(dirname(process.env.SEPTA_PROGRAM ?? ''), 'examples', 'job_server')

test('no request fails or is handled twice while its server restarts', async () => {
  // The tests have a network of their own, so this port is free.
  const startServer = () => start(JOB_SERVER, 'ws://127.0.0.1:4077', 'jobs.key')
  let server = startServer()
  const address = await server.prints(/\/ip4\S+\/p2p\/\w{52}/)

  const state = await page.evaluateHandle(() => ({ isDone: false }))
  const answered = state.evaluate(async (state, address) => {
    const node = await septa.createNode()
    const calls = []
    for (let number = 0; !state.isDone; number++) {
      calls.push(node.requests('jobs').request(address, `${number}`))
      await tools.sleep(20)
    }
    const responses = await Promise.all(calls)
    await node.shutdownGracefully(60_000)
    return responses.map((response) => Number(tools.text(response)))
  }, address)

  const handled = []
  for (const isLast of [false, false, true]) {
    await server.prints(/(job \d+\n){15}/)
    if (isLast) {
      await state.evaluate((state) => Object.assign(state, { isDone: true }))
      await answered
    }
    server.child.stdin.end()
    assert.deepEqual(await once(server.child, 'close'), [0, null])
    const jobs = await server.prints(/(job \d+\n)+/)
    handled.push(...Array.from(jobs.matchAll(/\d+/g), Number))
    if (!isLast) server = startServer()
  }
  handled.sort((one, other) => one - other)
  assert.deepEqual(handled, await answered)
})

test('calls wait for a stopped server once, or as they are told', async () => {
  const startServer = () => start(JOB_SERVER, 'ws://127.0.0.1:4078', 'waiting.key')
  let server = startServer()
  const address = await server.prints(/\/ip4\S+\/p2p\/\w{52}/)
  const node = await page.evaluateHandle(() => septa.createNode())
  await node.evaluate((node, address) => node.requests('jobs').request(address, '1'), address)
  server.child.stdin.end()
  await once(server.child, 'close')

  // Each call after the first would outlast the test if it waited.
  const failures = await node.evaluate(async (node, address) => {
    const jobs = node.requests('jobs')
    const hour = 3_600_000
    const failures = [await tools.failure(() => jobs.request(address, '2', { timeout: 500 }))]
    failures.push(await tools.failure(() => jobs.request(address, '3', { timeout: hour })))
    node.keep(address)
    failures.push(await tools.failure(() => jobs.request(address, '4', { timeout: hour, waitForReady: false })))
    node.disconnect(address)
    const options = { waitForReady: true, signal: AbortSignal.timeout(500) }
    failures.push(await node.openStream(address, '/echo/1', options).then(String, (error) => error.name))
    return failures.map((failure) => failure.split(':')[0])
  }, address)
  assert.deepEqual(failures, ['NotConnected', 'NotConnected', 'NotConnected', 'TimeoutError'])

  const response = node.evaluate(
    (node, address) => node.requests('jobs').request(address, '5', { waitForReady: true }).then(tools.text),
    address,
  )
  await page.evaluate(() => tools.sleep(500))
  server = startServer()
  assert.equal(await response, '5')
  await node.evaluate((node) => node.shutdownGracefully(60_000))
  server.child.stdin.end()
  await once(server.child, 'close')
})

test('a page calls and serves the typed requests of Rust', async () => {
  const server = start(JOB_SERVER, 'ws://127.0.0.1:0')
  const address = await server.prints(/\/ip4\S+\/p2p\/\w{52}/)

  const total = await page.evaluate(async (address) => {
    const node = await septa.createNode()
    const requests = node.requests('/back/1')
    requests.serve(({ data }) => {
      const [a, b] = JSON.parse(tools.text(data))
      return JSON.stringify(a + b)
    })

    let total = 0
    for (let number = 1; number <= 100; number++) {
      total = JSON.parse(tools.text(await requests.request(address, JSON.stringify([total, number]))))
    }
    await node.shutdownGracefully(60_000)
    return total
  }, address)
  assert.equal(total, 5050)

  server.child.stdin.end()
  assert.deepEqual(await once(server.child, 'close'), [0, null])
})
