import { instantiate } from './load.js'
import { Node, type NodeOptions } from './node.js'

export * from './exports.js'

/** Starts a node. It runs until its `shutdownGracefully`. */
export async function createNode(options: NodeOptions = {}): Promise<Node> {
  return new Node(await instantiate(options.wasm ?? new URL('./septa.wasm', import.meta.url)), options)
}
