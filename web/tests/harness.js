// Chromium with the installed package, and the `septa` program.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { chromium } from 'playwright-core'
import { files } from '../example/files.js'

/** Only for a test that hangs. None depends on speed. */
const TIMEOUT_MS = 90_000
export const LISTEN = ['--listen', '/ip4/127.0.0.1/tcp/0/ws']

/** @type {(() => unknown)[]} */
const cleanups = []

/** Ends all that this module has started. */
export async function cleanUp() {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
}

/**
 * Starts a program, and collects its output.
 * @param {string} command
 * @param {string[]} args
 */
export function start(command, ...args) {
  const child = spawn(command, args)
  cleanups.push(() => child.kill('SIGKILL'))
  let output = ''
  for (const pipe of [child.stdout, child.stderr]) pipe.setEncoding('utf8').on('data', (text) => (output += text))

  /** @param {RegExp} pattern */
  async function prints(pattern) {
    for (const deadline = Date.now() + TIMEOUT_MS; ; await sleep(20)) {
      const [found] = pattern.exec(output) ?? []
      if (found) return found
      if (Date.now() > deadline || (child.stdout.closed && child.stderr.closed))
        throw new Error(`no ${pattern} in:\n${output}`)
    }
  }
  return { child, prints }
}

/**
 * Starts a command of the program that listens on WebSocket.
 * @param {string[]} args
 */
export async function program(...args) {
  const running = start(process.env.SEPTA_PROGRAM ?? 'septa', ...args, '--json', ...LISTEN)
  return { ...running, address: await running.prints(/\/ip4\/127.0.0.1\/tcp\/\d+\/ws\/p2p\/\w{52}/) }
}

/** Starts a js-libp2p node that echoes `/echo`. */
export function jsLibp2p() {
  return start(process.execPath, join(import.meta.dirname, 'js-libp2p.js')).prints(/\/ip4\/\S+\/p2p\/\w{52}/)
}

/**
 * Returns the port on loopback.
 * @param {import('node:net').Server} server
 */
export async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  cleanups.push(() => server.close())
  return /** @type {import('node:net').AddressInfo} */ (server.address()).port
}

export const testFiles = files({
  '/': import.meta.dirname,
  '/septa/': dirname(fileURLToPath(import.meta.resolve('septa'))),
})

/** Starts Chromium, in which names below `.test` are loopback and all others unknown. */
export async function launch() {
  const home = `http://127.0.0.1:${await listen(createServer(testFiles))}/`
  const args = [
    '--disable-gpu',
    '--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE ::1',
  ]
  const browser = await chromium.launch({ executablePath: process.env.SEPTA_CHROMIUM, args })
  cleanups.push(() => browser.close())
  /** @type {Error[]} */
  const uncaught = []

  /** Opens a page on a phone's screen. The default one has the globals of `globals.d.ts`. */
  async function open(url = home) {
    const page = await browser.newPage({
      viewport: { width: 375, height: 667 },
      isMobile: true,
      ignoreHTTPSErrors: true,
    })
    page.setDefaultTimeout(TIMEOUT_MS)
    page.on('pageerror', (error) => uncaught.push(error))
    await page.goto(url)
    return page
  }
  return { open, uncaught }
}
