// A stream of the host as a pair of web streams.

import { type Bytes, bytesOf, type Data } from './bytes.js'
import type { Driver } from './driver.js'
import { SeptaError } from './errors.js'
import { pace } from './pace.js'
import { BLOCKED } from './wasm.js'

/** Bytes that one call copies into the module, whose memory never shrinks. */
const MAX_WRITE = 64 * 1024

/** Frees streams that the program has dropped half open. The peer sees a reset, never the end. */
const forgotten = new FinalizationRegistry<[Driver, bigint]>(([driver, handle]) => driver.release(handle))

/** Bytes to and from a peer. The stream is freed once both halves have ended. */
export class Stream {
  /** The peer's data. While it is not read, the peer waits. Cancelling discards the rest. */
  readonly readable: ReadableStream<Bytes>
  /** Closing sends the end after the data, and reading can continue. Aborting resets the stream. */
  readonly writable: WritableStream<Data>
  readonly peer: string
  readonly protocol: string
  readonly #driver: Driver
  readonly #handle: bigint
  #isReading = true
  #isWriting = true
  #end: { error: unknown } | undefined
  #signal: AbortSignal | undefined
  /** The number of calls that wait for a confirmation. They keep the stream. */
  #confirming = 0

  /** @internal */
  constructor(driver: Driver, handle: bigint, peer: string, protocol: string) {
    this.peer = peer
    this.protocol = protocol
    this.#driver = driver
    this.#handle = handle
    // Without a queue of its own, unread data stays in the host, where it holds back the peer.
    this.readable = new ReadableStream<Bytes>(
      { pull: (controller) => this.#pull(controller).then(pace), cancel: () => this.#discard() },
      { highWaterMark: 0 },
    )
    this.writable = new WritableStream<Data>({
      // A sink's `abort` would wait for a blocked write.
      start: ({ signal }) => signal.addEventListener('abort', () => this.reset()),
      write: (data) => this.#write(data).then(pace),
      close: () => this.#finish(),
    })
    forgotten.register(this, [driver, handle])
  }

  /**
   * Aborts when the peer has reset or dropped the stream, its connection has ended, or the stream is freed.
   *
   * A handler learns from this that its caller is gone. A peer that only ends its half is not gone.
   */
  get signal(): AbortSignal {
    if (!this.#signal) {
      const controller = new AbortController()
      this.#signal = controller.signal
      this.#untilCancelled().then(
        () => controller.abort(new SeptaError('Reset', 'the peer has given the stream up, or is gone')),
        (error) => controller.abort(error),
      )
    }
    return this.#signal
  }

  /**
   * Waits until the peer's node has the data of each `write` that was awaited, and the end after `close`.
   *
   * Fails if some may not have arrived. Call it before `readable` has ended, too, because the stream is freed then.
   */
  async confirmed(): Promise<void> {
    this.#confirming += 1
    try {
      while (this.#call('confirmed') === BLOCKED) await this.#driver.wait('writable', this.#handle)
    } finally {
      this.#confirming -= 1
      this.#releaseIfDone()
    }
  }

  /** Aborts both halves. Unsent data is lost, and the peer gets `code`. */
  reset(code = 0): void {
    this.#abort(code, new SeptaError('Ended', 'this program has reset the stream'))
  }

  /**
   * Keeps a graceful shutdown from waiting for the stream.
   * @internal
   */
  excuse(): void {
    this.#driver.tell('excuse', this.#handle)
  }

  async #untilCancelled(): Promise<void> {
    while (this.#call('is_cancelled') === 0) await this.#driver.wait('writable', this.#handle)
  }

  #abort(code: number, error: unknown): void {
    this.#driver.tell('reset', this.#handle, BigInt(code))
    this.#release(error)
  }

  async #pull(controller?: ReadableStreamDefaultController<Bytes>): Promise<void> {
    try {
      for (let length = this.#read(); length !== 0; length = this.#read()) {
        if (length === BLOCKED) await this.#driver.wait('readable', this.#handle)
        else if (this.#isReading) return controller?.enqueue(this.#driver.wasm.data(length).slice())
      }
    } catch (error) {
      this.#release(error)
      throw error
    }
    if (this.#isReading) controller?.close()
    this.#isReading = false
    this.#releaseIfDone()
  }

  /** Keeps reading: telling the peer to stop takes a reset, which could cut off this end's data. */
  #discard(): void {
    this.#isReading = false
    this.#releaseIfDone()
    // The next write reports the error.
    this.#pull().catch(() => {})
  }

  async #write(data: Data): Promise<void> {
    try {
      for (let rest = bytesOf(data); rest.length > 0;) {
        const taken = this.#call('write', rest.subarray(0, MAX_WRITE))
        if (taken === BLOCKED) await this.#driver.wait('writable', this.#handle)
        else rest = rest.subarray(taken)
      }
    } catch (error) {
      // Otherwise the peer would wait for an end that cannot be written any more.
      if (error instanceof TypeError) this.#abort(0, error)
      this.#endWriting()
      throw error
    }
  }

  async #finish(): Promise<void> {
    try {
      // Waiting lets this call fail if the peer resets the stream instead of taking the data.
      while (this.#call('flushed') === BLOCKED) await this.#driver.wait('writable', this.#handle)
      this.#call('finish')
    } finally {
      this.#endWriting()
    }
  }

  /** Reads, also from a node that is closed. */
  #read(): number {
    if (this.#end) throw this.#end.error
    try {
      // The host takes the error of a read as known to the program, which no longer gets it.
      if (!this.#isReading && this.#call('is_cancelled') === 1) return 0
      return this.#driver.callEvenIfClosed('read', this.#handle)
    } catch (error) {
      throw this.#driver.end ?? error
    }
  }

  #call(name: string, ...data: Data[]): number {
    if (this.#end) throw this.#end.error
    return this.#driver.call(name, this.#handle, ...data)
  }

  #endWriting(): void {
    this.#isWriting = false
    this.#releaseIfDone()
  }

  #releaseIfDone(): void {
    if (this.#isReading || this.#isWriting || this.#confirming > 0) return
    this.#release(new SeptaError('Ended', 'the stream is closed'))
  }

  #release(error: unknown): void {
    this.#end ??= { error }
    this.#driver.release(this.#handle, error)
  }
}
