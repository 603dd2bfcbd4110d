/** Bytes, or text that is sent as UTF-8. */
export type Data = ArrayBufferView | ArrayBuffer | string

/** Bytes that belong to their receiver. */
export type Bytes = Uint8Array<ArrayBuffer>

const encoder = new TextEncoder()

/** Returns a view of `data`, without a copy. */
export function bytesOf(data: Data): Uint8Array {
  if (typeof data === 'string') return encoder.encode(data)
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  if (data instanceof ArrayBuffer) return new Uint8Array(data)
  throw new TypeError(`expected a string or bytes, not ${Object.prototype.toString.call(data)}`)
}
