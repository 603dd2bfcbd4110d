// The events that the application can listen to.

import type { Driver } from './driver.js'
import { report, SeptaError } from './errors.js'

export interface NodeEvents {
  /** The first connection to a peer is open. */
  connected: { peer: string; address: string }
  /** The last connection to a peer has closed. */
  disconnected: { peer: string; reason: string }
  /** A peer has described itself. `agent` is its own claim. */
  identified: { peer: string; agent: string }
  /** No address of a peer has worked. */
  dialFailed: { peer: string; reason: string }
  /**
   * Data may not have arrived, or a topic has lost messages to a slow reader. Without a listener, the console gets it.
   *
   * With `isQueued`, nothing is lost yet: the messages wait until the cause has ended. `messages` is their number, or 0
   * if they were not counted. `peer` is empty unless the report concerns one.
   */
  dropped: { peer: string; reason: string; messages: number; isQueued: boolean }
  /** A relay or the bootstrap addresses have stopped working. The node keeps trying. */
  failing: { part: string; reason: string }
  /** A part that was failing works again. */
  recovered: { part: string }
  /** The result of `relayAddresses` has changed. */
  reserved: Record<string, never>
  /** The node was closed, or a bug has ended it. The last event. */
  end: { reason: string }
}

/** The names of each event's fields, in the driver's order. */
const FIELDS: { [K in keyof NodeEvents]: (keyof NodeEvents[K])[] } = {
  connected: ['peer', 'address'],
  disconnected: ['peer', 'reason'],
  identified: ['peer', 'agent'],
  dialFailed: ['peer', 'reason'],
  dropped: ['peer', 'reason', 'messages', 'isQueued'],
  failing: ['part', 'reason'],
  recovered: ['part'],
  reserved: [],
  end: ['reason'],
}

export function listen<K extends keyof NodeEvents>(
  driver: Driver,
  type: K,
  listener: (event: NodeEvents[K]) => unknown,
): () => void {
  if (!Object.hasOwn(FIELDS, type)) {
    throw new SeptaError('Invalid', `there is no event "${type}"; there are ${Object.keys(FIELDS).join(', ')}`)
  }
  return driver.on(type, (...values) => {
    const event = Object.fromEntries(FIELDS[type].map((name, index) => [name, parse(name, values[index])]))
    Promise.resolve(event as NodeEvents[K])
      .then(listener)
      .catch((error) => report(`the event ${type}`, error))
  })
}

function parse(field: PropertyKey, text: string | undefined): unknown {
  if (field === 'messages') return Number(text)
  return field === 'isQueued' ? text === 'true' : text
}
