// The mode `tls`: the stock encrypter instead of Noise, and commands that report on its connections.
import { peerIdFromPrivateKey, peerIdFromString } from '@libp2p/peer-id'
import { tls } from '@libp2p/tls'

/**
 * The muxer that each peer's handshake has agreed on, if any. A connection does not tell how it got its muxer.
 *
 * @type {Map<string, string | undefined>}
 */
const earlyMuxers = new Map()

/** @param {import('@libp2p/interface').SecuredConnection} secured */
function remember (secured) {
  earlyMuxers.set(secured.remotePeer.toString(), secured.streamMuxer?.protocol)
  return secured
}

/** @param {string[]} options */
export const encrypter = options => (/** @type {import('@libp2p/tls').TLSComponents} */ components) => {
  const stock = tls()(components)
  // No dialer has this node's own peer ID.
  const pin = options.includes('pinned') ? { remotePeer: peerIdFromPrivateKey(components.privateKey) } : {}
  /** @type {import('@libp2p/interface').ConnectionEncrypter} */
  const watched = Object.create(stock)
  watched.secureInbound = async (socket, given) => remember(await stock.secureInbound(socket, { ...given, ...pin }))
  watched.secureOutbound = async (socket, given) => remember(await stock.secureOutbound(socket, given))
  return watched
}

/**
 * @param {import('@libp2p/interface').Libp2p} node
 * @returns {import('./commands.js').Commands}
 */
export function commands (node) {
  /** @type {Map<string, string>} */
  const ends = new Map()
  node.addEventListener('connection:open', ({ detail: connection }) => {
    connection.addEventListener('close', ({ error }) => {
      ends.set(connection.remotePeer.toString(), String(error ?? 'graceful').replaceAll('\n', '; '))
    })
  })
  return {
    muxer: peer => earlyMuxers.get(peer) ? `early ${earlyMuxers.get(peer)}` : 'multistream-select',
    disconnect: peer => node.hangUp(peerIdFromString(peer)),
    end: peer => ends.get(peer)
  }
}
