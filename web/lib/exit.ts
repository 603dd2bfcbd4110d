// Warns if Node.js exits while a node that was not closed holds unconfirmed data.

import type { Driver } from './driver.js'
import type { Wasm } from './wasm.js'

/** The nodes that have not ended. The references are weak, so that a forgotten node can be collected. */
const running = new Set<WeakRef<Wasm>>()
const collected = new FinalizationRegistry<WeakRef<Wasm>>(forget)

/** Checks a started node at the exit, unless it has ended. Does nothing in a browser. */
export function watchExit(driver: Driver): void {
  // A bundler can give a page a `process` of its own.
  if (!globalThis.process?.versions?.node) return
  const reference = new WeakRef(driver.wasm)
  if (running.size === 0) process.on('exit', warnOfLosses)
  running.add(reference)
  collected.register(driver, reference)
  driver.on('end', () => forget(reference))
}

function forget(reference: WeakRef<Wasm>): void {
  if (running.delete(reference) && running.size === 0) process.off('exit', warnOfLosses)
}

function warnOfLosses(): void {
  const [first, ...others] = [...running].flatMap((reference) => abandon(reference.deref()))
  const more = others.length > 0 ? ` (and ${others.length} more)` : ''
  if (first) console.warn(`septa: await node.shutdownGracefully(timeout) before the program ends: ${first}${more}`)
}

/** Stops a host at once and without any I/O. Returns the losses that no event has reported yet. */
function abandon(wasm: Wasm | undefined): string[] {
  if (!wasm) return []
  try {
    wasm.call('abandon_with_losses', [])
    return wasm.fields()
  } catch (error) {
    // An exception would change the exit code.
    return [String(error)]
  }
}
