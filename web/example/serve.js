#!/usr/bin/env node
// Serves the chat page, after building the package if it is missing.

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import { networkInterfaces } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { files } from './files.js'

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message) {
  console.error(message)
  process.exit(1)
}

const [, host = '127.0.0.1', port = '8080'] =
  /^(\d+\.\d+\.\d+\.\d+|localhost)?:?(\d+)?$/.exec(process.argv.slice(2).join(':')) ??
  fail('usage: serve.js [IP][:PORT]\nThe default is 127.0.0.1:8080. With 0.0.0.0, phones on your network can load it.')

const built = dirname(fileURLToPath(import.meta.resolve('septa')))
if (!existsSync(join(built, 'septa.wasm'))) {
  if (spawnSync(join(import.meta.dirname, '../build'), { stdio: 'inherit' }).status !== 0) fail('the build has failed')
}

const server = createServer(files({ '/': import.meta.dirname, '/septa/': built }))
server.on('error', ({ message }) => fail(`${message}; pass another IP address or port, such as 127.0.0.1:8081`))
server.listen(Number(port), host.replace('localhost', '127.0.0.1'), () => {
  const { address, port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  const all = Object.values(networkInterfaces())
    .flat()
    .filter((each) => each?.family === 'IPv4')
  console.log(`In another terminal, type:\n  septa chat --listen /ip4/${address}/tcp/4001/ws\nThen open:`)
  for (const ip of address === '0.0.0.0' ? all.map((each) => each?.address) : [address])
    console.log(`  http://${ip}:${port}/`)
})
