// js-libp2p with the functions of `septa/small`.

import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { ping } from '@libp2p/ping'
import { webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'

/** @type {import('./race.js').Contestant} */
export async function rival(address) {
  const node = await createLibp2p({
    transports: [webSockets()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify(), ping: ping() },
    // In a page it refuses loopback and ws: by default.
    connectionGater: { denyDialMultiaddr: () => false },
  })
  return {
    close: () => node.stop(),
    async open() {
      const stream = await node.dialProtocol(multiaddr(address), '/echo')
      const chunks = stream[Symbol.asyncIterator]()
      return {
        write: (data) =>
          stream.send(data) || new Promise((resolve) => stream.addEventListener('drain', resolve, { once: true })),
        read: () => chunks.next(),
      }
    },
  }
}
