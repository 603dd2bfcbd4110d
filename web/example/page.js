// Joins `septa chat`. The query can name `address`, `nick` and `topic`.

import { createNode } from 'septa'
import { NICK, Roster } from './roster.js'

/** Bytes of a line, as in `septa chat`. */
const MAX_LINE = 4096
/** Lines on the page. Stops a flood from filling memory. */
const MAX_SHOWN = 500
const ANNOUNCE_MS = 5000
/** Stops invented newcomers from making this page flood the room with announcements. */
const MIN_ANNOUNCE_GAP_MS = 100

const element = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id))
const decode = (/** @type {Uint8Array} */ data) => new TextDecoder().decode(data.subarray(0, MAX_LINE))
const notice = (/** @type {string} */ text) => show('notice', '', text)
const query = new URLSearchParams(location.search)

element('nick').pattern = NICK.source
element('nick').value = query.get('nick') ?? ''
element('address').value = query.get('address') ?? `ws://${location.hostname}:4001`
element('join').onsubmit = async (event) => {
  event.preventDefault()
  element('join').hidden = true
  element('log').replaceChildren()
  element('status').textContent = 'connecting…'
  await join(element('address').value, element('nick').value).catch((error) => {
    element('join').hidden = false
    element('write').hidden = true
    element('status').textContent = 'not connected'
    notice(error.message)
  })
}

/**
 * @param {string} address
 * @param {string} nick
 */
async function join(address, nick) {
  // As a bootstrap address, it is dialed again after a loss, also if the chat restarts with another id.
  const node = await createNode({ bootstrap: address, anyPeer: true })
  try {
    await node.dial(address)
    await chat(node, nick, query.get('topic') ?? 'septa-chat')
  } finally {
    await node.shutdownGracefully(1000)
  }
}

/**
 * @param {import('septa').Node} node
 * @param {string} nick
 * @param {string} topic
 */
async function chat(node, nick, topic) {
  const [lines, presence] = [node.subscribe(topic), node.subscribe(`${topic}/presence`)]
  const roster = new Roster(notice)
  let announcedAt = -Infinity

  function showStatus() {
    element('status').textContent = node.peers.length > 0 ? `${roster.size + 1} here` : 'reconnecting…'
  }

  function announce() {
    roster.expire()
    showStatus()
    if (presence.peers.length === 0 || performance.now() - announcedAt < MIN_ANNOUNCE_GAP_MS) return
    announcedAt = performance.now()
    void presence.publish(`here ${nick}`)
  }

  async function send() {
    const text = element('line').value
    if (new Blob([text]).size > MAX_LINE) return notice(`a line has at most ${MAX_LINE} bytes`)
    const neighbours = lines.peers
    if (neighbours.length === 0) return notice('no one is connected, so the line was not sent')
    element('line').value = ''
    await lines.publish(text)
    show('line own', roster.name(node.peerId, nick), text)
    // Publishing only queues the line, and the link may be dead.
    await Promise.any(neighbours.map((peer) => node.ping(peer))).catch(() => notice(`"${text}" may not have arrived`))
  }

  /** @param {import('septa').Topic} topic */
  async function* acrossGaps(topic) {
    for (;;) {
      try {
        return yield* topic
      } catch (error) {
        if (!(error instanceof Error && 'code' in error && error.code === 'Lost')) throw error
        notice('some messages were missed')
      }
    }
  }

  async function readPresence() {
    for await (const { peer, data } of acrossGaps(presence)) {
      if (roster.handle(peer, decode(data))) announce()
      showStatus()
    }
  }

  async function readLines() {
    for await (const { peer, data } of acrossGaps(lines)) show('line', roster.name(peer), decode(data))
  }

  const stopAnnouncing = repeat(announce, ANNOUNCE_MS)
  node.on('end', stopAnnouncing)
  node.on('connected', showStatus)
  node.on('disconnected', showStatus)
  node.on('dropped', ({ reason }) => notice(reason))
  window.onpagehide = () => void presence.publish('bye')
  element('write').onsubmit = (event) => {
    event.preventDefault()
    send().catch((error) => notice(error.message))
  }
  element('write').hidden = false
  element('line').focus()
  notice(`you are ${roster.name(node.peerId, nick)} in ${topic}`)
  await Promise.all([presence.waitForPeers().then(announce), readPresence(), readLines()])
}

/**
 * Works like `setInterval`, and returns a function that stops it.
 *
 * In a hidden tab, Chromium runs an interval or a chain of timers once a minute. A message breaks the chain.
 * @param {() => void} callback
 * @param {number} interval
 */
function repeat(callback, interval) {
  const { port1, port2 } = new MessageChannel()
  const schedule = () => setTimeout(() => port2.postMessage(null), interval)
  port1.onmessage = () => {
    schedule()
    callback()
  }

  schedule()
  return () => port1.close()
}

/**
 * Adds a row. Strings given to `append` become text, never markup.
 * @param {string} className
 * @param {string} author
 * @param {string} text
 */
function show(className, author, text) {
  const log = element('log')
  const follows = log.scrollHeight - log.scrollTop - log.clientHeight < 50 || className === 'line own'
  const row = Object.assign(document.createElement('p'), { className })
  row.append(Object.assign(document.createElement('b'), { textContent: author }), text)
  log.append(row)
  if (log.childElementCount > MAX_SHOWN) log.firstElementChild?.remove()
  if (follows) log.scrollTop = log.scrollHeight
}
