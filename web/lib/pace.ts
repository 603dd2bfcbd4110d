// Makes a loop of calls that never have to wait yield to the event loop. Awaiting a settled promise does not.

/** Stops such a loop from delaying sockets, timers and rendering. */
const MAX_BUSY_MS = 10

let resumedAt = 0
let pause: Promise<void> | undefined

/** Returns a promise of the event loop's next turn if one is due. Callers resume in the order of their calls. */
export function pace(): Promise<void> | undefined {
  if (performance.now() - resumedAt > MAX_BUSY_MS) pause ??= nextTurn()
  return pause
}

/** Uses no timer, because those of a hidden tab run as rarely as once a minute. */
function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    const { port1, port2 } = new MessageChannel()
    port1.onmessage = () => {
      port1.close()
      resumedAt = performance.now()
      pause = undefined
      resolve()
    }
    port2.postMessage(null)
  })
}
