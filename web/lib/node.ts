import { unlessAborted } from './aborting.js'
import { normalize } from './addresses.js'
import { awaitingHandlers, newHandlerId, runHandler } from './awaiting.js'
import { type Bytes, bytesOf } from './bytes.js'
import { Channel } from './channel.js'
import { Driver, MAX_DELAY_MS } from './driver.js'
import { report, SeptaError } from './errors.js'
import { listen, type NodeEvents } from './events.js'
import { watchExit } from './exit.js'
import type { WasmSource } from './load.js'
import { pace } from './pace.js'
import { Peers } from './peers.js'
import { Requests } from './requests.js'
import { Stream } from './stream.js'
import { sleep } from './timers.js'
import { Topic } from './topic.js'
import { BLOCKED, type Wasm } from './wasm.js'

/** Milliseconds between two checks whether a handler awaits the shutdown. It can begin to do so at any time. */
const AWAIT_CHECK_MS = 20

/** Takes over a stream that a peer has opened. An exception resets the stream. */
export type StreamHandler = (stream: Stream) => unknown

export interface NodeOptions {
  /** The `identity` of an earlier node, or the content of an identity file of the program. Default: a new one. */
  identity?: Uint8Array | ArrayBuffer
  /** A handler for each protocol, as for `accept`. Default: only ping and identify. */
  protocols?: Record<string, StreamHandler>
  /** The addresses of relays through which peers can reach this node, with their ids. Default: none. */
  relays?: string | string[]
  /** Addresses to dial while the node has few connections. Default: none. */
  bootstrap?: string | string[]
  /** Whether calls accept any peer at a `ws:` address without `/p2p/ID` on another machine. Default: false. */
  anyPeer?: boolean
  /** Limits and timeouts by their names in septa.h, such as `{ dial_timeout_ms: 5000 }`. */
  settings?: Record<string, number | boolean>
  /** The WebAssembly module. Default: the one of the package. */
  wasm?: WasmSource
}

export interface OpenOptions {
  /**
   * Whether to wait for a peer that is away. With true, the call waits until its `signal` aborts.
   *
   * By default, a kept peer is waited for 10 s, and a new one not at all. One that has been connected is waited for
   * once. Until it connects again, later calls then fail with their own dial.
   */
  waitForReady?: boolean
  /** Cancels the call. It has no effect on a stream that is open. */
  signal?: AbortSignal
}

/**
 * A libp2p node.
 *
 * A `peer` is a multiaddr of WebSocket or of a relay's circuit, a `ws:` or `wss:` URL, or `HOST:PORT`. For a peer that is
 * connected or was dialed before, its id is enough.
 */
export class Node {
  /** The name by which peers know this node. */
  readonly peerId: string
  readonly #identity: Bytes
  readonly #driver: Driver
  readonly #peers: Peers
  readonly #handlers = new Map<string, StreamHandler>()
  /** The streams whose handlers are running, by the id of the run. Weak, so that a forgotten stream is still freed. */
  readonly #handled = new Map<number, { stream: WeakRef<Stream>; protocol: string }>()
  readonly #forgotten = new FinalizationRegistry<number>((id) => this.#forgetHandler(id))
  readonly #channels = new Map<string, Channel>()
  readonly #requests = new Map<string, Requests>()
  readonly #topics = new Map<string, Topic>()
  #closed: Promise<void> | undefined
  #deadline = Infinity
  readonly #shuttingDown = new AbortController()

  /** @internal */
  constructor(instance: WebAssembly.Instance, options: NodeOptions) {
    const {
      identity,
      protocols = {},
      relays = [],
      bootstrap = [],
      settings = {},
      anyPeer,
      wasm: _,
      ...others
    } = options
    for (const name of Object.keys(others)) throw new SeptaError('Invalid', `createNode has no option "${name}"`)
    if (typeof WebSocket === 'undefined') {
      throw new SeptaError('State', 'there is no WebSocket here; use a browser or Node.js 26')
    }
    this.#driver = new Driver(instance)
    this.#peers = new Peers(this.#driver, anyPeer === true)
    this.#driver.on('accepted', (handle, peer, protocol) => this.#runHandler(BigInt(handle), peer, protocol))
    this.#driver.on('dropped', (_peer, reason) => {
      if (!this.#hasDroppedListener()) console.warn(`septa: ${reason}`)
    })

    // Not through the driver, which would poll a host that has failed to start.
    const { wasm } = this.#driver
    this.#identity = createHost(wasm, identity)
    this.peerId = wasm.fields().join()
    for (const [name, value] of Object.entries(settings)) {
      if (!Number.isSafeInteger(+value) || +value < 0) throw new SeptaError('Invalid', `${name} must be a whole number`)
      wasm.call('set', [name, BigInt(value)])
    }
    for (const [name, list] of Object.entries({ relays, bootstrap })) {
      if (list.length > 0) wasm.call(name, [[list].flat().map(normalize).join('\n')])
    }
    for (const [protocol, handler] of Object.entries(protocols)) {
      this.#setHandler(protocol, handler)
      wasm.call('serve', [protocol])
    }
    wasm.call('start', [])
    watchExit(this.#driver)
    // By a timer, so that the caller can add its listeners before the first event.
    this.#driver.setTimer(0)
  }

