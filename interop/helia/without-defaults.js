// A module hook that empties Helia's default libp2p configuration, which peer.js does not use. Importing it would load
// an HTTP client that needs Node.js 22.

/** @type {import('node:module').ResolveHook} */
export const resolve = (specifier, context, next) => next(
  specifier.endsWith('/libp2p-defaults.js') ? 'data:text/javascript,export let libp2pDefaults' : specifier, context)
