// Kademlia for peer.js, with the commands of interop/README.md.
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { peerIdFromString } from '@libp2p/peer-id'
import { CODE_P2P } from '@multiformats/multiaddr'
import { CID } from 'multiformats/cid'
import * as raw from 'multiformats/codecs/raw'
import { sha256 } from 'multiformats/hashes/sha2'

/**
 * @typedef {object} Internals  Public members of the class that its exported interface leaves out.
 * @property {Record<'find', (peer: unknown) => Promise<unknown>>} routingTable
 */

/** @param {string[]} options */
export const service = ([mode]) => kadDHT({
  protocol: '/septa-interop/kad/1.0.0',
  clientMode: mode === 'client',
  // The default drops private addresses.
  peerInfoMapper: passthroughMapper,
  // By default a query waits until there is a second server.
  allowQueryWithZeroPeers: true,
  validators: {
    max: async (_, value) => {
      if (Buffer.from(value).toString() === 'bad') {
        throw new Error('a bad value')
      }
    }
  },
  selectors: { max: (_, values) => values.findIndex(value => values.every(other => Buffer.compare(value, other) >= 0)) }
})

/** @param {string} name */
const key = async name => CID.createV1(raw.code, await sha256.digest(Buffer.from(name)))

/**
 * Runs a query to its end, and returns the addresses that it found.
 *
 * @param {AsyncIterable<import('@libp2p/kad-dht').QueryEvent>} query
 */
async function addresses (query) {
  const peers = []
  for await (const event of query) {
    if (event.name === 'FINAL_PEER') {
      peers.push(event.peer)
    } else if (event.name === 'PROVIDER') {
      peers.push(...event.providers)
    }
  }
  return peers.flatMap(peer => peer.multiaddrs.map(addr => `${addr.decapsulateCode(CODE_P2P)}/p2p/${peer.id}`)).join(' ')
}

/**
 * @param {unknown} started  The result of `service`.
 * @returns {import('./commands.js').Commands}
 */
export function commands (started) {
  const dht = /** @type {import('@libp2p/kad-dht').KadDHT & Internals} */ (started)
  return {
    knows: async peer => await dht.routingTable.find(peerIdFromString(peer)) !== undefined,
    find: peer => addresses(dht.findPeer(peerIdFromString(peer))),
    provide: async name => addresses(dht.provide(await key(name))),
    'put-value': (name, value) => addresses(dht.put(Buffer.from(name), Buffer.from(value))),
    'get-value': async name => {
      for await (const event of dht.get(Buffer.from(name))) {
        if (event.name === 'VALUE') {
          return Buffer.from(event.value).toString()
        }
      }
      throw new Error('no value')
    },
    holders: async name => addresses(dht.findProviders(await key(name)))
  }
}
