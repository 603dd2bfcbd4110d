// Closes its node once it has a request, and answers that with a line of input. Written for b887abe3.

import { once } from 'node:events'
import { createNode } from 'septa'

const node = await createNode()

async function close() {
  console.log('closing')
  await node.close()
  console.log('closed')
}

node.requests('work').serve(async () => {
  setTimeout(close, 100)
  const [line] = await once(process.stdin, 'data')
  return String(line)
})
await node.dial(process.argv[2])
