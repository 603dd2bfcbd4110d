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

/** Gives the calls a new share of time. The caller must make sure that the event loop takes a turn after them. */
export function restartPace(): void {
  resumedAt = performance.now()
}

/** Uses no timer, because those of a hidden tab run once a second. */
function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    postTask(() => {
      restartPace()
      pause = undefined
      resolve()
    })
  })
}
