// Two pages that are loaded again after each test.

import assert from 'node:assert/strict'
import { after, afterEach } from 'node:test'
import { cleanUp, launch } from './harness.js'

export const { open, uncaught } = await launch()
export const [page, other] = await Promise.all([open(), open()])

afterEach(async () => {
  await Promise.all([page.reload(), other.reload()])
  assert.deepEqual(uncaught.splice(0), [])
})
after(cleanUp)
