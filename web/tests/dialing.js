import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createServer as createHttp } from 'node:http'
import { createServer as createHttps } from 'node:https'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { test } from 'node:test'
import { listen, program, testFiles } from './harness.js'
import { open, page } from './pages.js'

/**
 * @param {string} address
 * @param {import('septa').NodeOptions} options
 */
function dial(address, options = {}, from = page) {
  return from.evaluate(
    ([address = '', options = '']) =>
      tools.failure(async () => (await septa.createNode(JSON.parse(options))).dial(address)),
    [address, JSON.stringify(options)],
  )
}

/** @param {string[]} options */
async function listener(...options) {
  const { address } = await program('listen', ...options)
  return { address, port: Number(address.split('/')[4]), peer: address.slice(-52) }
}

test('an address can be a multiaddr, a URL or HOST:PORT, with or without the id', async () => {
  const { address, port, peer } = await listener()
  for (const form of [
    ` ${address}\n`,
    `/ip4/127.0.0.1/tcp/${port}/ws`,
    `ws://peer.test:${port}/p2p/${peer}`,
    `127.0.0.1:${port}`,
  ]) {
    assert.equal(await dial(form), `no error, but ${peer}`, form)
  }
})

test('a plain address of another machine needs its id, or anyPeer', async () => {
  const { port, peer } = await listener()
  for (const form of [`/dns4/peer.test/tcp/${port}/ws`, `ws://peer.test:${port}`, `127.0.0.1.test:${port}`]) {
    assert.match(await dial(form), /^Invalid: an impostor could answer/, form)
    assert.equal(await dial(form, { anyPeer: true }), `no error, but ${peer}`, form)
  }
})

test('the page of another site gets in only if the listener names it', async () => {
  const site = `http://site.test:${await listen(createHttp(testFiles))}`
  const from = await open(`${site}/`)
  const [closed, opened] = [await listener(), await listener('--allow-origin', site)]
  assert.match(await dial(closed.address, {}, from), /^NotConnected: .*refuses the origin .*--allow-origin/)
  assert.equal(await dial(opened.address, {}, from), `no error, but ${opened.peer}`)
  await from.close()
})

test('a failed dial names its causes', async () => {
  const [{ port, peer }, stranger] = [await listener(), await listener()]
  const silent = await listen(createServer((socket) => socket.unref().on('error', () => {})))
  assert.match(await dial('ws://[::1]:4001'), /^NotConnected: .*ws:\/\/\[::1\]:4001\/ did not open.*nothing listens/)
  assert.match(await dial(`/dns/peer.invalid/tcp/443/wss/p2p/${peer}`), /the name is unknown; the certificate/)
  assert.match(await dial('127.0.0.1:25'), /the browser blocks the port/)
  assert.match(await dial(`127.0.0.1:${silent}`, { settings: { dial_timeout_ms: 300 } }), /no answer in time/)
  assert.match(await dial(`127.0.0.1:${port}/p2p/${stranger.peer}`), RegExp(`^NotConnected: .*${peer}`))
  assert.match(await dial(peer), /^NotConnected: .*address/)
  const tcp = `/ip4/127.0.0.1/tcp/${port}/p2p/${peer}`
  assert.match(await dial(tcp), /^Invalid: .*not a WebSocket address/)
  assert.match(await dial(peer, { relays: tcp }), /^Invalid: .*not a WebSocket address/)
  assert.match(await dial(`/dns/peer.test:${port}#/tcp/80/ws`), /^Invalid/)
  assert.match(await dial(peer, { settings: { max_stream: 1 } }), /^Unknown: .*max_streams/)
})

test('a page on HTTPS dials wss: with its name and path, and is told why ws: fails', async () => {
  const { port, peer } = await listener('--allow-origin', '*')
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=proxy.test'
  const pem = execFileSync('openssl', request.split(' '), { stdio: 'pipe' })
  /** @type {string[]} */
  const asked = []
  const proxy = createHttps({ key: pem, cert: pem }, testFiles).on('upgrade', ({ url, headers }, socket) => {
    asked.push(`${headers.host}${url}`)
    const upstream = connect(port, '127.0.0.1')
    upstream.write(['GET / HTTP/1.1', ...Object.entries(headers).map((pair) => pair.join(': ')), '\r\n'].join('\r\n'))
    pipeline(socket, upstream, socket, () => {})
  })
  const secure = await listen(proxy)
  const from = await open(`https://proxy.test:${secure}/`)
  for (const address of [
    `wss://proxy.test:${secure}/a/b?c=%20`,
    `/ip4/127.0.0.1/tcp/${secure}/tls/sni/proxy.test/ws`,
  ]) {
    assert.equal(await dial(address, {}, from), `no error, but ${peer}`)
  }
  assert.deepEqual(asked, [`proxy.test:${secure}/a/b?c=%20`, `proxy.test:${secure}/`])

  for (const path of ['/ws/', '//a//', '/p2p', '/p2p/', '/p2p/v1/a%2Fb?to=http://c/']) {
    for (const suffix of ['', '#top', `/p2p/${peer}`]) {
      assert.equal(await dial(`wss://proxy.test:${secure}${path}${suffix}`, {}, from), `no error, but ${peer}`)
      assert.equal(asked.at(-1), `proxy.test:${secure}${path}`)
    }
  }
  for (const id of [peer.slice(0, 9), undefined]) {
    assert.match(await dial(`wss://proxy.test:${secure}/p2p/${id}`, {}, from), /^Invalid/)
  }
  assert.match(await dial(`ws://peer.test:${port}/p2p/${peer}`, {}, from), /a page on HTTPS cannot open ws:/)
  await from.close()
})

test('events follow a kept peer, and a closed node fails its calls', async () => {
  const { address, peer } = await listener()
  const seen = await page.evaluate(async (address) => {
    const node = await septa.createNode()
    node.keep(address)
    const seen = [(await tools.event(node, 'connected')).peer, node.peers]
    node.disconnect(address)
    seen.push((await tools.event(node, 'disconnected')).peer, node.peers)
    await Promise.all([node.shutdownGracefully(60_000), node.shutdownGracefully(60_000)])
    return [...seen, await tools.failure(() => node.ping(address))]
  }, address)
  assert.deepEqual(seen, [peer, [peer], peer, [], 'Ended: the node is closed'])
})
