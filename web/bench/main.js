// Races the package and js-libp2p by turns in one page, against `septa listen`. Prints medians and ranges.

import { join } from 'node:path'
import { cleanUp, launch, program } from '../tests/harness.js'

const [WARM_UPS, ROUNDS] = [2, 15]

const { address } = await program('listen', '--echo', '/echo')
const page = await (await launch()).open()
for (const name of ['race.js', 'rival.js']) {
  await page.route(`**/${name}`, (route) => route.fulfill({ path: join(import.meta.dirname, name) }))
}

/** @type {Map<string, number[]>} */
const samples = new Map()
for (let round = -WARM_UPS; round < ROUNDS; round++) {
  for (const name of round % 2 ? ['Septa', 'js-libp2p'] : ['js-libp2p', 'Septa']) {
    const results = await page.evaluate(async ({ name, address }) => (await import('./race.js')).round(name, address), {
      name,
      address,
    })
    for (const [measure, value] of round < 0 ? [] : Object.entries(results)) {
      samples.set(`${measure}: ${name}`, [...(samples.get(`${measure}: ${name}`) ?? []), value])
    }
  }
}
for (const [label, values] of [...samples].sort()) {
  const sorted = values.sort((a, b) => a - b).map((value) => value.toFixed(1))
  console.log(`${label.padEnd(40)} ${sorted[ROUNDS >> 1]} (${sorted[0]} to ${sorted.at(-1)})`)
}
await cleanUp()
