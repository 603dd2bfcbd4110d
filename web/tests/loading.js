// Bundlers, servers and policies that stand between a page and its node.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { build } from 'esbuild'
import { page } from './pages.js'

test('a bundle runs without a file beside it', async () => {
  for (const entry of ['septa', 'septa/small']) {
    const stdin = { contents: `export * from '${entry}'`, resolveDir: process.cwd() }
    const { outputFiles, warnings } = await build({ stdin, bundle: true, write: false, globalName: 'septa' })
    assert.deepEqual(warnings, [])

    await page.addScriptTag({ content: outputFiles[0]?.text })
    assert.match(await page.evaluate(async () => (await septa.createNode()).peerId), /^12D3/)
  }
})

test('a failure to load or to dial names the setting that causes it', async () => {
  for (const { policy, wasm, advice } of [
    { policy: "script-src 'self'", advice: /^State: WebAssembly is forbidden here; add 'wasm-unsafe-eval'/ },
    { policy: "connect-src 'none'", advice: /^State: cannot load .*connect-src/ },
    { policy: "connect-src 'self'", advice: /^NotConnected: .*add ws:\/\/127.0.0.1:4001 to its connect-src/ },
    { policy: '', wasm: 'index.html', advice: /^State: .*not WebAssembly.*serve that file/ },
  ]) {
    await page.reload()
    const error = await page.evaluate(
      async ({ policy, wasm }) => {
        const meta = document.createElement('meta')
        meta.httpEquiv = 'Content-Security-Policy'
        meta.content = policy
        document.head.append(meta)
        // The policy does not apply within the debugger's call.
        await tools.sleep(0)
        return tools.failure(async () => (await septa.createNode({ wasm })).dial('127.0.0.1:4001'))
      },
      { policy, wasm },
    )
    assert.match(error, advice)
  }
})
