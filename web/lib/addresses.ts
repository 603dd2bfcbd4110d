import { SeptaError } from './errors.js'

/** Turns a `ws:` or `wss:` URL, or `HOST:PORT`, into a multiaddr. Returns a multiaddr or a peer id as it is. */
export function toMultiaddr(address: string): string {
  const text = String(address).trim()
  if (text.startsWith('/') || !text.includes(':')) return text
  const href = text.includes('://') ? text.replace(/^http/i, 'ws') : `ws://${text}`
  if (!/^wss?:/i.test(href) || !URL.canParse(href)) {
    throw new SeptaError('Invalid', `"${text}" is not an address like wss://example.com or /ip4/192.0.2.1/tcp/4001/ws`)
  }
  const { protocol, hostname, port, pathname, search } = new URL(href)
  const isSecure = protocol === 'wss:'
  const family = hostname.startsWith('[') ? 'ip6' : /^[\d.]+$/.test(hostname) ? 'ip4' : 'dns'
  const [, path = '', peer = ''] = /^(.*?)(\/p2p\/.*)?$/.exec(pathname) ?? []
  const resource = path.slice(1) + search
  return [
    `/${family}/${hostname.replace(/[[\]]/g, '')}`,
    isSecure ? `/tcp/${port || 443}/tls/ws` : `/tcp/${port || 80}/ws`,
    resource && `/http-path/${encodeURIComponent(resource)}`,
    peer,
  ].join('')
}
