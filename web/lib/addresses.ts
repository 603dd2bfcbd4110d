import { SeptaError } from './errors.js'

/**
 * Finds `/p2p/ID` and a circuit after it. A short word, as in `/p2p/v1`, belongs to a proxy's path. A damaged or missing
 * id must not pass for one, because the dial would then accept any peer.
 */
const PEER = /\/p2p\/(?:[^a-z/?#&]|[^/?#&]{17}|undefined|null)[^?#]*/

/** Turns a `ws:` or `wss:` URL, or `HOST:PORT`, into a multiaddr. Returns a multiaddr or a peer id as it is. */
export function toMultiaddr(address: string): string {
  const text = String(address).trim()
  if (text.startsWith('/') || !text.includes(':')) return text
  const href = text.includes('://') ? text.replace(/^http/i, 'ws') : `ws://${text}`
  if (!/^wss?:/i.test(href) || !URL.canParse(href)) {
    throw new SeptaError('Invalid', `"${text}" is not an address like wss://example.com or /ip4/192.0.2.1/tcp/4001/ws`)
  }
  const { protocol, hostname, port, pathname, search, hash } = new URL(href)
  const isSecure = protocol === 'wss:'
  const family = hostname.startsWith('[') ? 'ip6' : /^[\d.]+$/.test(hostname) ? 'ip4' : 'dns'
  const rest = pathname + search + hash
  const peer = PEER.exec(rest)?.[0] ?? ''
  const path = rest.replace(PEER, '').replace(/#.*/, '')
  // A dialer adds the first slash only to a path that has none.
  const resource = path.replace(/^\/(?!\/)/, '')
  return [
    `/${family}/${hostname.replace(/[[\]]/g, '')}`,
    isSecure ? `/tcp/${port || 443}/tls/ws` : `/tcp/${port || 80}/ws`,
    resource && `/http-path/${encodeURIComponent(resource)}`,
    peer,
  ].join('')
}
