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

/** Milliseconds between two checks whether a handler awaits the close. It can begin to do so at any time. */
const AWAIT_CHECK_MS = 20

/** The most protocols that the error of a shutdown names. */
const MAX_LOSSES = 256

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

export interface CloseOptions {
  /** Milliseconds to wait for the delivery. Default: as long as the data makes progress. */
  timeout?: number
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
  #closeDeadline: number | undefined
  #isGraceful = false
  readonly #shuttingDown = new AbortController()
  /** The reason of each protocol's first loss during the close. */
  readonly #losses = new Map<string, string>()

  /** @internal */
  constructor(instance: WebAssembly.Instance, options: NodeOptions) {
    const { identity, protocols = {}, relays = [], bootstrap = [], settings = {}, wasm: _, ...others } = options
    for (const name of Object.keys(others)) throw new SeptaError('Invalid', `createNode has no option "${name}"`)
    if (typeof WebSocket === 'undefined') {
      throw new SeptaError('State', 'there is no WebSocket here; use a browser or Node.js 26')
    }
    this.#driver = new Driver(instance)
    this.#peers = new Peers(this.#driver)
    this.#driver.on('accepted', (handle, peer, protocol) => this.#runHandler(BigInt(handle), peer, protocol))
    this.#driver.on('dropped', (_peer, reason, _count, isQueued, protocol) => {
      this.#handleDropped(reason, isQueued === 'true', protocol)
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

  /** Aborts when a shutdown or a close has begun. A handler that would wait for ever should end then. */
  get shuttingDown(): AbortSignal {
    return this.#shuttingDown.signal
  }

  /** Calls `listener` for each event of this type. Returns a function that ends this. */
  on<K extends keyof NodeEvents>(type: K, listener: (event: NodeEvents[K]) => unknown): () => void {
    return listen(this.#driver, type, listener)
  }

  /** Dials a peer unless it is connected, and returns its id. An address without `/p2p/ID` accepts any peer. */
  dial(peer: string): Promise<string> {
    return this.#peers.dial(peer)
  }

  /** Dials a peer now, and again after each failure or loss, until `disconnect`. Its id must be named. */
  keep(peer: string): void {
    this.#driver.call('keep', normalize(peer))
  }

  /** Closes the connections to a peer after delivering their data as `close` does, and stops dialing it. */
  disconnect(peer: string): void {
    this.#peers.disconnect(peer)
  }

  /** Connects to a peer, and returns the round-trip time in milliseconds. */
  async ping(peer: string): Promise<number> {
    const id = await this.dial(peer)
    while (this.#driver.call('ping', id) === BLOCKED) await this.#driver.wait('room', id)
    const [micros] = await this.#driver.wait('pong', id)
    return Number(micros) / 1000
  }

  /**
   * Connects to a peer, and returns a stream once the peer has agreed. At `max_streams`, calls wait their turn.
   * A peer that is at its own limit or restarts is asked again for 10 seconds.
   */
  async openStream(peer: string, protocol: string, { waitForReady, signal }: OpenOptions = {}): Promise<Stream> {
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
   * A handler that still wants to respond calls `beginShutdown`. One that awaits this call is not waited for, as with
   * `close`. Of several calls, the earliest deadline counts.
   *
   * Fails with the code `Lost` if work was cut off or data may not have arrived, and names each protocol. The node is
   * closed even then.
   */
  shutdownGracefully(timeout: number): Promise<void> {
    if (!(timeout >= 0)) return Promise.reject(new SeptaError('Invalid', 'the timeout must be at least 0 ms'))
    const closed = this.#beginGraceful(timeout)
    return this.#hasRunningHandlers() ? this.#awaitClose(closed) : closed
  }

  /** Begins `shutdownGracefully` and returns at once. Await that call elsewhere for the outcome. */
  beginShutdown(timeout: number): void {
    if (!(timeout >= 0)) throw new SeptaError('Invalid', 'the timeout must be at least 0 ms')
    this.#beginGraceful(timeout).catch(() => {})
  }

  /**
   * Delivers what channels, topics, responses and streams have accepted, and closes all connections.
   *
   * Unlike `shutdownGracefully`, it cuts off this node's own calls and open streams.
   *
   * First it refuses new requests and streams, aborts the signals of the running handlers of requests, and waits for
   * their responses. If such a handler awaits this call, its own request is refused instead.
   *
   * With a `timeout`, it also waits for the streams that peers have opened. If a stream's handler awaits this call, its
   * own stream is cut after the written data.
   *
   * Await each `send`, and the `close` of each stream's `writable`, first. Data that has arrived can still be read.
   * Fails with the code `Lost` if some data may not have arrived. The node is closed even then.
   */
  close(options?: CloseOptions): Promise<void> {
    const timeout = options?.timeout
    if (timeout !== undefined) {
      if (!(timeout >= 0)) return Promise.reject(new SeptaError('Invalid', 'the timeout must be at least 0 ms'))
      this.#setDeadline('shutdown_within', timeout)
    }
    this.#closed ??= this.#shutDown()
    return this.#hasRunningHandlers() ? this.#awaitClose(this.#closed) : this.#closed
  }

  #beginGraceful(timeout: number): Promise<void> {
    this.#isGraceful = true
    this.#tellHandlers()
    this.#setDeadline('shutdown_gracefully', timeout)
    this.#closed ??= this.#shutDown()
    return this.#closed
  }

  #setDeadline(call: string, timeout: number): void {
    this.#closeDeadline = Math.min(this.#closeDeadline ?? Infinity, performance.now() + timeout)
    this.#driver.tell(call, BigInt(Math.ceil(Math.min(timeout, MAX_DELAY_MS))))
  }

  /** Tells a graceful shutdown whether handlers are running. They can outlive their streams. */
  #tellHandlers(): void {
    if (this.#isGraceful) this.#driver.tell('set_has_handlers', this.#handled.size > 0 ? 1n : 0n)
  }

  #forgetHandler(id: number): void {
    if (this.#handled.delete(id)) this.#tellHandlers()
  }

  /** Returns the outcome of `closed`. Each caller needs a promise of its own, or a stack trace would show none. */
  async #awaitClose(closed: Promise<void>): Promise<void> {
    // The error is thrown below.
    closed.catch(() => {})
    await sleep(0)
    while (this.#hasRunningHandlers() && !this.#driver.end) {
      for (const id of awaitingHandlers()) {
        for (const requests of this.#requests.values()) requests.refuseRequestOf(id)
        if (this.#closeDeadline === undefined) continue
        const stream = this.#handled.get(id)?.stream.deref()
        if (this.#isGraceful) stream?.excuse()
        else void stream?.cut()
        this.#forgetHandler(id)
      }
      await sleep(AWAIT_CHECK_MS)
    }
    await closed
  }

  #hasRunningHandlers(): boolean {
    const awaitsStreams = this.#closeDeadline !== undefined && this.#handled.size > 0
    return awaitsStreams || [...this.#requests.values()].some((requests) => requests.hasRunningHandlers)
  }

  async #shutDown(): Promise<void> {
    this.#driver.call('shutdown')
    // Not at once, because a listener of a signal can call `close` again.
    queueMicrotask(() => {
      this.#shuttingDown.abort(new SeptaError('Ended', 'the node is shutting down'))
      if (this.#isGraceful) return
      for (const requests of this.#requests.values()) requests.signalClose()
    })
    await this.#driver.wait('stopped')
    if (this.#isGraceful) this.#reportCutHandlers()
    const unsent = await this.#driver.sockets.drain(this.#closeDeadline)
    const reasons = [...this.#losses.values()]
    const loss = (this.#isGraceful ? reasons.join('; ') : reasons[0]) || this.#lossesToAbsentPeers()
    if (loss || unsent > 0) throw new SeptaError('Lost', loss ?? `the node has closed with ${unsent} bytes unsent`)
  }

  #reportCutHandlers(): void {
    for (const { protocol } of this.#handled.values()) {
      this.#noteLoss(protocol, `a handler of ${protocol} is still running; end it at shuttingDown, or allow more time`)
    }
  }

  #noteLoss(protocol: string, reason: string): void {
    if (!this.#losses.has(protocol) && this.#losses.size < MAX_LOSSES) this.#losses.set(protocol, reason)
  }

  /** Describes the messages that `send` has queued for an absent peer, and that were given up before the close. */
  #lossesToAbsentPeers(): string | undefined {
    // The small build has no channels, and lacks this call.
    if (this.#channels.size === 0) return undefined
    this.#driver.callEvenIfClosed('losses_to_absent_peers')
    return this.#driver.wasm.fields()[0]
  }

  #handleDropped(reason: string, isQueued: boolean, protocol: string): void {
    if (this.#closed && !isQueued) this.#noteLoss(protocol, reason)
    // The only listener is the one that has called this.
    if (this.#driver.listenerCount('dropped') === 1) console.warn(`septa: ${reason}`)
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
