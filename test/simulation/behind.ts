/** Sets up a process for simulations, which compute all the time and know no real clock. */
import { constants, setPriority } from 'node:os'
import { setFlagsFromString } from 'node:v8'

// The demo's scenarios run beside them, and do depend on the clock.
setPriority(constants.priority.PRIORITY_LOW)

// Each mutant is new code that runs for seconds. With the defaults, optimising it takes over a third of the time and gains less.
setFlagsFromString('--invocation-count-for-turbofan=100000')
setFlagsFromString('--no-maglev-inlining')
