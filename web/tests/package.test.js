// These share a process, and so one start of Chromium.
import './closing.js'
import './dialing.js'
import './loading.js'
import './messages.js'
import './delivery.js'
import './platforms.js'
import './restarts.js'
import './streams.js'
