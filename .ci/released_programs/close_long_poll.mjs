// Closes its node during a long poll, which ends at its signal. Written for f49c62b8.

import { once } from 'node:events'
import { createNode } from 'septa'

const node = await createNode()

async function close() {
  console.log('closing')
  await node.close()
  console.log('closed')
}

node.requests('work').serve(async (_request, signal) => {
  setTimeout(close, 100)
  await once(signal, 'abort')
  return 'no news'
})
await node.dial(process.argv[2])
