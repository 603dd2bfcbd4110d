// Makes a loop of calls that never have to wait yield to the event loop. Awaiting a settled promise does not.

import { postTask } from './timers.js'

/** Stops such a loop from delaying sockets, timers and rendering. */
const MAX_BUSY_MS = 10

let resumedAt = 0
let pause: Promise<void> | undefined

/** Returns a promise of the event loop's next turn if one is due. Callers resume in the order of their calls. */
export function pace(): Promise<void> | undefined {
  if (performance.now() - resumedAt > MAX_BUSY_MS) pause ??= nextTurn()
  return pause
}

/** Uses no timer, because those of a hidden tab run once a second. */
function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    postTask(() => {
      resumedAt = performance.now()
      pause = undefined
      resolve()
    })
  })
}
