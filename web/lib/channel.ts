import { type Bytes, bytesOf, type Data } from './bytes.js'
import type { Driver } from './driver.js'
import { each, type Message, receive } from './messages.js'
import { pace } from './pace.js'
import type { Peers } from './peers.js'
import { Turns } from './turns.js'
import { BLOCKED } from './wasm.js'

/** A message that a channel has given up. */
export interface Returned {
  /** The intended receiver. */
  peer: string
  data: Bytes
  /** Whether the peer may have taken it. If not, sending it again cannot double it. */
  isInDoubt: boolean
}

/**
 * Messages to and from each peer that has the channel of this name.
 *
 * A message reaches the peer's program once and in order, also across reconnects. Otherwise the node reports `dropped`,
 * and `takeReturned` hands the message back. While none is taken, senders wait.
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
   * Connects to a peer and queues a message of at most `max_message_len` for it. Waits while its queue is full.
   *
   * For a kept peer that is away, the message is queued at once, and the node's shutdown fails if the peer stays away.
   * A cause that will not pass, such as a wrong key, fails this call. A call that fails has sent nothing.
   */
  async send(peer: string, data: Data): Promise<void> {
    const bytes = bytesOf(data).slice()
    const queue = async (): Promise<void> => {
      const id = await this.#peers.dialUnlessAway(peer)
      while (this.#driver.call('send', this.#handle, id, bytes) === BLOCKED) await this.#peers.waitForRoom(id)
    }
    return this.#driver.whileCalling(() => this.#turns.take(peer, queue))
  }

  /**
   * Waits until the peer's program has taken the messages of all earlier calls of `send` with this `peer`.
   *
   * Fails with the code `Lost` if messages were given up since the last flush, or if the peer's release acknowledges
   * nothing. After `Refused` or `NotConnected`, the messages stay queued. A slow reader is waited for without limit.
   */
  async flush(peer: string): Promise<void> {
    const flush = await this.#turns.take(peer, async () => {
      await pace()
      return BigInt(this.#driver.callEvenIfClosed('flush', this.#handle, await this.#peers.resolve(peer)))
    })
    try {
      await receive(this.#driver, flush)
    } finally {
      this.#driver.callEvenIfClosed('close', flush)
    }
  }

  /** Takes the oldest message that the channel has given up, also from a closed node. At most 32 MiB of them wait. */
  takeReturned(): Returned | undefined {
    const length = this.#driver.callEvenIfClosed('take_returned', this.#handle)
    if (length === BLOCKED) return undefined
    const [peer = '', isInDoubt] = this.#driver.wasm.fields()
    return { peer, data: this.#driver.wasm.data(length).slice(), isInDoubt: isInDoubt === 'true' }
  }

  /** Sends the messages in doubt again when their receiver has restarted. It can then get a message twice. */
  setAtLeastOnce(isEnabled = true): void {
    this.#driver.call('set_at_least_once', this.#handle, BigInt(isEnabled))
  }

  /** Returns the next message of any peer, and acknowledges it. A closed node returns those that have arrived. */
  async receive(): Promise<Message> {
    await pace()
    return (await receive(this.#driver, this.#handle))[0]
  }

  /** Yields messages until the node is closed and none is left. */
  [Symbol.asyncIterator](): AsyncGenerator<Message, void> {
    return each(() => this.receive())
  }
}
