// Finds the handlers that await a call. A handler that awaits the shutdown of its node must not be waited for.
//
// A page has no context that follows `await`. But an async stack trace lists exactly the functions that wait for the
// running one. An engine without such traces finds no handler.

const PREFIX = 'septaHandler'
const FRAME = new RegExp(`${PREFIX}(\\d+)`, 'g')

let lastId = 0

/** Returns a number that no other run of a handler has, in any node. */
export function newHandlerId(): number {
  lastId += 1
  return lastId
}

/** Calls `handler` from a function whose name holds `id`, so that stack traces show it. */
export function runHandler<T>(id: number, handler: () => T | Promise<T>): Promise<T> {
  const run = async (): Promise<T> => await handler()
  return Object.defineProperty(run, 'name', { value: `${PREFIX}${id}` })()
}

/** Returns the ids of the handlers that await the calling async function, once that has resumed from an `await`. */
export function awaitingHandlers(): number[] {
  const limit = Error.stackTraceLimit
  // Unlike an assignment, this does not throw if the page has frozen `Error`.
  Reflect.set(Error, 'stackTraceLimit', Infinity)
  const stack = String(new Error().stack)
  Reflect.set(Error, 'stackTraceLimit', limit)
  return Array.from(stack.matchAll(FRAME), ([, id]) => Number(id))
}
