// A stock Helia node with Bitswap over TCP, and without routing, gateways or discovery. Run it under interop/netns.
import { readFile, writeFile } from 'node:fs/promises'
import { withBitswap } from '@helia/bitswap'
import { withLibp2pLight } from '@helia/libp2p'
import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createHeliaLight } from 'helia'
import { CID } from 'multiformats/cid'
import * as raw from 'multiformats/codecs/raw'
import { sha256 } from 'multiformats/hashes/sha2'
import { answer } from '../js/commands.js'

const helia = withBitswap(withLibp2pLight(createHeliaLight(), {
  addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  // The default is five connections a second from one address.
  connectionManager: { inboundConnectionThreshold: 100 },
  services: { identify: identify() }
}))
await helia.start()

/** @type {import('../js/commands.js').Commands} */
const commands = {
  async dial (address) {
    await helia.libp2p.dial(multiaddr(address))
  },
  async put (path) {
    const data = await readFile(path)
    return helia.blockstore.put(CID.createV1(raw.code, await sha256.digest(data)), data)
  },
  get: (cid, path) => writeFile(path, helia.blockstore.get(CID.parse(cid)))
}
await answer(helia.libp2p.getMultiaddrs()[0].toString(), async ([verb, ...words]) => await commands[verb](...words) ?? '')
