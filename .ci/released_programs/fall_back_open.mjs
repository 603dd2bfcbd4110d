// For each line of input, asks the first server that can be reached for its name. Written for f49c62b8.

import { createInterface } from 'node:readline'
import { createNode, SeptaError } from 'septa'

const node = await createNode()
const servers = process.argv.slice(2)

async function ask() {
  for (const server of servers) {
    try {
      const stream = await node.openStream(server, '/name/1')
      await stream.writable.close()
      return await new Response(stream.readable).text()
    } catch (error) {
      if (!(error instanceof SeptaError && error.code === 'NotConnected')) throw error
    }
  }
  return 'not connected'
}

console.log('ready')
for await (const line of createInterface({ input: process.stdin })) {
  console.log(`${line}: ${await ask()}`)
}
await node.close()
