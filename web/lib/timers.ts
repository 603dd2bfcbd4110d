// Timers that keep running in a hidden tab.

/** Calls `callback` in a task of its own, which browsers do not throttle. */
export function postTask(callback: () => void): void {
  const { port1, port2 } = new MessageChannel()
  port1.onmessage = () => {
    port1.close()
    callback()
  }
  port2.postMessage(null)
}

/**
 * Works like `setTimeout`, and returns a function that cancels the timer.
 *
 * In a hidden tab, Chromium runs a chain of timers that start each other once a minute, but other timers every second.
 */
export function startTimer(callback: () => void, delay: number): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined
  let isCancelled = false
  const start = (): void => {
    if (!isCancelled) timer = setTimeout(callback, delay)
  }

  if ('document' in globalThis) postTask(start)
  else start()

  return () => {
    isCancelled = true
    clearTimeout(timer)
  }
}

export function sleep(delay: number): Promise<void> {
  return new Promise((resolve) => startTimer(resolve, delay))
}
