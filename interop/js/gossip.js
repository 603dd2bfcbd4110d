// Gossipsub for peer.js, with the options and commands of interop/README.md.
import { gossipsub } from '@libp2p/gossipsub'
import { peerIdFromString } from '@libp2p/peer-id'

const ARCHIVE_HEARTBEATS = 120

/**
 * @typedef {object} Internals  Public members of the class that its exported interface leaves out.
 * @property {(topic: string) => string[]} getMeshPeers
 * @property {Map<string, { protocol: string, push: (rpc: Uint8Array) => void }>} streamsOutbound
 */

/** @type {Record<string, Partial<import('@libp2p/gossipsub').GossipsubOpts>>} */
const SETTINGS = {
  unsigned: { globalSignaturePolicy: 'StrictNoSign' },
  meshless: { D: 0, Dlo: 0, Dhi: 0, Dout: 0, Dscore: 0 },
  px: { doPX: true, scoreThresholds: { acceptPXThreshold: 0 } },
  'long-backoff': { unsubcribeBackoff: 600_000 }, // The library spells it so.
  archive: { mcacheLength: ARCHIVE_HEARTBEATS, mcacheGossip: ARCHIVE_HEARTBEATS }
}

/** @param {string[]} options */
export function service (options) {
  return (/** @type {import('@libp2p/gossipsub').GossipSubComponents} */ components) => {
    const explicit = options.filter(option => option.startsWith('explicit='))
    const directPeers = explicit.map(option => ({ id: peerIdFromString(option.split('=')[1]), addrs: [] }))
    const router = gossipsub(Object.assign({ directPeers }, ...options.map(option => SETTINGS[option])))(components)
    // The constructor ignores its `protocols` option.
    if (options.includes('v1.1')) {
      router.protocols = ['/meshsub/1.1.0']
    }
    if (options.includes('only-floodsub')) {
      router.protocols = ['/floodsub/1.0.0']
    }
    return router
  }
}

/**
 * @param {unknown} pubsub  The result of `service`.
 * @param {import('@libp2p/interface').Libp2p} node
 * @returns {import('./commands.js').Commands}
 */
export function commands (pubsub, node) {
  const router = /** @type {import('@libp2p/gossipsub').GossipSub & Internals} */ (pubsub)
  /** @type {Record<string, string[]>} */
  const received = {}
  router.addEventListener('message', ({ detail: message }) => {
    const text = Buffer.from(message.data).toString().replace(/\.+$/, '')
    received[message.topic].push(`${text}:${message.data.length}@${message.type === 'signed' ? message.from : ''}`)
  })
  return {
    subscribe (topic) {
      received[topic] ??= []
      router.subscribe(topic)
    },
    unsubscribe: topic => router.unsubscribe(topic),
    async publish (topic, ...messages) {
      for (const [text, length] of messages.map(message => message.split(':'))) {
        await router.publish(topic, Buffer.from(text.padEnd(Number(length), '.')))
      }
    },
    received: topic => received[topic].join(' '),
    subscribers: topic => router.getSubscribers(topic).join(' '),
    mesh: topic => router.getMeshPeers(topic).join(' '),
    identified: async peer => String((await node.peerStore.all()).some(it => it.id.equals(peer) && it.peerRecordEnvelope)),
    garble: peer => router.streamsOutbound.get(peer)?.push(Uint8Array.of(0x1a)),
    version: peer => router.streamsOutbound.get(peer)?.protocol
  }
}
