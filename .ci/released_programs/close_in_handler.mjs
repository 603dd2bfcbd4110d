// Closes its node when a request asks for that. Written for f49c62b8.

import { createNode } from 'septa'

const node = await createNode()

node.requests('work').serve(async () => {
  console.log('closing')
  await node.close()
  console.log('closed')
  return 'too late'
})
await node.dial(process.argv[2])
