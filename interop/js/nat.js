// Relays for peer.js on a host of interop/lab, with the commands of interop/README.md.
import { circuitRelayServer, circuitRelayTransport } from '@libp2p/circuit-relay-v2'
import { peerIdFromString } from '@libp2p/peer-id'
import { tcp } from '@libp2p/tcp'

/** @param {string[]} options */
export const service = options => options.includes('relay') ? circuitRelayServer() : () => ({})

/**
 * @param {string} port
 * @param {string[]} options
 */
export const settings = (port, options) => ({
  addresses: {
    listen: [`/ip4/0.0.0.0/tcp/${port}`, ...options.filter(word => word.startsWith('/')).map(relay => `${relay}/p2p-circuit`)]
  },
  transports: [tcp(), circuitRelayTransport()]
})

/**
 * @param {unknown} _started
 * @param {import('libp2p').Libp2p} node
 * @returns {import('./commands.js').Commands}
 */
export const commands = (_started, node) => ({
  path: peer => {
    const connections = node.getConnections(peerIdFromString(peer))
    return connections.some(connection => connection.direct) ? 'direct' : connections.length > 0 ? 'relayed' : 'none'
  }
})
