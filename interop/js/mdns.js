// A stock js-libp2p 3 node that prints what mDNS finds. It dials no peer. Run it under interop/netns.
import { mdns } from '@libp2p/mdns'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'

const node = await createLibp2p({
  start: false,
  addresses: { listen: ['/ip4/0.0.0.0/tcp/0'] },
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  services: { mdns: mdns({ serviceTag: process.argv[2] }) }
})

// The node's own `peer:discovery` would also report peers that connect to it.
node.services.mdns.addEventListener('peer', ({ detail }) => {
  for (const address of detail.multiaddrs) {
    console.log(`found ${address}/p2p/${detail.id}`)
  }
})
console.log(`ready ${node.peerId}`)
await node.start()
