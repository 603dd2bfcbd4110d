// The names that both builds export.

export type { Bytes, Data } from './bytes.js'
export type { Channel, Returned } from './channel.js'
export { type ErrorCode, SeptaError } from './errors.js'
export type { NodeEvents } from './events.js'
export type { Message } from './messages.js'
export type { Node, NodeOptions, OpenOptions, StreamHandler } from './node.js'
export type { RequestHandler, RequestOptions, Requests, ServeOptions } from './requests.js'
export type { Stream } from './stream.js'
export type { Topic } from './topic.js'
