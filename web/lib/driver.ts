// The event loop of a host: polls it after each call, runs its timer, and wakes the calls that wait.

import { errorOf, hasCode, SeptaError } from './errors.js'
import { restartPace } from './pace.js'
import { Sockets } from './sockets.js'
import { postTask, startTimer } from './timers.js'
import { type Argument, BLOCKED, Wasm } from './wasm.js'

/** Longer delays overflow `setTimeout`, which then fires at once. */
export const MAX_DELAY_MS = 2 ** 31 - 1

type Listener = (subject: string, ...details: string[]) => void

interface Waiting {
  promise: Promise<string[]>
  resolve(details: string[]): void
  reject(error: unknown): void
  /** Whether the calls run before the host takes in more. One poll could overflow the queue of a topic. */
  interruptsPoll: boolean
}

export class Driver {
  readonly wasm: Wasm
  readonly sockets = new Sockets((name, ...args) => this.tell(name, ...args))
  /** The number of running calls of `whileCalling`. */
  calls = 0
  onCallsChanged: (() => void) | undefined
  /** By the kinds of src/events.rs. They run inside a poll, so they must not run the application's code. */
  readonly #listeners = new Map<string, Set<Listener>>()
  /** By kind and subject. The calls that wait for one event share a promise. */
  readonly #waiting = new Map<string, Waiting>()
  #end: SeptaError | undefined
  #isPollDue = false
  #isPollHeld = false
  #cancelTimer: (() => void) | undefined
  #timerAt = Infinity

  constructor(instance: WebAssembly.Instance) {
    this.wasm = new Wasm(instance, (error) => this.#stop(error))
    this.on('connect', (id, url) => this.sockets.connect(BigInt(id), url))
    this.on('send', (id, length) => this.sockets.send(BigInt(id), this.wasm.data(Number(length))))
    this.on('shutdown', (id) => this.sockets.shutdown(BigInt(id)))
    this.on('close', (id) => this.sockets.close(BigInt(id)))
    this.on('failure', (subject, kind, ...error) => this.fail(kind, subject, errorOf(error)))
    this.on('stopped', () => this.#stop(new SeptaError('Ended', 'the node is closed')))
  }

  /** Calls the host. One poll follows all calls of a turn, so that their data shares a message. */
  call(name: string, ...args: Argument[]): number {
    if (this.#end) throw this.#end
    this.#pollSoon()
    return this.wasm.call(name, args)
  }

  /** Works like `call`, and also once the node is closed, to take what is left in it. */
  callEvenIfClosed(name: string, ...args: Argument[]): number {
    return this.#end?.code === 'Ended' ? this.wasm.call(name, args) : this.call(name, ...args)
  }

  /** Runs a call of the application, so that a shutdown waits for it even while the host does not know it. */
  async whileCalling<T>(call: () => Promise<T>): Promise<T> {
    this.calls += 1
    this.onCallsChanged?.()
    try {
      return await call()
    } finally {
      this.calls -= 1
      this.onCallsChanged?.()
    }
  }

  /** The error of all calls once the node has ended. */
  get end(): SeptaError | undefined {
    return this.#end
  }

  /** Makes a call that does not matter once the node, the connection or the handle has ended. */
  tell(name: string, ...args: Argument[]): void {
    try {
      this.call(name, ...args)
    } catch (error) {
      if (!hasCode(error, 'Ended', 'Broken', 'Unknown', 'Lost')) throw error
    }
  }

  /** Adds a listener, and returns a function that removes it. */
  on(kind: string, listener: Listener): () => void {
    const listeners = this.#listeners.get(kind) ?? new Set()
    this.#listeners.set(kind, listeners.add(listener))
    return () => void listeners.delete(listener)
  }

  listenerCount(kind: string): number {
    return this.#listeners.get(kind)?.size ?? 0
  }

  /** Returns the details of the next event of this kind and subject. */
  wait(kind: string, subject: string | bigint = '', { interruptsPoll = false } = {}): Promise<string[]> {
    if (this.#end) return Promise.reject(this.#end)
    const waiting = this.#waiting.get(`${kind} ${subject}`) ?? ({ interruptsPoll } as Waiting)
    waiting.promise ??= new Promise((resolve, reject) => Object.assign(waiting, { resolve, reject }))
    this.#waiting.set(`${kind} ${subject}`, waiting)
    return waiting.promise
  }

  wake(kind: string, subject: string | bigint, ...details: string[]): void {
    const waiting = this.#take(`${kind} ${subject}`)
    waiting?.resolve(details)
    if (waiting?.interruptsPoll) this.#holdPoll()
    for (const listener of this.#listeners.get(kind) ?? []) listener(String(subject), ...details)
  }

  fail(kind: string, subject: string | bigint, error: unknown): void {
    this.#take(`${kind} ${subject}`)?.reject(error)
  }

  /** Gives up a stream, a topic or a request, and fails the calls that wait for it. */
  release(handle: bigint, error?: unknown): void {
    this.tell('close', handle)
    this.fail('readable', handle, error)
    this.fail('writable', handle, error)
  }

  #take(key: string): Waiting | undefined {
    const waiting = this.#waiting.get(key)
    this.#waiting.delete(key)
    return waiting
  }

  #pollSoon(): void {
    if (this.#isPollDue) return
    this.#isPollDue = true
    void Promise.resolve().then(() => this.#poll())
  }

  /** Puts off all polls for two turns of the event loop, so that a call that a short stall has made pause can finish. */
  #holdPoll(): void {
    this.#isPollHeld = true
    restartPace()
    const release = (): void => {
      this.#isPollHeld = false
      this.#pollSoon()
    }
    postTask(() => postTask(release))
  }

  #poll(): void {
    try {
      while (!this.#end && !this.#isPollHeld && this.call('poll') !== BLOCKED) {
        const [kind, subject = '', ...details] = this.wasm.fields()
        if (kind) this.wake(kind, subject, ...details)
      }
      if (!this.#end && !this.#isPollHeld) this.setTimer(this.call('timeout'))
    } catch (error) {
      if (error !== this.#end) throw error
    } finally {
      this.#isPollDue = false
    }
  }

  /** Keeps a timer that is early, which costs less than moving it after each message. */
  setTimer(micros: number): void {
    const delay = Math.min(Math.ceil(micros / 1000), MAX_DELAY_MS)
    const at = performance.now() + delay
    if (micros === BLOCKED || this.#timerAt <= at + 1) return
    this.#cancelTimer?.()
    this.#timerAt = at
    this.#cancelTimer = startTimer(() => {
      this.#timerAt = Infinity
      this.#pollSoon()
    }, delay)
  }

  #stop(error: SeptaError): void {
    this.#end = error
    this.#cancelTimer?.()
    this.sockets.closeAll()
    for (const key of this.#waiting.keys()) this.#take(key)?.reject(error)
    this.wake('end', error.message)
  }
}
