import { bytesOf, type Data } from './bytes.js'
import type { Driver } from './driver.js'
import { each, type Message, receive } from './messages.js'
import type { Peers } from './peers.js'
import { Turns } from './turns.js'
import { BLOCKED } from './wasm.js'

/**
 * Messages to and from each peer that has the channel of this name.
 *
 * A message arrives whole, at most once, and in order while the connection lasts. While none is taken, senders wait.
 */
export class Channel {
  readonly name: string
  readonly #driver: Driver
  readonly #peers: Peers
  readonly #handle: bigint
  readonly #turns = new Turns()

  /** @internal */
  constructor(driver: Driver, peers: Peers, name: string) {
    this.name = name
    this.#driver = driver
    this.#peers = peers
    this.#handle = BigInt(driver.call('channel', name))
  }

  /**
   * Connects to a peer and queues a message of at most 1 MiB for it. Waits while its queue is full.
   *
   * A call that fails has sent nothing. The node's event `dropped` reports the loss of a queued message. One that is in
   * transit when a connection ends is lost without a report, so use a request where that matters.
   */
  async send(peer: string, data: Data): Promise<void> {
    const bytes = bytesOf(data).slice()
    return this.#turns.take(peer, async () => {
      const id = await this.#peers.dial(peer)
      while (this.#driver.call('send', this.#handle, id, bytes) === BLOCKED) await this.#driver.wait('room', id)
    })
  }

  /** Returns the next message of any peer. */
  async receive(): Promise<Message> {
    return (await receive(this.#driver, this.#handle))[0]
  }

  /** Yields messages until the node is closed. */
  [Symbol.asyncIterator](): AsyncGenerator<Message, void> {
    return each(() => this.receive())
  }
}
