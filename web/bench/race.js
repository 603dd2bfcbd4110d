// The part of the benchmark that runs in the page.

import { createNode } from 'septa'
import { rival } from './rival.js'

/** @typedef {{ write(data: Uint8Array): unknown, read(): Promise<{ value?: { byteLength: number } }> }} Echo */
/** @typedef {(address: string) => Promise<{ open(): Promise<Echo>, close(): unknown }>} Contestant */

const [WARM_UPS, ROUNDS] = [2, 15]
const TRIPS = 500
const [CHUNK, CHUNKS] = [64 * 1024, 256]

/** @type {Contestant} */
async function ours(address) {
  const node = await createNode()
  return {
    // The stream is still open, and the time of the end is not measured.
    close: async () => node.beginShutdown(0),
    async open() {
      const { readable, writable } = await node.openStream(address, '/echo')
      const [reader, writer] = [readable.getReader(), writable.getWriter()]
      return { write: (data) => writer.write(data), read: () => reader.read() }
    },
  }
}

/**
 * @param {Echo} stream
 * @param {number} length
 */
async function echo(stream, length, count = 1) {
  const data = new Uint8Array(length)
  async function write() {
    for (let left = count; left > 0; left--) await stream.write(data)
  }
  async function read() {
    for (let left = length * count; left > 0;) {
      const { value } = await stream.read()
      if (!value) throw new Error('the echo has ended early')
      left -= value.byteLength
    }
  }
  await Promise.all([read(), write()])
}

/**
 * @param {string} name
 * @param {string} address
 */
async function round(name, address) {
  const node = await (name === 'Septa' ? ours : rival)(address)
  const start = performance.now()
  const stream = await node.open()
  const dialed = performance.now()
  for (let trip = 0; trip < TRIPS; trip++) await echo(stream, 100)
  const tripped = performance.now()
  await echo(stream, CHUNK, CHUNKS)
  const end = performance.now()
  await node.close()
  return {
    'dial and open a stream, ms': dialed - start,
    'round trip of 100 bytes, µs': ((tripped - dialed) * 1000) / TRIPS,
    'echo of 16 MiB, MB/s': (CHUNK * CHUNKS) / 1000 / (end - tripped),
  }
}

/**
 * Runs the contestants by turns, and returns their medians and ranges.
 * @param {string} address
 */
export async function race(address) {
  /** @type {Map<string, number[]>} */
  const samples = new Map()
  for (let index = -WARM_UPS; index < ROUNDS; index++) {
    for (const name of index % 2 ? ['Septa', 'js-libp2p'] : ['js-libp2p', 'Septa']) {
      for (const [measure, value] of Object.entries(await round(name, address))) {
        const label = `${measure}: ${name}`
        if (index >= 0) samples.set(label, [...(samples.get(label) ?? []), value])
      }
    }
  }
  const rows = [...samples].sort().map(([label, values]) => {
    const sorted = values.sort((a, b) => a - b).map((value) => value.toFixed(1))
    return `${label.padEnd(40)} ${sorted[ROUNDS >> 1]} (${sorted[0]} to ${sorted.at(-1)})`
  })
  return rows.join('\n')
}
