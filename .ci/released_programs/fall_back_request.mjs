// Sends each line of input as a request to the first server that can be reached. Written for f49c62b8.

import { createInterface } from 'node:readline'
import { createNode, SeptaError } from 'septa'

const node = await createNode()
const servers = process.argv.slice(2)

/** @param {string} line */
async function ask(line) {
  for (const server of servers) {
    try {
      const response = await node.requests('name').request(server, line, { timeout: 20_000 })
      return new TextDecoder().decode(response)
    } catch (error) {
      if (!(error instanceof SeptaError && error.code === 'NotConnected')) throw error
    }
  }
  return 'not connected'
}

console.log('ready')
for await (const line of createInterface({ input: process.stdin })) {
  console.log(`${line}: ${await ask(line)}`)
}
await node.close()
