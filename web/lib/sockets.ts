// The WebSockets of a node.

import { type Bytes, bytesOf } from './bytes.js'
import { sleep, startTimer } from './timers.js'
import type { Argument } from './wasm.js'

/** Unsent bytes above which a socket gets no more. `send` never blocks, so a slow link would otherwise fill memory. */
const MAX_BUFFERED = 1024 * 1024
/** A WebSocket has no event for "drained". */
const RECHECK_MS = 4
/** Close codes of RFC 6455, section 7.4.1. A page can send only the first. */
const [NORMAL, NO_STATUS] = [1000, 1005]

export class Sockets {
  readonly #report: (call: string, ...args: Argument[]) => void
  readonly #open = new Map<bigint, WebSocket>()
  /** Sockets whose last send is not answered yet, with the function that cancels their timer. */
  readonly #full = new Map<bigint, () => void>()
  /** Sockets that the host has dropped and the platform is still closing. */
  readonly #closing = new Set<WebSocket>()

  constructor(report: (call: string, ...args: Argument[]) => void) {
    this.#report = report
  }

  connect(id: bigint, url: string): void {
    let socket: WebSocket
    try {
      // RFC 7686. A browser knows itself whether it runs over Tor.
      if (!globalThis.location && /\.onion\.?$/.test(new URL(url).hostname)) throw new Error('an onion name needs Tor')
      socket = new WebSocket(url)
    } catch (error) {
      const isMixed = error instanceof Error && error.name === 'SecurityError' && url.startsWith('ws:')
      this.#report('failed', id, isMixed ? MIXED_CONTENT : String(error))
      return
    }
    this.#open.set(id, socket)
    socket.binaryType = 'arraybuffer'
    const policyError = watchPolicy(socket)
    // Node.js has no close event for a socket that never opened.
    socket.onerror = socket.onclose = () => this.#report('failed', id, policyError() ?? likelyCauses(url))
    socket.onopen = () => {
      socket.onerror = null
      socket.onclose = ({ code }) => {
        if (code === NORMAL || code === NO_STATUS) this.#report('recv', id, '')
        else this.#report('failed', id, `the WebSocket has closed with code ${code}`)
      }
      this.#report('connected', id)
    }
    socket.onmessage = ({ data }) => {
      const bytes = bytesOf(data)
      // To the host, no bytes are the end of the input.
      if (bytes.length > 0) this.#report('recv', id, bytes)
      // Timers of a hidden tab run once a second.
      if (this.#full.has(id) && socket.bufferedAmount <= MAX_BUFFERED) this.#checkRoom(id, socket)
    }
  }

  send(id: bigint, data: Bytes): void {
    const socket = this.#open.get(id)
    if (!socket) return
    if (socket.readyState === WebSocket.OPEN) {
      // Some versions of Node.js read the bytes only later, or ignore the offset of a view.
      socket.send(globalThis.process ? data.slice() : data)
      this.#checkRoom(id, socket)
    } else if (socket.readyState === WebSocket.CLOSED) {
      this.#report('failed', id, 'the peer has closed the WebSocket')
    } else {
      // Received messages can still precede the close event.
      socket.addEventListener('close', () => this.send(id, data))
    }
  }

  /** Sends Close after the last data, because a WebSocket has no half-close. */
  shutdown(id: bigint): void {
    this.#open.get(id)?.close(NORMAL)
  }

  close(id: bigint): void {
    const socket = this.#open.get(id)
    if (!socket) return
    this.#open.delete(id)
    this.#stopChecking(id)
    socket.onopen = socket.onmessage = socket.onerror = null
    socket.onclose = () => this.#closing.delete(socket)
    if (socket.readyState !== WebSocket.CLOSED && socket.bufferedAmount > 0) this.#closing.add(socket)
    socket.close(NORMAL)
  }

  closeAll(): void {
    for (const id of this.#open.keys()) this.close(id)
  }

  /** Waits until the dropped sockets have sent their rest. Returns the number of bytes that they have not. */
  async drain(deadline: number): Promise<number> {
    const sockets = [...this.#closing]
    for (;;) {
      const unsent = sockets.reduce((sum, socket) => sum + socket.bufferedAmount, 0)
      if (unsent === 0 || this.#closing.size === 0 || performance.now() > deadline) return unsent
      await sleep(RECHECK_MS)
    }
  }

  #checkRoom(id: bigint, socket: WebSocket): void {
    this.#stopChecking(id)
    const again = (): void => this.#checkRoom(id, socket)
    if (socket.bufferedAmount > MAX_BUFFERED) this.#full.set(id, startTimer(again, RECHECK_MS))
    else this.#report('sent', id)
  }

  #stopChecking(id: bigint): void {
    this.#full.get(id)?.()
    this.#full.delete(id)
  }
}

const MIXED_CONTENT = 'a page on HTTPS cannot open ws: except to loopback; dial a /tls/ws address'

/** Returns a function that explains the failure of a new socket, if the page's policy has blocked it. */
function watchPolicy(socket: WebSocket): () => string | undefined {
  const { origin } = new URL(socket.url)
  let error: string | undefined
  const listener = ({ blockedURI, disposition }: SecurityPolicyViolationEvent): void => {
    if (disposition === 'enforce' && `${blockedURI}/`.startsWith(`${origin}/`)) {
      error = `the Content-Security-Policy forbids this WebSocket; add ${origin} to its connect-src`
    }
  }

  globalThis.addEventListener?.('securitypolicyviolation', listener)
  for (const type of ['open', 'error']) {
    socket.addEventListener(type, () => globalThis.removeEventListener?.('securitypolicyviolation', listener))
  }
  return () => error
}

/** Browsers hide why a WebSocket has failed, so that pages cannot scan networks. */
function likelyCauses(url: string): string {
  const { protocol, hostname } = new URL(url)
  const page = globalThis.location?.origin
  const causes = [
    'nothing listens there',
    'the port does not serve WebSocket',
    'the peer has banned this IP, or limits how often it may dial',
    /^[^[].*[a-z]/.test(hostname) && 'the name is unknown',
    protocol === 'wss:' && 'the certificate is not trusted for this host',
    page && `the peer or its proxy refuses the origin ${page} (see --allow-origin)`,
    page && 'the browser blocks the port, or needs permission for the local network (see its console)',
    page?.startsWith('https:') && protocol === 'ws:' && MIXED_CONTENT,
  ]
  return `${url} did not open. Likely causes: ${causes.filter(Boolean).join('; ')}`
}
