// Set by index.html, for the functions that tests run in the page.
declare const septa: typeof import('septa')
declare const tools: typeof import('./tools.js')
