// The example page beside `septa chat`.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { cleanUp, launch, program, start } from './harness.js'

/** @import { Page } from 'playwright-core' */

const { open, uncaught } = await launch()
const home = await start(process.execPath, join(import.meta.dirname, '../example/serve.js'), '0').prints(
  /http:\S+\/(?=\n)/,
)
after(cleanUp)

/**
 * @param {string} nick
 * @param {string} address
 * @param {() => void} prepare Runs in the page.
 */
async function enter(nick, address, prepare = () => {}) {
  const page = await open(home)
  await page.evaluate(prepare)
  await page.getByLabel('Your nick').fill(nick)
  await page.getByLabel('Address').fill(address)
  await page.getByRole('button', { name: 'Join' }).click()
  return page
}

/**
 * @param {Page} page
 * @param {string} text
 */
async function say(page, text) {
  await page.getByLabel('Message').fill(text)
  await page.keyboard.press('Enter')
}

const shows = (/** @type {Page} */ page, /** @type {string | RegExp} */ hasText) =>
  page.locator('p', { hasText }).first().waitFor()

test('the example', { concurrency: true }, async (t) => {
  await Promise.all([
    t.test('a page that was frozen for a minute comes back', frozen),
    t.test('two pages and a terminal talk, and markup stays text', talk),
    t.test('the page and its node use no timer that a hidden tab delays by a minute', unchainedTimers),
    t.test('a wrong address shows the causes and the form', wrongAddress),
  ])
  assert.deepEqual(uncaught, [])
})

async function talk() {
  const terminal = await program('chat', '--nick', 'carol', '--no-mdns')
  const alice = await enter('alice', terminal.address)
  const bob = await enter('bob', `127.0.0.1:${terminal.address.split('/')[4]}`)
  await Promise.all([shows(alice, '3 here'), shows(bob, '3 here')])

  await say(alice, 'hello from a phone ☎')
  await shows(bob, /^alice#\w{8}hello from a phone ☎$/)
  assert.equal(JSON.parse(await terminal.prints(/\{.*hello from a phone ☎.*\}/)).nick, 'alice')
  await say(bob, `a l${'o'.repeat(90)}ng word`)
  await shows(alice, 'ong word')
  const markup = '<img src=x onerror="throw 1"> &amp; <i>more</i>'
  terminal.child.stdin.write(`${markup}\n`)
  await Promise.all([shows(alice, 'more'), shows(bob, 'more')])
  assert.equal(await alice.locator('.line').last().textContent(), `carol#${terminal.address.slice(-8)}${markup}`)
  assert.ok(await alice.locator('html, p').evaluateAll((all) => all.every((each) => each.scrollWidth <= 375)))
  if (process.env.SEPTA_SCREENSHOT) await alice.screenshot({ path: process.env.SEPTA_SCREENSHOT })

  terminal.child.kill('SIGKILL')
  await shows(alice, 'reconnecting')
  await say(alice, 'anyone?')
  await shows(alice, 'the line was not sent')
}

async function frozen() {
  const terminal = await program('chat', '--nick', 'carol', '--no-mdns')
  const page = await enter('dave', terminal.address)
  let redials = 0
  await terminal.prints(/"joined"/)
  await shows(page, '2 here')
  page.on('websocket', () => redials++)
  // Chromium does not freeze a page that Playwright keeps visible. The debugger stops its timers and events as well.
  const session = await page.context().newCDPSession(page)
  await session.send('Debugger.enable')
  await session.send('Debugger.pause')
  await sleep(60_000)
  await terminal.prints(/"left"/)
  await session.send('Debugger.disable')

  await terminal.prints(/"left".*"joined"/s)
  assert.ok(redials > 0, 'the connection has outlasted the freeze')
  terminal.child.stdin.write('welcome back\n')
  await shows(page, 'welcome back')
  await say(page, 'thawed')
  await terminal.prints(/thawed/)
}

/** Playwright keeps its pages visible, so this checks Chromium's condition: no interval, and no timer set by a timer. */
async function unchainedTimers() {
  const terminal = await program('chat', '--nick', 'carol', '--no-mdns')
  const page = await enter('fay', terminal.address, () => {
    const original = window.setTimeout
    let isInTimer = false
    let fired = 0

    async function run(/** @type {() => void} */ callback) {
      isInTimer = true
      callback()
      // Promises that the callback has settled continue in its task.
      for (let turn = 0; turn < 20; turn++) await undefined
      isInTimer = false
      if (++fired === 12) document.body.id = 'done'
    }

    Object.assign(window, {
      setInterval: () => reportError(new Error('an interval')),
      setTimeout(/** @type {() => void} */ callback, /** @type {number} */ delay) {
        if (isInTimer) reportError(new Error('a chained timer'))
        return original(() => run(callback), delay)
      },
    })
  })
  await page.locator('#done').waitFor()
}

async function wrongAddress() {
  const page = await enter('erin', home)
  await shows(page, 'the port does not serve WebSocket')
  assert.ok(await page.getByLabel('Address').isVisible())
}
