import { instantiate } from './load.js'
import { Node, type NodeOptions } from './node.js'

export * from './exports.js'

/** Starts a node that has only streams, ping and identify, and talks only to peers with Ed25519 keys. */
export async function createNode(options: NodeOptions = {}): Promise<Node> {
  return new Node(await instantiate(options.wasm ?? new URL('./small.wasm', import.meta.url)), options)
}