  /** The private key. Store it as a secret: `createNode({ identity })` has the same id again. */
  get identity(): Bytes {
    return this.#identity.slice()
  }

  /** The ids of the connected peers. */
  get peers(): string[] {
    return [...this.#peers.connections.keys()]
  }

  /** Aborts when a shutdown has begun. A handler that would wait for ever should end then. */
  get shuttingDown(): AbortSignal {
    return this.#shuttingDown.signal
  }

  /** Calls `listener` for each event of this type. Returns a function that ends this. */
  on<K extends keyof NodeEvents>(type: K, listener: (event: NodeEvents[K]) => unknown): () => void {
    const remove = listen(this.#driver, type, listener)
    const tellHost = () => this.#driver.tell('set_takes_reports', BigInt(this.#hasDroppedListener()))
    tellHost()
    return () => {
      remove()
      tellHost()
    }
  }

  /** Dials a peer unless it is connected, and returns its id. An address without `/p2p/ID` accepts any peer. */
  dial(peer: string): Promise<string> {
    return this.#driver.whileCalling(() => this.#peers.dial(peer))
  }

  /** Dials a peer now, and again after each failure or loss, until `disconnect`. Its id must be named. */
  keep(peer: string): void {
    this.#driver.call('keep', normalize(peer))
  }

  /** Closes the connections to a peer once their data is delivered or makes no progress, and stops dialing it. */
  disconnect(peer: string): void {
    this.#peers.disconnect(peer)
  }

  /** Connects to a peer, and returns the round-trip time in milliseconds. */
  ping(peer: string): Promise<number> {
    return this.#driver.whileCalling(async () => {
      const id = await this.#peers.dial(peer)
      while (this.#driver.call('ping', id) === BLOCKED) await this.#driver.wait('room', id)
      const [micros] = await this.#driver.wait('pong', id)
      return Number(micros) / 1000
    })
  }

  /**
   * Connects to a peer, and returns a stream once the peer has agreed. At `max_streams`, calls wait their turn.
   * A peer that is at its own limit or restarts is asked again for 10 seconds.
   */
  openStream(peer: string, protocol: string, options: OpenOptions = {}): Promise<Stream> {
    return this.#driver.whileCalling(() => this.#open(peer, protocol, options))
  }

  async #open(peer: string, protocol: string, { waitForReady, signal }: OpenOptions): Promise<Stream> {
    signal?.throwIfAborted()
    const { id, address } = await unlessAborted(this.#peers.name(peer), signal)
    const handle = BigInt(this.#driver.call('connect_and_open', address, protocol))
    try {
      if (waitForReady !== undefined) this.#driver.call('set_wait_for_ready', handle, waitForReady ? 1n : 0n)
      await unlessAborted(this.#driver.wait('readable', handle), signal)
      return new Stream(this.#driver, handle, id, protocol)
    } catch (error) {
      this.#driver.release(handle)
      throw error
    }
  }

  /** Calls `handler` with each stream that a peer opens for `protocol`. */
  accept(protocol: string, handler: StreamHandler): void {
    this.#setHandler(protocol, handler)
    this.#driver.call('serve', protocol)
  }

  /** Returns the channel `name`. The first call opens it, and it lasts as long as the node. */
  channel(name: string): Channel {
    return once(this.#channels, name, () => new Channel(this.#driver, this.#peers, name))
  }

  /** Returns the object that sends and serves the requests called `name`. It lasts as long as the node. */
  requests(name: string): Requests {
    return once(this.#requests, name, () => new Requests(this.#driver, this.#peers, name))
  }

  /** Returns the topic `name`, which the first call joins. From then on, the node also dials the peers of its peers. */
  subscribe(name: string): Topic {
    return once(this.#topics, name, () => new Topic(this.#driver, name, () => this.#topics.delete(name)))
  }

  /** Waits for one of the `relays`, and returns this node's addresses there. Fails if all have refused or are down. */
  async relayAddresses(): Promise<string[]> {
    await pace()
    while (this.#driver.call('relay_addresses') === BLOCKED) await this.#driver.wait('reserved')
    return this.#driver.wasm.fields()
  }

  /**
   * Waits for all work, delivers what was sent, and closes all connections. After `timeout` ms, it cuts off the rest.
   *
   * New requests and streams of peers are refused. The whole node stays usable while a handler, a call of this node or
   * an open stream is left. A stream is open until both halves have ended and its data is read or cancelled. Nothing
   * counts as idle, so end whatever would wait for ever at `shuttingDown`.
   *
   * A handler that still wants to respond calls `beginShutdown`. One that awaits this call is not waited for: its request
   * is refused, and its stream is cut. Of several calls, the earliest deadline counts.
   *
   * Fails with the code `Lost` if work was cut off or data may not have arrived, and names each protocol. The node is
   * closed even then. That includes an earlier loss of a channel's messages or of a stream of `openStream`, unless a
   * call has failed for it, `takeReturned` has returned the messages, or a listener has got its `dropped`.
   */
  shutdownGracefully(timeout: number): Promise<void> {
    if (!(timeout >= 0)) return Promise.reject(new SeptaError('Invalid', 'the timeout must be at least 0 ms'))
    const closed = this.#begin(timeout)
    return this.#hasRunningHandlers() ? this.#awaitShutdown(closed) : closed
  }

  /** Begins `shutdownGracefully` and returns at once. Await that call elsewhere for the outcome. */
  beginShutdown(timeout: number): void {
    if (!(timeout >= 0)) throw new SeptaError('Invalid', 'the timeout must be at least 0 ms')
    this.#begin(timeout).catch(() => {})
  }

  #begin(timeout: number): Promise<void> {
    this.#closed ??= this.#shutDown()
    this.#driver.onCallsChanged = () => this.#tellWork()
    this.#tellWork()
    this.#deadline = Math.min(this.#deadline, performance.now() + timeout)
    this.#driver.tell('shutdown_gracefully', BigInt(Math.ceil(Math.min(timeout, MAX_DELAY_MS))))
    return this.#closed
  }

  /** Tells a shutdown of the work that the host cannot see. Handlers can outlive their streams. */
  #tellWork(): void {
    if (this.#closed) this.#driver.tell('set_has_handlers', BigInt(this.#handled.size > 0 || this.#driver.calls > 0))
  }

  #forgetHandler(id: number): void {
    if (this.#handled.delete(id)) this.#tellWork()
  }

  /** Returns the outcome of `closed`. Each caller needs a promise of its own, or a stack trace would show none. */
  async #awaitShutdown(closed: Promise<void>): Promise<void> {
    // The error is thrown below.
    closed.catch(() => {})
    await sleep(0)
    while (this.#hasRunningHandlers() && !this.#driver.end) {
      for (const id of awaitingHandlers()) {
        for (const requests of this.#requests.values()) requests.refuseRequestOf(id)
        this.#handled.get(id)?.stream.deref()?.excuse()
        this.#forgetHandler(id)
      }
      await sleep(AWAIT_CHECK_MS)
    }
    await closed
  }

  #hasRunningHandlers(): boolean {
    return this.#handled.size > 0 || [...this.#requests.values()].some((requests) => requests.hasRunningHandlers)
  }

  async #shutDown(): Promise<void> {
    const driver = this.#driver
    // Not at once, because a listener of the signal can call the shutdown again.
    queueMicrotask(() => this.#shuttingDown.abort(new SeptaError('Ended', 'the node is shutting down')))
    await driver.wait('stopped')

    const protocols = new Set(Array.from(this.#handled.values(), ({ protocol }) => protocol))
    for (const protocol of protocols) driver.callEvenIfClosed('report_cut_handler', protocol)
    if (driver.calls > 0) driver.callEvenIfClosed('report_cut_calls')

    const unsent = await driver.sockets.drain(this.#deadline)
    driver.callEvenIfClosed('losses')
    const [losses] = driver.wasm.fields()
    if (losses || unsent > 0) throw new SeptaError('Lost', losses ?? `the node has closed with ${unsent} bytes unsent`)
  }

  /** Whether the application listens, beside the node's own listener that writes to the console. */
  #hasDroppedListener(): boolean {
    return this.#driver.listenerCount('dropped') > 1
  }

  #setHandler(protocol: string, handler: StreamHandler): void {
    if (typeof handler !== 'function') throw new TypeError('each protocol needs a function that takes a stream')
    this.#handlers.set(protocol, handler)
  }

  #runHandler(handle: bigint, peer: string, protocol: string): void {
    const stream = new Stream(this.#driver, handle, peer, protocol)
    const handler = this.#handlers.get(protocol)
    const id = newHandlerId()
    this.#handled.set(id, { stream: new WeakRef(stream), protocol })
    this.#tellWork()
    this.#forgotten.register(stream, id)
    void Promise.resolve()
      .then(() => runHandler(id, () => handler?.(stream)))
      .catch((error) => {
        stream.reset()
        report(protocol, error)
      })
      .finally(() => this.#forgetHandler(id))
  }
}

function once<T>(made: Map<string, T>, name: string, make: () => T): T {
  const value = made.get(name) ?? make()
  made.set(name, value)
  return value
}

/** Creates the module's host, and returns its private key. Wipes the buffers that have carried the secrets. */
function createHost(wasm: Wasm, identity: NodeOptions['identity']): Bytes {
  const stored = identity === undefined || identity === null ? [] : [bytesOf(identity)]
  const seed = crypto.getRandomValues(new Uint8Array(32))
  try {
    const result = wasm.data(wasm.call('create', [BigInt(Date.now()), seed, ...stored]))
    const key = result.slice()
    result.fill(0)
    return key
  } finally {
    seed.fill(0)
  }
}
