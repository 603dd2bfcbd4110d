// A stock js-libp2p 3 node for the tests in interop/tests/peers.
import { generateKeyPair, generateKeyPairFromSeed } from '@libp2p/crypto/keys'
import { identify } from '@libp2p/identify'
import { peerIdFromString } from '@libp2p/peer-id'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { handlers, identified, obey } from './commands.js'
import { connectionProtector, namedNoise, saveKey } from './network.js'

const [keyType, seed, port, mode, ...options] = process.argv.slice(2)
const isWebSocket = process.env.INTEROP_TRANSPORT === 'tcp/PORT/ws'
const nat = mode === 'nat' ? await import('./nat.js') : undefined
const tls = mode === 'tls' ? await import('./tls.js') : undefined
const layer = mode === 'gossip' ? await import('./gossip.js') : mode === 'dht' ? await import('./dht.js') : nat
const types = /** @type {const} */ ({ rsa: 'RSA', secp256k1: 'secp256k1' })
// An Ed25519 key comes from the seed, so that a restarted node is the same peer.
const privateKey = keyType === 'ed25519'
  ? await generateKeyPairFromSeed('Ed25519', new Uint8Array(32).fill(Number(seed)))
  : await generateKeyPair(types[/** @type {keyof typeof types} */ (keyType)])
saveKey(privateKey)

const node = await createLibp2p({
  privateKey,
  addresses: { listen: options.includes('no-listen') ? [] : [`/ip4/127.0.0.1/tcp/${port}${isWebSocket ? '/ws' : ''}`] },
  transports: [isWebSocket ? (await import('@libp2p/websockets')).webSockets() : tcp()],
  connectionEncrypters: [tls?.encrypter(options) ?? namedNoise],
  connectionProtector,
  streamMuxers: [yamux()],
  // The monitor and the DHT both ping, but only one ping stream is allowed. When they coincide, js-libp2p forgets the
  // new server or aborts the connection, whatever its peer does.
  connectionMonitor: { enabled: mode !== 'dht' },
  services: { identify: identify(), ping: ping(), ...(layer && { layer: /** @type {any} */ (layer.service(options)) }) },
  ...nat?.settings(port, options)
})

/**
 * @param {import('@libp2p/interface').Stream} stream
 * @returns {import('./commands.js').Duplex}
 */
function duplex (stream) {
  return {
    source: stream,
    async sink (source) {
      for await (const chunk of source) {
        if (!stream.send(chunk)) {
          await stream.onDrain()
        }
      }
      await stream.close()
    },
    close: () => stream.close(),
    abort: error => { stream.abort(error) }
  }
}

for (const [protocol, handler] of Object.entries(handlers)) {
  // The default lets a peer have 32 streams.
  await node.handle(protocol, async stream => {
    await handler(duplex(stream)).catch(error => { stream.abort(error) })
  }, { maxInboundStreams: 64, runOnLimitedConnection: true })
}

await obey({
  address: node.getMultiaddrs()[0]?.toString() ?? `/p2p/${node.peerId}`,
  dial: address => node.dial(multiaddr(address)),
  ping: peer => node.services.ping.ping(peerIdFromString(peer)),
  disconnect: peer => node.hangUp(peerIdFromString(peer)),
  identify: identified(node),
  commands: tls?.commands(node) ?? layer?.commands(node.services.layer, node),
  open: async (peer, protocol) => {
    // A dial does not use a circuit that exists.
    const id = peerIdFromString(peer)
    const connection = nat ? node.getConnections(id)[0] : await node.dial(id)
    return duplex(await connection.newStream(protocol, { runOnLimitedConnection: true }))
  }
})
