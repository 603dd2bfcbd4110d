// The swarm key, the name of Noise and the key file, by the variables of interop/README.md.
import { writeFileSync } from 'node:fs'
import { privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { noise } from '@libp2p/noise'

const { INTEROP_NOISE, INTEROP_SAVE_KEY, INTEROP_SWARM_KEY } = process.env

export const connectionProtector = INTEROP_SWARM_KEY
  ? (await import('@libp2p/pnet')).preSharedKey({ psk: Buffer.from(INTEROP_SWARM_KEY) })
  : undefined

/** @param {import('@libp2p/noise').NoiseComponents} components */
export const namedNoise = components => Object.assign(noise()(components), { protocol: INTEROP_NOISE ?? '/noise' })

/** @param {import('@libp2p/interface').PrivateKey} key */
export function saveKey (key) {
  if (INTEROP_SAVE_KEY) {
    writeFileSync(INTEROP_SAVE_KEY, privateKeyToProtobuf(key))
  }
}
