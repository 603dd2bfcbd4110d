// Finds and compiles the WebAssembly module.

import { SeptaError } from './errors.js'

/** The URL of the module, its bytes, or the compiled module. */
export type WasmSource = URL | string | BufferSource | WebAssembly.Module

/** The header of every module, which alone is a valid one. */
const HEADER = new Uint8Array([0, 0x61, 0x73, 0x6d, 1, 0, 0, 0])

/** By URL or name, so that further nodes need no download. */
const compiled = new Map<string, WebAssembly.Module>()

export async function instantiate(source: WasmSource): Promise<WebAssembly.Instance> {
  if (typeof source === 'string' || source instanceof URL) {
    const url = String(source)
    return WebAssembly.instantiate(await compileOnce(url, () => download(url)))
  }
  await checkPlatform()
  return WebAssembly.instantiate(source instanceof WebAssembly.Module ? source : await WebAssembly.compile(source))
}

/** Compiles a module that a script carries, as base64 of gzip. That downloads at about the size of the file. */
export function unpack(name: string, base64: string): Promise<WebAssembly.Module> {
  return compileOnce(name, () => {
    const packed = new Blob([Uint8Array.from(atob(base64), (char) => char.charCodeAt(0))])
    return new Response(packed.stream().pipeThrough(new DecompressionStream('gzip'))).arrayBuffer()
  })
}

async function compileOnce(name: string, read: () => Promise<BufferSource>): Promise<WebAssembly.Module> {
  const known = compiled.get(name)
  if (known) return known

  await checkPlatform()
  // `compileStreaming` would fail with a server that does not know the media type.
  const module = await WebAssembly.compile(await read()).catch((error) => {
    throw loadError(name, error, 'the file is damaged, or this platform lacks WebAssembly with SIMD')
  })
  compiled.set(name, module)
  return module
}

/** Fails if no module at all can run. Browsers report that like a damaged file. */
async function checkPlatform(): Promise<void> {
  if (typeof WebAssembly === 'undefined') {
    throw new SeptaError('State', "there is no WebAssembly here; allow it in the browser's security settings")
  }
  await WebAssembly.compile(HEADER).catch((error) => {
    const advice = "add 'wasm-unsafe-eval' to script-src in the Content-Security-Policy"
    throw new SeptaError('State', `WebAssembly is forbidden here; ${advice} (${error})`)
  })
}

async function download(url: string): Promise<BufferSource> {
  try {
    // Not by `import`, which bundlers would try to resolve.
    const fs = url.startsWith('file:') && globalThis.process?.getBuiltinModule('node:fs/promises')
    if (fs) return await fs.readFile(new URL(url))

    const response = await fetch(url).catch((error) => {
      throw loadError(url, error, 'check the network, CORS, and connect-src in the Content-Security-Policy')
    })
    if (!response.ok) throw new Error(`HTTP status ${response.status}`)

    const bytes = new Uint8Array(await response.arrayBuffer())
    // The server of a single-page application answers every unknown path with its page.
    if (HEADER.some((byte, index) => bytes[index] !== byte)) throw new Error('the response is not WebAssembly')
    return bytes
  } catch (error) {
    if (error instanceof SeptaError) throw error
    throw loadError(url, error, 'serve that file of the package there, or pass its URL as the option `wasm`')
  }
}

function loadError(name: string, cause: unknown, advice: string): SeptaError {
  return new SeptaError('State', `cannot load ${name} (${cause}); ${advice}`)
}
