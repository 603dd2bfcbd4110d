// Who is in the room, by the messages of `TOPIC/presence`. See "Chat" in docs/reference/wire.md.

export const NICK = /^[\p{Alphabetic}\p{N}_.\x2d]{1,20}$/u
const EXPIRY_MS = 18_000
/** Stops invented participants from filling memory. */
const MAX_MEMBERS = 1024

export class Roster {
  /** @type {Map<string, { nick: string, seen: number }>} */
  #members = new Map()
  #notice

  /** @param {(text: string) => void} notice */
  constructor(notice) {
    this.#notice = notice
  }

  get size() {
    return this.#members.size
  }

  /**
   * Anyone can take any nick, so the end of the signer's id follows it.
   * @param {string} peer
   */
  name(peer, nick = this.#members.get(peer)?.nick ?? '') {
    return `${nick}#${peer.slice(-8)}`
  }

  /**
   * Returns whether the peer is new.
   * @param {string} peer
   * @param {string} message
   */
  handle(peer, message) {
    const known = this.#members.get(peer)
    if (known && message === 'bye') this.#remove(peer, 'left')
    const nick = message.startsWith('here ') ? message.slice(5) : ''
    if (!NICK.test(nick) || (!known && this.size === MAX_MEMBERS)) return false
    if (!known) this.#notice(`${this.name(peer, nick)} joined`)
    else if (known.nick !== nick) this.#notice(`${this.name(peer)} is now ${this.name(peer, nick)}`)
    this.#members.set(peer, { nick, seen: performance.now() })
    return !known
  }

  expire() {
    for (const [peer, { seen }] of this.#members) {
      if (performance.now() - seen > EXPIRY_MS) this.#remove(peer, 'left, or can no longer be reached')
    }
  }

  /**
   * @param {string} peer
   * @param {string} how
   */
  #remove(peer, how) {
    this.#notice(`${this.name(peer)} ${how}`)
    this.#members.delete(peer)
  }
}
