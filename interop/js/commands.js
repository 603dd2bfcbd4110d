// What the nodes of js-libp2p 3 and 2 share: the commands of interop/README.md and the protocols that they serve. It
// imports no libp2p, as each has its own.
import { createInterface } from 'node:readline'

/**
 * @typedef {{ subarray: () => Uint8Array }} Chunk
 *
 * @typedef {object} Duplex  A stream as js-libp2p 2 has it.
 * @property {AsyncIterable<any>} source
 * @property {(source: Iterable<any> | AsyncIterable<any>) => Promise<void>} sink  Ends this side's half after the source.
 * @property {() => Promise<void>} close
 * @property {(error: Error) => void} abort
 *
 * @typedef {Record<string, (...words: string[]) => unknown>} Commands
 *
 * @typedef {object} Node
 * @property {string} address
 * @property {(address: string) => Promise<unknown>} dial
 * @property {(peer: string) => Promise<unknown>} ping
 * @property {(peer: string) => Promise<unknown>} disconnect
 * @property {(peer: string) => Promise<string>} identify
 * @property {(peer: string, protocol: string) => Promise<Duplex>} open
 * @property {Commands} [commands]  Further commands, by their first word.
 */

const REPLY_LENGTH = 5000

/** @param {string} name */
const protocol = name => `/septa-interop/${name}/1.0.0`

/**
 * What every stream carries, either way.
 *
 * @param {number} length
 */
const pattern = length => Buffer.alloc(length, Uint8Array.from({ length: 251 }, (_, index) => index))

/** @param {AsyncIterable<Chunk>} source */
async function collect (source) {
  const chunks = []
  for await (const chunk of source) {
    chunks.push(chunk.subarray())
  }
  return Buffer.concat(chunks)
}

/** @type {PromiseWithResolvers<number | string>} */
const sunk = Promise.withResolvers()

/** @param {Duplex} stream */
async function sink (stream) {
  sunk.resolve(await collect(stream.source).then(all => all.equals(pattern(all.length)) ? all.length : 'changed', String))
  await stream.close()
}

/** @type {Record<string, (stream: Duplex) => Promise<void>>} */
export const handlers = {
  [protocol('echo')]: stream => stream.sink(stream.source),
  [protocol('whole')]: async stream => stream.sink([await collect(stream.source)]),
  [protocol('reply')]: async stream => {
    await stream.source[Symbol.asyncIterator]().next()
    await stream.sink([pattern(REPLY_LENGTH)])
  },
  [protocol('sink')]: sink,
  [protocol('late')]: async stream => {
    await new Promise(resolve => setTimeout(resolve, 3000))
    await sink(stream)
  },
  [protocol('unread')]: stream => stream.close()
}

/**
 * Sends a request of `length` bytes and returns how many came back until the end of the answer.
 *
 * @param {Duplex} stream
 * @param {string} name
 * @param {number} length
 */
async function request (stream, name, length) {
  const written = stream.sink([pattern(length)])
  // Awaited below, but it may fail before that.
  written.catch(() => {})
  if (name === 'unread') {
    await collect(stream.source).catch(() => {})
    stream.abort(new Error('nobody reads the request'))
    return 0
  }
  const received = await collect(stream.source)
  await written
  if (!received.equals(pattern(received.length))) {
    throw new Error(`${received.length} bytes came back changed`)
  }
  return received.length
}

/**
 * Remembers what identify, which runs on every new connection, tells of peers. Returns what waits for it.
 *
 * @param {{ addEventListener: (type: 'peer:identify', listener: (event: CustomEvent) => void) => void }} node
 */
export function identified (node) {
  /** @type {Map<string, string>} */
  const peers = new Map()
  node.addEventListener('peer:identify', ({ detail }) => {
    const details = `${detail.protocolVersion} ${detail.signedPeerRecord ? 'signed' : ''}`
    peers.set(detail.peerId.toString(), `${detail.agentVersion} ${detail.protocols.join(' ')} ${details}`)
  })
  return async (/** @type {string} */ peer) => {
    for (let tries = 0; tries < 100 && !peers.has(peer); tries++) {
      await new Promise(resolve => setTimeout(resolve, 100))
    }
    return peers.get(peer) ?? 'nothing within 10 s'
  }
}

/**
 * @param {Node} node
 * @param {string[]} words
 */
async function command (node, words) {
  const [verb, argument, name, ...numbers] = words
  if (node.commands?.[verb]) {
    return await node.commands[verb](...words.slice(1)) ?? ''
  }
  switch (verb) {
    case 'dial': await node.dial(argument); return ''
    case 'ping': await node.ping(argument); return ''
    case 'identify': return node.identify(argument)
    case 'sunk': return sunk.promise
    case 'send-and-close': {
      const stream = await node.open(argument, protocol('sink'))
      await stream.sink([pattern(Number(words[2]))])
      await node.disconnect(argument)
      return ''
    }
    case 'exchange': {
      const [length, streams, rounds] = numbers.map(Number)
      let total = 0
      for (let round = 0; round < rounds; round++) {
        const received = await Promise.all(Array.from({ length: streams }, async () =>
          request(await node.open(argument, protocol(name)), name, length)))
        total += received.reduce((sum, count) => sum + count, 0)
      }
      return total
    }
    default: throw new Error(`unknown command: ${words.join(' ')}`)
  }
}

/**
 * Obeys until the end of the standard input.
 *
 * @param {Node} node
 */
export const obey = node => answer(node.address, words => command(node, words))

/**
 * Prints the address, and then the result of `execute` for each line of the standard input.
 *
 * @param {string} address
 * @param {(words: string[]) => Promise<unknown>} execute
 */
export async function answer (address, execute) {
  console.log(`ready ${address}`)
  const lines = createInterface({ input: process.stdin })
  // Even if a command still waits for an answer that never comes.
  lines.once('close', () => process.exit())
  for await (const line of lines) {
    try {
      console.log(`ok ${await execute(line.split(' '))}`)
    } catch (error) {
      console.log(`error ${String(error).replaceAll('\n', '; ')}`)
    }
  }
}
