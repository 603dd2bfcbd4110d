// A request handler for the files of a few folders.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'

/** @type {Record<string, string>} */
const TYPES = { html: 'text/html', css: 'text/css', js: 'text/javascript', wasm: 'application/wasm' }

/**
 * @param {Record<string, string>} folders The folder for each path that ends in a slash.
 * @returns {import('node:http').RequestListener}
 */
export function files(folders) {
  return async ({ url = '' }, response) => {
    const [, path = '', name = 'index', type = 'html'] =
      /^([\w/]*\/)(?:(\w+)\.(html|css|js|wasm))?(?:\?|$)/.exec(url) ?? []
    const folder = folders[path]
    const content = folder && (await readFile(join(folder, `${name}.${type}`)).catch(() => undefined))
    if (content) response.writeHead(200, { 'content-type': TYPES[type] }).end(content)
    else response.writeHead(404).end('not found')
  }
}
