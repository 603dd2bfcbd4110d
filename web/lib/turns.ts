import { SeptaError } from './errors.js'

/** Maximum number of unfinished calls. Stops a program that does not await them from filling memory. */
const MAX_WAITING = 4096

/** Runs the calls with one key in the order in which they began. */
export class Turns {
  readonly #last = new Map<string, Promise<unknown>>()
  #waiting = 0

  async take<T>(key: string, call: () => Promise<T>): Promise<T> {
    if (this.#waiting === MAX_WAITING) {
      throw new SeptaError('Limit', `${MAX_WAITING} calls are waiting already; await some before you make more`)
    }
    const turn = this.#last.get(key)?.then(call, call) ?? call()
    this.#last.set(key, turn)
    this.#waiting++
    try {
      return await turn
    } finally {
      this.#waiting--
      if (this.#last.get(key) === turn) this.#last.delete(key)
    }
  }
}
