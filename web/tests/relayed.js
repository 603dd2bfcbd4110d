// Two pages, one of which can be reached through `septa relay`.

import { randomUUID } from 'node:crypto'
import { program } from './harness.js'

/**
 * Returns a node in each page: `far` has the reservation, and `near` is connected to it.
 * @param {import('playwright-core').Page} nearPage
 * @param {import('playwright-core').Page} farPage
 */
export async function relayed(nearPage, farPage, { isLimited = false } = {}) {
  const { peerId, identity } = await farPage.evaluate(async () => {
    const node = await septa.createNode()
    await node.shutdownGracefully(60_000)
    return { peerId: node.peerId, identity: node.identity }
  })
  const relay = await program('relay', '--identity', `${randomUUID()}.key`, ...(isLimited ? [] : ['--allow', peerId]))
  const far = await farPage.evaluateHandle(
    (options) => septa.createNode({ ...options, protocols: { '/echo': tools.echoes } }),
    { identity, relays: [relay.address] },
  )
  const [address = ''] = await far.evaluate((node) => node.relayAddresses())
  const near = await nearPage.evaluateHandle(() => septa.createNode())
  await near.evaluate((node, address) => node.dial(address), address)
  return { near, far, peerId, relay }
}
