// The connected peers of a node, and dialing.

import { normalize } from './addresses.js'
import type { Driver } from './driver.js'
import { hasCode, SeptaError } from './errors.js'
import { pace } from './pace.js'

/** The addresses at which no other machine can answer: those with TLS, and those on loopback. */
const AUTHENTICATED =
  /^(wss:|\/\w+\/[^/]+\/tcp\/\d+\/(wss|tls)\b|(ws:\/\/|\/\w+\/)?(localhost|127(\.\d+){3}|\[?::1\]?)(:\d+)?(\/|$))/

/** The end of a connection that the program has not asked for. */
class Break extends SeptaError {}

export class Peers {
  /** The number of open connections to each peer. */
  readonly connections = new Map<string, number>()
  readonly #driver: Driver
  /** The connected peers that the program has disconnected. */
  readonly #leaving = new Set<string>()
  readonly #acceptsAnyPeer: boolean

  constructor(driver: Driver, acceptsAnyPeer: boolean) {
    this.#driver = driver
    this.#acceptsAnyPeer = acceptsAnyPeer
    driver.on('opened', (peer, address) => {
      if (this.#count(peer, 1) === 1) driver.wake('connected', peer, address)
      this.#leaving.delete(peer)
      driver.wake('dial', peer)
    })
    driver.on('closed', (peer, reason) => {
      if (this.#count(peer, -1) > 0) return driver.wake('room', peer)
      const Failure = this.#leaving.delete(peer) ? SeptaError : Break
      driver.fail('room', peer, new Failure('Lost', `the connection to ${peer} has closed: ${reason}`))
      driver.wake('disconnected', peer, reason)
    })
    driver.on('dialFailed', (peer, reason) => this.#failDial(peer, reason))
    driver.on('end', () => this.connections.clear())
  }

  /** Returns the id of the peer once it is connected. */
  async dial(target: string): Promise<string> {
    const address = normalize(target)
    if (this.#isAnonymous(address)) {
      if (!this.#acceptsAnyPeer && !AUTHENTICATED.test(address)) {
        throw new SeptaError('Invalid', `an impostor could answer at ${address}; append /p2p/ID, or set anyPeer`)
      }
      this.#driver.call('connect_anonymous', address)
      const [peer = ''] = await this.#driver.wait('dial', this.#driver.wasm.fields()[0])
      return this.dial(peer)
    }
    const peer = this.#idOf(address)
    try {
      if (this.#driver.call('connect', address)) {
        await pace()
        return peer
      }
    } catch (error) {
      await pace()
      // The id is valid, but the peer has left and its address is unknown.
      throw address === peer && hasCode(error, 'Invalid') ? dialError(peer, error.message) : error
    }
    await this.#driver.wait('dial', peer)
    return peer
  }

  /** Works like `dial`, but neither waits nor fails for a kept peer that is away, since the node dials that again. */
  async dialUnlessAway(target: string): Promise<string> {
    const address = normalize(target)
    try {
      if (!this.#isRedialing(address)) return await this.dial(address)
    } catch (error) {
      await pace()
      if (!hasCode(error, 'NotConnected') || !this.#isRedialing(address)) throw error
    }
    await pace()
    return this.#idOf(address)
  }

  /** Waits until a queue for the peer may have room. A break fails this only if the peer cannot be dialed again. */
  async waitForRoom(peer: string): Promise<void> {
    try {
      await this.#driver.wait('room', peer)
    } catch (error) {
      if (!(error instanceof Break)) throw error
      await this.dialUnlessAway(peer).catch(() => Promise.reject(error))
    }
  }

  /** Returns the id of a peer, and dials only an address that does not name one. */
  async resolve(target: string): Promise<string> {
    const address = normalize(target)
    return this.#isAnonymous(address) ? this.dial(address) : this.#idOf(address)
  }

  /** Returns the id of a peer, and a text for the host that names it. Dials only an address that names none. */
  async name(target: string): Promise<{ id: string; address: string }> {
    await pace()
    const address = normalize(target)
    const id = await this.resolve(address)
    return { id, address: this.#isAnonymous(address) ? id : address }
  }

  disconnect(target: string): void {
    const peer = this.#idOf(normalize(target))
    this.#driver.call('disconnect', peer)
    if (this.connections.has(peer)) this.#leaving.add(peer)
    else this.#driver.fail('room', peer, dialError(peer, 'this program has disconnected it'))
    this.#failDial(peer, 'this program has disconnected it')
  }

  #isAnonymous(address: string): boolean {
    return !this.connections.has(address) && this.#driver.callEvenIfClosed('is_anonymous', address) === 1
  }

  #isRedialing(address: string): boolean {
    if (this.connections.has(address) || this.#isAnonymous(address)) return false
    return this.#driver.call('is_redialing', address) === 1
  }

  #idOf(address: string): string {
    if (this.connections.has(address)) return address
    this.#driver.callEvenIfClosed('peer_id_of', address)
    return this.#driver.wasm.fields().join()
  }

  #count(peer: string, change: number): number {
    const count = (this.connections.get(peer) ?? 0) + change
    if (count > 0) this.connections.set(peer, count)
    else this.connections.delete(peer)
    return count
  }

  #failDial(peer: string, reason: string): void {
    this.#driver.fail('dial', peer, dialError(peer, reason))
  }
}

function dialError(peer: string, reason: string): SeptaError {
  return new SeptaError('NotConnected', `cannot connect to ${peer}: ${reason}`)
}
