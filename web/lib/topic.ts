import { bytesOf, type Data } from './bytes.js'
import type { Driver } from './driver.js'
import { SeptaError } from './errors.js'
import { each, type Message, receive } from './messages.js'
import { pace } from './pace.js'
import { Turns } from './turns.js'
import { BLOCKED } from './wasm.js'

/**
 * Messages that reach all subscribers of this name, by gossipsub.
 *
 * Publishers do not wait for a slow reader: beyond 1,024 unread messages or 8 MiB the oldest are lost, and the next
 * read fails with `Lost`. Later reads go on after the gap.
 */
export class Topic {
  readonly name: string
  readonly #driver: Driver
  readonly #handle: bigint
  readonly #onClose: () => void
  readonly #turns = new Turns()
  #end: SeptaError | undefined

  /** @internal */
  constructor(driver: Driver, name: string, onClose: () => void) {
    this.name = name
    this.#driver = driver
    this.#handle = BigInt(driver.call('subscribe', name))
    this.#onClose = onClose
  }

  /** The ids of the connected peers that have joined the topic. */
  get peers(): string[] {
    this.#driver.call('subscribers', this.#open(), 0n)
    return this.#driver.wasm.fields()
  }

  /** Waits until at least `count` connected peers have joined the topic. */
  async waitForPeers(count = 1): Promise<void> {
    await this.#retry('subscribers', BigInt(count))
    await pace()
  }

  /**
   * Queues a message of at most 56,000 bytes, and returns for how many peers. Waits while their queues are full.
   *
   * With 0 peers, it reaches only those that join within 10 s.
   */
  async publish(data: Data): Promise<number> {
    const bytes = bytesOf(data).slice()
    return this.#driver.whileCalling(() => this.#turns.take('', () => this.#retry('publish', bytes)).finally(pace))
  }

  /** Returns the next message of another node. */
  async receive(): Promise<Message> {
    await pace()
    return (await receive(this.#driver, this.#open(), { isTopic: true }))[0]
  }

  /** Yields messages until the topic is closed, or the node is closed and none is left. */
  [Symbol.asyncIterator](): AsyncGenerator<Message, void> {
    return each(() => this.receive())
  }

  /** Leaves the topic, and drops its unread messages. */
  close(): void {
    if (this.#end) return
    this.#end = new SeptaError('Ended', `this program has left the topic "${this.name}"`)
    this.#driver.release(this.#handle, this.#end)
    this.#onClose()
  }

  async #retry(name: string, argument: Data | bigint): Promise<number> {
    for (;;) {
      const result = this.#driver.call(name, this.#open(), argument)
      if (result !== BLOCKED) return result
      await this.#driver.wait('writable', this.#handle)
    }
  }

  #open(): bigint {
    if (this.#end) throw this.#end
    return this.#handle
  }
}
