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
 */
async function enter(nick, address) {
  const page = await open(home)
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

async function wrongAddress() {
  const page = await enter('erin', home)
  await shows(page, 'the port does not serve WebSocket')
  assert.ok(await page.getByLabel('Address').isVisible())
}
