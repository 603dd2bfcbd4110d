// A stock js-libp2p 2 node for the tests in interop/tests/peers.
import { createPrivateKey } from 'node:crypto'
import { noise } from '@chainsafe/libp2p-noise'
import { yamux } from '@chainsafe/libp2p-yamux'
import { generateKeyPair, privateKeyFromRaw } from '@libp2p/crypto/keys'
import { identify } from '@libp2p/identify'
import { peerIdFromString } from '@libp2p/peer-id'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { handlers, identified, obey } from '../js/commands.js'

const [keyType, seed, port] = process.argv.slice(2)
const types = /** @type {const} */ ({ rsa: 'RSA', secp256k1: 'secp256k1' })
// An Ed25519 key comes from the seed, so that a restarted node is the same peer.
const privateKey = keyType === 'ed25519'
  ? keyFromSeed(Buffer.alloc(32, Number(seed)))
  : await generateKeyPair(types[/** @type {keyof typeof types} */ (keyType)])

const node = await createLibp2p({
  privateKey,
  addresses: { listen: [`/ip4/127.0.0.1/tcp/${port}`] },
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  services: { identify: identify(), ping: ping() }
})

for (const [protocol, handler] of Object.entries(handlers)) {
  // The default lets a peer have 32 streams.
  await node.handle(protocol, ({ stream }) => {
    handler(stream).catch(error => { stream.abort(error) })
  }, { maxInboundStreams: 64 })
}

await obey({
  address: node.getMultiaddrs()[0].toString(),
  dial: address => node.dial(multiaddr(address)),
  ping: peer => node.services.ping.ping(peerIdFromString(peer)),
  disconnect: peer => node.hangUp(peerIdFromString(peer)),
  identify: identified(node),
  open: (peer, protocol) => node.dialProtocol(peerIdFromString(peer), protocol)
})

/**
 * This version's `generateKeyPairFromSeed` fails on Node.js 26.
 * @param {Buffer} seed
 */
function keyFromSeed (seed) {
  const pkcs8 = Buffer.concat([Buffer.from('302e020100300506032b657004220420', 'hex'), seed])
  const { x: publicKey = '' } = createPrivateKey({ key: pkcs8, format: 'der', type: 'pkcs8' }).export({ format: 'jwk' })
  return privateKeyFromRaw(Buffer.concat([seed, Buffer.from(publicKey, 'base64url')]))
}
