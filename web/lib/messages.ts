// Receiving, which is the same call for channels, topics and requests.

import type { Bytes } from './bytes.js'
import type { Driver } from './driver.js'
import { hasCode } from './errors.js'
import { BLOCKED } from './wasm.js'

export interface Message {
  /** The sender. On a topic it is the author, which need not be connected. */
  peer: string
  data: Bytes
}

/** Returns the next message, and the handle for the response if it is a request. */
export async function receive(driver: Driver, handle: bigint, { isTopic = false } = {}): Promise<[Message, bigint]> {
  for (;;) {
    const length = driver.callEvenIfClosed('receive', handle)
    if (length !== BLOCKED) {
      const [peer = '', request = 0] = driver.wasm.fields()
      return [{ peer, data: driver.wasm.data(length).slice() }, BigInt(request)]
    }
    await driver.wait('readable', handle, { interruptsPoll: isTopic })
  }
}

/** Yields messages until the program closes their topic, or the node is closed and none is left. */
export async function* each(next: () => Promise<Message>): AsyncGenerator<Message, void> {
  try {
    for (;;) yield await next()
  } catch (error) {
    if (!hasCode(error, 'Ended')) throw error
  }
}
