// Finds and compiles the WebAssembly module.

import { SeptaError } from './errors.js'

/** The URL of the module, its bytes, or the compiled module. */
export type WasmSource = URL | string | BufferSource | WebAssembly.Module

/** By URL, so that further nodes need no download. */
const compiled = new Map<string, WebAssembly.Module>()

export async function instantiate(source: WasmSource): Promise<WebAssembly.Instance> {
  if (typeof source === 'string' || source instanceof URL) {
    const url = String(source)
    const module = compiled.get(url) ?? (await download(url))
    compiled.set(url, module)
    return WebAssembly.instantiate(module)
  }
  return WebAssembly.instantiate(source instanceof WebAssembly.Module ? source : await WebAssembly.compile(source))
}

async function download(url: string): Promise<WebAssembly.Module> {
  try {
    // Not by `import`, which bundlers would try to resolve.
    const fs = url.startsWith('file:') && globalThis.process?.getBuiltinModule('node:fs/promises')
    if (fs) return await WebAssembly.compile(await fs.readFile(new URL(url)))
    const response = await fetch(url)
    if (!response.ok) throw new Error(`HTTP status ${response.status}`)
    // `compileStreaming` would fail with a server that does not know the media type.
    return await WebAssembly.compile(await response.arrayBuffer())
  } catch (error) {
    const advice = 'serve that file of the package there, or pass its URL as the option `wasm`'
    throw new SeptaError('State', `cannot load ${url} (${error}); ${advice}`)
  }
}
