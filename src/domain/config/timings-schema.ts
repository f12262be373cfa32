/** The timings that operators set. The others are derived (derived-timings.ts), and their keys are deprecated. Pure. */
import * as z from 'zod/mini'
import { defaultTimings as defaults } from '../../consensus/protocol/timings.ts'
import { deprecated, field, group, milliseconds, optionalMilliseconds, share } from './fields.ts'

const derived = (minimumMs: number, maximumMs = 3_600_000, advice = 'It still takes effect. Remove it to use the derived value.') =>
  deprecated(
    field(
      z.exactOptional(z.int().check(z.minimum(minimumMs), z.maximum(maximumMs))),
      advice,
      `a whole number of milliseconds from ${minimumMs} to ${maximumMs}`,
    ),
  )

const MAX_WINDOW_MS = 2_147_483_647

export const rollbackWindowMs = milliseconds(
  defaults.formatRaiseMs,
  'How long an upgrade can be rolled back. After that, the agents start to use the newer format.',
  0,
  MAX_WINDOW_MS,
)

export const timings = group(
  {
    permitMs: milliseconds(defaults.permitMs, 'How long a node may run after it sent a heartbeat that a majority acknowledged.', 100),
    detectMs: milliseconds(defaults.detectMs, 'How long a whole room must be silent before it is suspected.', 60),
    detectNodeMs: milliseconds(
      defaults.detectNodeMs,
      'How long a single node must be silent before it is suspected. It must cover a restart of the agent.',
      60,
    ),
    detectHostMs: optionalMilliseconds(
      'Replaces `detectNodeMs` for a node whose heartbeats and DRBD connections stop together. With 6000, a dead node stalls other VMs for 8 s instead of 22 s, but a node that is cut off for over 6 s has its VMs restarted. Default: off.',
      100,
    ),
    bootGraceMs: milliseconds(
      defaults.bootGraceMs,
      'How long a node that has booted waits for peers that it has not heard yet. It must exceed the boot time of your slowest node.',
      0,
      86_400_000,
    ),
    killMs: milliseconds(
      defaults.killMs,
      'The time to verify a pause or kill. Then the node reboots, unless a watchdog covers the late pause, or the slow kill has paused all pods.',
      50,
    ),
    clockRateError: share(
      defaults.clockRateError,
      'The largest rate error of a monotonic clock. Use 0.001 only if chrony has `maxslewrate 500` on every node.',
      0,
      0.5,
    ),
    ioResidueMs: milliseconds(defaults.ioResidueMs, 'How long I/O can still be in flight after a node was reset.', 0),
    apiCallMs: milliseconds(
      defaults.apiCallMs,
      'The timeout of one call to the API server. The quarantine after an un-fence lasts for two calls and one permit.',
      100,
    ),
    heartbeatMs: derived(20, 60_000),
    arbitrationDelayMs: derived(0),
    lingerMs: derived(60),
    attemptMs: derived(50),
    witnessReadMs: derived(50),
    witnessShiftMs: derived(100),
    witnessRecentMs: derived(100),
    witnessReturnMs: derived(100),
    settleMs: derived(50),
    restartMs: derived(0),
    strandedMs: derived(1000),
    restartGraceMs: derived(0),
    lateMs: derived(10),
    formatRaiseMs: derived(0, MAX_WINDOW_MS, 'It still takes effect. Use `rollbackWindowMs` instead.'),
  },
  'Timings of the protocol (docs/protocol/README.md). `permitMs`, `killMs`, `ioResidueMs`, `clockRateError` and `apiCallMs` take effect only when all nodes have the same values.',
)
