// Calls into the WebAssembly module. src/exchange.rs describes the interface.

import { type Bytes, bytesOf, type Data } from './bytes.js'
import { errorOf, SeptaError } from './errors.js'

/** The result of a call that must wait for an event. */
export const BLOCKED = -1
const FAILED = -2

export type Argument = Data | bigint

type Exports = {
  memory: WebAssembly.Memory
  argument(length: number): number
  data(): number
  text(): number
  text_len(): number
} & Record<string, (now: number, ...numbers: bigint[]) => number>

const decoder = new TextDecoder()

export class Wasm {
  readonly #exports: Exports
  readonly #onPanic: (error: SeptaError) => void

  constructor(instance: WebAssembly.Instance, onPanic: (error: SeptaError) => void) {
    this.#exports = instance.exports as Exports
    this.#onPanic = onPanic
  }

  /** Calls an export of src/calls.rs, and throws its error. */
  call(name: string, args: Argument[]): number {
    const method = this.#exports[name]
    if (!method) throw new SeptaError('State', `"septa/small" lacks ${name}; import "septa" instead`)
    // All are checked before the first is passed, which would otherwise be left over for the next call.
    const strings = args.filter((arg) => typeof arg !== 'bigint').map(bytesOf)
    let result: number
    try {
      for (const bytes of strings) this.#view(this.#exports.argument(bytes.length), bytes.length).set(bytes)
      result = method(performance.now(), ...args.filter((arg) => typeof arg === 'bigint'))
    } catch (trap) {
      const error = new SeptaError('Broken', `a bug in Septa has ended the node; create a new one (${trap})`)
      this.#onPanic(error)
      throw error
    }
    if (result === FAILED) throw errorOf(this.fields())
    return result
  }

  /** Returns the texts of the last call's result. */
  fields(): string[] {
    return decoder.decode(this.#view(this.#exports.text(), this.#exports.text_len())).split('\0').slice(0, -1)
  }

  /** Returns the bytes of the last call's result. They are valid until the next call. */
  data(length: number): Bytes {
    return this.#view(this.#exports.data(), length)
  }

  // A view dies when the memory grows, so none is kept.
  #view(address: number, length: number): Bytes {
    return new Uint8Array(this.#exports.memory.buffer, address >>> 0, length)
  }
}
