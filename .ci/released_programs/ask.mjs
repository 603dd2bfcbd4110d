// Sends each line of input as a request to a server, which it keeps with `--keep`. Written for f49c62b8.

import { createInterface } from 'node:readline'
import { createNode, SeptaError } from 'septa'

const node = await createNode()
const server = process.argv[2]
if (process.argv.includes('--keep')) node.keep(server)

/** @param {string} line */
async function ask(line) {
  try {
    const response = await node.requests('name').request(server, line, { timeout: 20_000 })
    return new TextDecoder().decode(response)
  } catch (error) {
    if (error instanceof SeptaError && error.code === 'NotConnected') return 'not connected'
    if (error instanceof SeptaError && error.code === 'Lost') return 'timed out'
    throw error
  }
}

console.log('ready')
for await (const line of createInterface({ input: process.stdin })) {
  console.log(`${line}: ${await ask(line)}`)
}
await node.close()
