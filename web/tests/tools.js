// Runs in pages, workers and Node.js.

/** @import { Node, NodeEvents, SeptaError, Stream } from 'septa' */

export const MIB = 1024 * 1024
/** A prime, so that a lost or repeated block shows. */
const PERIOD = 251

export const text = (/** @type {Uint8Array} */ data) => new TextDecoder().decode(data)
export const sleep = (/** @type {number} */ ms) => new Promise((resolve) => setTimeout(resolve, ms))
export const echoes = (/** @type {Stream} */ stream) => stream.readable.pipeTo(stream.writable)

/**
 * Writes a pattern and the end.
 * @param {Stream} stream
 * @param {number} length
 */
export async function write(stream, length) {
  const writer = stream.writable.getWriter()
  await writer.write(new Uint8Array(length).map((_, index) => index % PERIOD))
  await writer.close()
}

/**
 * Checks that pattern up to the end, and returns its length.
 * @param {Stream} stream
 */
export async function read(stream) {
  let length = 0
  for await (const chunk of stream.readable) {
    if (!chunk.every((byte, index) => byte === (length + index) % PERIOD)) throw new Error(`wrong data after ${length}`)
    length += chunk.length
  }
  return length
}

/**
 * @param {Node} node
 * @param {string} peer
 * @param {number} length
 */
export async function echo(node, peer, length) {
  const stream = await node.openStream(peer, '/echo')
  return (await Promise.all([read(stream), write(stream, length)]))[0]
}

/**
 * Describes the error of a call.
 * @param {() => unknown} call
 */
export async function failure(call) {
  try {
    return `no error, but ${await call()}`
  } catch (error) {
    const { name, code, message } = /** @type {SeptaError} */ (error)
    return `${name === 'SeptaError' ? code : name}: ${message}`
  }
}

/**
 * @template {keyof NodeEvents} K
 * @param {Node} node
 * @param {K} type
 * @returns {Promise<NodeEvents[K]>}
 */
export const event = (node, type) => new Promise((resolve) => node.on(type, resolve))

/**
 * @param {Node} node
 * @param {string} protocol
 * @returns {Promise<Stream>}
 */
export const accepted = (node, protocol) => new Promise((resolve) => node.accept(protocol, resolve))
