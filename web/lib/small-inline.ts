// Replaces small.ts for bundlers that do not copy the module's file. `exports` in package.json chooses.

import { instantiate, unpack } from './load.js'
import { Node, type NodeOptions } from './node.js'

export * from './exports.js'

export async function createNode(options: NodeOptions = {}): Promise<Node> {
  const wasm = options.wasm ?? (await unpack('small', (await import('./small-packed.js')).base64))
  return new Node(await instantiate(wasm), options)
}
