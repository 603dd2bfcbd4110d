import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { program } from './harness.js'
import { page } from './pages.js'

const echoServer = async () => (await program('listen', '--echo', '/echo')).address

/** @param {string} script */
function outputOfNode(script) {
  const args = ['--input-type=module', '-e', script]
  return promisify(execFile)(process.execPath, ['--no-warnings', ...args], { timeout: 60_000 })
}

/** @param {string} script */
async function runInNode(script) {
  return (await outputOfNode(script)).stdout
}

test('a Worker runs a node', async () => {
  const length = await page.evaluate(
    (address) => {
      const script = `
      import { createNode } from '${origin}/septa/index.js'
      import { echo } from '${origin}/tools.js'
      postMessage(await echo(await createNode(), '${address}', 1e6))`
      const worker = new Worker(URL.createObjectURL(new Blob([script], { type: 'text/javascript' })), {
        type: 'module',
      })
      return new Promise((resolve, reject) => {
        worker.onmessage = ({ data }) => resolve(data)
        worker.onerror = reject
      })
    },
    await echoServer(),
  )
  assert.equal(length, 1e6)
})

test('Node.js runs the README, a long echo and a failed dial, and then exits', async () => {
  const address = await echoServer()
  const readme = await readFile(new URL('../README.md', import.meta.resolve('septa')), 'utf8')
  const script = `${/```js\n(.*?)```/s.exec(readme)?.[1]?.replace('ws://127.0.0.1:4001', address)}
    import { echo, failure } from '${import.meta.resolve('./tools.js')}'
    const second = await createNode()
    console.log(await echo(second, '${address}', 4e6), await failure(() => second.dial('127.0.0.1:4001')))
    await second.shutdownGracefully(60_000)`
  assert.match(await runInNode(script), /^[\d.]+ ms\nhello\n4000000 NotConnected: .*nothing listens/)
})

test('the README installs the file that the build writes', async () => {
  const read = (/** @type {string} */ name) => readFile(new URL(`../${name}`, import.meta.resolve('septa')), 'utf8')
  const { name, version } = JSON.parse(await read('package.json'))
  assert.deepEqual((await read('README.md')).match(/[\w.-]+\.tgz/g), [`${name}-${version}.tgz`])
})

test('Node.js warns at an exit without a shutdown only if data is unconfirmed', async () => {
  const address = await echoServer()
  /** @param {string} ending */
  const warningOf = async (ending) => {
    const script = `
      import { createNode } from 'septa'
      import { echo } from '${import.meta.resolve('./tools.js')}'
      const node = await createNode()
      await echo(node, '${address}', 100)
      const stream = await node.openStream('${address}', '/echo')
      const writer = stream.writable.getWriter()
      ${ending}
      process.exit()`
    return (await outputOfNode(script)).stderr
  }
  assert.equal(await warningOf(''), '')
  const finish = `await writer.write('hi'); await writer.close(); await new Response(stream.readable).text()`
  assert.equal(await warningOf(`${finish}; await node.shutdownGracefully(60_000)`), '')
  assert.match(await warningOf(`await writer.write('hi')`), /^septa: await node.shutdownGracefully.*written data.*\n$/)
  assert.match(
    await warningOf(`await node.channel('chat').send('${address}', 'hi'); node.beginShutdown(60_000)`),
    /^septa: .*chat/,
  )
})

test('a stream that is garbage collected is reset, and its cut upload fails the shutdown', async () => {
  const script = `
    import { setFlagsFromString } from 'node:v8'
    import { runInNewContext } from 'node:vm'
    import { createNode } from 'septa'
    import { failure, sleep } from '${import.meta.resolve('./tools.js')}'
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc')
    const node = await createNode()
    const upload = async () => {
      const stream = await node.openStream('${await echoServer()}', '/echo')
      await stream.writable.getWriter().write('3 of 10 parts')
    }
    await upload()
    let isReported = false
    console.warn = () => (isReported = true)
    while (!isReported) {
      collect()
      await sleep(10)
    }
    console.log(await failure(() => node.shutdownGracefully(60_000)))`
  assert.match(await runInNode(script), /^Lost: .* on \/echo .*dropped before it was finished/)
})

test('the small build has streams, and names what it lacks', async () => {
  const outcome = await page.evaluate(
    async (address) => {
      const node = await (await import('septa/small')).createNode()
      return [await tools.echo(node, address, 1e6), await tools.failure(() => node.subscribe('news'))]
    },
    await echoServer(),
  )
  assert.deepEqual(outcome, [1e6, 'State: "septa/small" lacks subscribe; import "septa" instead'])
})

test("the program's identity file gives a page the same id, and a damaged one is refused", async () => {
  const { address } = await program('relay', '--identity', 'shared.key')
  const key = [...(await readFile('shared.key'))]
  const idOf = (/** @type {number[]} */ key) =>
    page.evaluate(
      (key) => tools.failure(async () => (await septa.createNode({ identity: new Uint8Array(key) })).peerId),
      key,
    )
  assert.equal(await idOf(key), `no error, but ${address.slice(-52)}`)
  assert.match(await idOf([]), /^Invalid: the key cannot be used/)
})

test('a panic fails the waiting and the later calls, and closes the sockets', async () => {
  const closed = page.waitForEvent('websocket').then((socket) => socket.waitForEvent('close'))
  const errors = await page.evaluate(
    async (address) => {
      const { instance } = await WebAssembly.instantiateStreaming(fetch('septa/septa.wasm'))
      Object.assign(WebAssembly, { instantiate: () => instance })
      const node = await septa.createNode()
      const stream = await node.openStream(address, '/echo')
      const waiting = tools.failure(() => tools.read(stream))
      await node.ping(address)
      // An impossible length leaves the state borrowed, so the package's next call panics.
      await tools.failure(() => /** @type {(length: number) => void} */ (instance.exports.argument)(-1))
      return [
        await tools.failure(() => node.ping(address)),
        await waiting,
        await tools.failure(() => node.dial(address)),
      ]
    },
    await echoServer(),
  )
  for (const error of errors) assert.match(error, /^Broken: .*create a new one/)
  await closed
})

test('the buffers that carry the seed and the key are wiped', async () => {
  const script = `
    import { mock } from 'node:test'
    import { createNode } from 'septa'
    const first = await createNode()
    const random = mock.method(crypto, 'getRandomValues')
    const instantiate = mock.method(WebAssembly, 'instantiate')
    const second = await createNode({ identity: first.identity })
    const { memory } = (await instantiate.mock.calls[0].result).exports
    console.log('seed', random.mock.calls[0].result.some((byte) => byte !== 0))
    console.log('key', Buffer.from(memory.buffer).includes(second.identity))
    await Promise.all([first.shutdownGracefully(60_000), second.shutdownGracefully(60_000)])`
  assert.equal(await runInNode(script), 'seed false\nkey false\n')
})
