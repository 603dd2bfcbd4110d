/** small.wasm with gzip. web/build writes the script. */
export const base64: string
