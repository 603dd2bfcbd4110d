// A stock js-libp2p node that echoes, and prints its address.

import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { ping } from '@libp2p/ping'
import { webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'

const node = await createLibp2p({
  addresses: { listen: ['/ip4/127.0.0.1/tcp/0/ws'] },
  transports: [webSockets()],
  connectionEncrypters: [noise()],
  // By default it resets a stream with 4 MiB unread, although it has granted the window for them.
  streamMuxers: [yamux({ streamOptions: { maxReadBufferLength: Infinity } })],
  services: { identify: identify(), ping: ping() },
  connectionManager: { inboundConnectionThreshold: Infinity },
})
await node.handle('/echo', async (stream) => {
  for await (const chunk of stream) if (!stream.send(chunk)) await stream.onDrain()
  await stream.close()
})
console.log(String(node.getMultiaddrs()[0]))
