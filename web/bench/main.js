// Races the package and js-libp2p in one page, against `septa listen`.

import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { files } from '../example/files.js'
import { cleanUp, listen, program, start, testFiles } from '../tests/harness.js'

const { address } = await program('listen', '--echo', '/echo')
const benchFiles = files({ '/': import.meta.dirname })
const server = createServer(async (request, response) => {
  if (request.method !== 'POST') return (request.url?.startsWith('/septa/') ? testFiles : benchFiles)(request, response)
  console.log(await text(request))
  await cleanUp()
  process.exit(request.url === '/done' ? 0 : 1)
})

// Not by Playwright, whose debugger gets a copy of each WebSocket message.
const flags = [
  '--headless',
  '--no-sandbox',
  '--disable-gpu',
  '--disable-background-networking',
  '--user-data-dir=profile',
]
start(process.env.SEPTA_CHROMIUM ?? 'chromium', ...flags, `http://127.0.0.1:${await listen(server)}/#${address}`)
