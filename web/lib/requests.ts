import { unlessAborted } from './aborting.js'
import { newHandlerId, runHandler } from './awaiting.js'
import { type Bytes, bytesOf, type Data } from './bytes.js'
import { type Driver, MAX_DELAY_MS } from './driver.js'
import { isOwnRefusal, report, SeptaError } from './errors.js'
import { type Message, receive } from './messages.js'
import { pace } from './pace.js'
import type { Peers } from './peers.js'

/**
 * Returns the response.
 *
 * `signal` aborts when the peer stops waiting, or the node has closed. A long poll should also end at `shuttingDown`.
 */
export type RequestHandler = (request: Message, signal: AbortSignal) => Data | Promise<Data>

/** The longest time that the host takes, which means that a request has no deadline. */
const NO_DEADLINE_MS = 2n ** 64n - 1n

export interface RequestOptions {
  /** Milliseconds to wait for the response, including a dial. Default: 30,000. */
  timeout?: number
  /** Cancels the request, and tells the peer's handler. */
  signal?: AbortSignal
  /**
   * Whether to wait for a peer that is away.
   *
   * By default, a kept peer is waited for, and a new one is not. One that has been connected is waited for once, and
   * with an infinite timeout for 30 s. Until it connects again, later requests then fail with their own dial.
   */
  waitForReady?: boolean
}

export interface ServeOptions {
  /**
   * How many handlers run at once. Further requests wait, and peers take turns. Under overload, those that could not be
   * answered in time are refused early. Default: 1,024, and a few more for each further peer.
   */
  maxHandlers?: number
}

/** Requests to and from each peer that has the same name for them. By default, a request has at most 1 MiB. */
export class Requests {
  readonly name: string
  readonly #driver: Driver
  readonly #peers: Peers
  readonly #handle: bigint
  /** The requests whose handlers are running, by the id of the run. */
  readonly #running = new Map<number, { request: bigint; controller: AbortController }>()
  #isServed = false

  /** @internal */
  constructor(driver: Driver, peers: Peers, name: string) {
    this.name = name
    this.#driver = driver
    this.#peers = peers
    this.#handle = BigInt(driver.call('requests', name))
    driver.call('set_serving', this.#handle, 0n)
  }

  /**
   * Connects to a peer, sends it a request and returns the response.
   *
   * If the peer is kept or has been connected, the request follows it through a restart, and is never handled twice.
   * After the codes `NotConnected` and `Limit` it was not handled. After `Lost`, the peer may have acted.
   */
  request(peer: string, data: Data, options: RequestOptions = {}): Promise<Bytes> {
    return this.#driver.whileCalling(() => this.#request(peer, data, options))
  }

  async #request(peer: string, data: Data, options: RequestOptions): Promise<Bytes> {
    const { timeout = 30_000, signal, waitForReady } = options
    if (!(timeout > 0)) throw new SeptaError('Invalid', 'the timeout must be a positive number of milliseconds')
    signal?.throwIfAborted()
    const bytes = bytesOf(data).slice()
    const { address } = await unlessAborted(this.#peers.name(peer), signal)
    const millis = timeout === Infinity ? NO_DEADLINE_MS : BigInt(Math.ceil(Math.min(timeout, MAX_DELAY_MS)))
    const request = BigInt(this.#driver.call('connect_and_request', this.#handle, millis, address, bytes))
    try {
      if (waitForReady !== undefined) this.#driver.call('set_wait_for_ready', request, waitForReady ? 1n : 0n)
      return (await unlessAborted(receive(this.#driver, request), signal))[0].data
    } finally {
      this.#driver.release(request)
    }
  }

  /**
   * Responds to each request with the result of `handler`. Until this call, requests are refused as not handled.
   *
   * To refuse, throw `new SeptaError('Refused', reason)`. Any other exception refuses without its text, and is logged.
   */
  serve(handler: RequestHandler, options: ServeOptions = {}): void {
    if (this.#isServed) throw new SeptaError('Invalid', `the requests "${this.name}" have a handler already`)
    const { maxHandlers } = options
    if (maxHandlers !== undefined) {
      const isValid = Number.isSafeInteger(maxHandlers) && maxHandlers >= 1
      if (!isValid) throw new SeptaError('Invalid', 'maxHandlers must be a whole number of at least 1')
      this.#driver.call('set_max_handlers', this.#handle, BigInt(maxHandlers))
    }

    this.#driver.call('set_serving', this.#handle, 1n)
    this.#isServed = true
    const run = async (): Promise<never> => {
      for (;;) {
        void this.#respond(handler, ...(await receive(this.#driver, this.#handle)))
        await pace()
      }
    }
    run().catch((error) => report(this.name, error))
  }

  /** @internal */
  get hasRunningHandlers(): boolean {
    return this.#running.size > 0
  }

  /**
   * Refuses the request of a handler that awaits the shutdown, which would otherwise wait for its response.
   * @internal
   */
  refuseRequestOf(handlerId: number): void {
    const running = this.#running.get(handlerId)
    if (!running) return
    this.#running.delete(handlerId)
    this.#driver.tell('refuse', running.request, 'the handler has closed its node')
  }

  async #respond(handler: RequestHandler, message: Message, request: bigint): Promise<void> {
    const id = newHandlerId()
    const controller = new AbortController()
    this.#running.set(id, { request, controller })
    this.#driver.wait('cancelled', request).then(
      ([isDone]) => isDone || controller.abort(),
      (error) => controller.abort(error),
    )
    try {
      const response = runHandler(id, () => handler(message, controller.signal))
      this.#driver.call('respond', request, bytesOf(await response))
    } catch (error) {
      if (isOwnRefusal(error)) this.#driver.tell('refuse', request, error.message)
      else if (!controller.signal.aborted) report(this.name, error)
      this.#driver.release(request)
    }
    this.#running.delete(id)
    this.#driver.wake('cancelled', request, 'done')
  }
}
