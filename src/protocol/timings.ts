/** The protocol's times and their bounds (docs/protocol/README.md, "Times"). All milliseconds of a node's own monotonic clock. */

export interface Timings {
  /** A heartbeat to every member, every this long. */
  readonly heartbeatMs: number
  /** An ack lets the node run until this long after the heartbeat it echoes was sent. */
  readonly permitMs: number
  /** Silence of a whole room for this long makes it suspect; evidence of life younger than this vetoes. */
  readonly detectMs: number
  /** Silence of a single node, whose agent may just be restarting. */
  readonly detectNodeMs: number
  /** Who was not heard since this node booted is not suspected for this long after that: it may be booting as well. */
  readonly bootGraceMs: number
  /** How long the room that is not preferred waits before it asks the witness. */
  readonly arbitrationDelayMs: number
  /** A containment that is not verified within this reboots the node. */
  readonly killMs: number
  /** A node without a permit whose kernel can still write to a shared volume resets itself after this. */
  readonly unmountGraceMs: number
  /** An accepted value that is not learned for this long is finished or replaced by others. */
  readonly lingerMs: number
  /** A proposal that is not answered within this ends. */
  readonly attemptMs: number
  readonly witnessReadMs: number
  /** The witness out of reach for this long: an epoch without its vote. */
  readonly witnessShiftMs: number
  /** A voter that had an ack of the witness within this long vetoes its removal. */
  readonly witnessRecentMs: number
  /** The witness in reach and current for this long: an epoch with its vote. */
  readonly witnessReturnMs: number
  /** A node is heard, in sync and settled for this long before it votes again. */
  readonly settleMs: number
  /** Rate error of two nodes' monotonic clocks against each other's true rate: NTP slews by up to 0.083. */
  readonly clockRateError: number
  /** I/O that may still reach storage after a reset. */
  readonly ioResidueMs: number
  /** An agent whose own tick came this late accuses nobody. */
  readonly lateMs: number
  /** A call to the API server that was not answered within this is given up, by the server as well. */
  readonly apiCallMs: number
  /** A restarted agent (same boot) has this long to get a permit before it pauses what runs. */
  readonly restartGraceMs: number
  /** Whose agent said that it ends is not suspected for this long. */
  readonly restartMs: number
  /** A node that no majority acks for this long, and that is heard, is suspected like a silent one. */
  readonly strandedMs: number
  /** A newer format is used once all have spoken it for this long: until then the version before can be installed again. */
  readonly formatRaiseMs: number
}

export const defaultTimings: Timings = {
  heartbeatMs: 500,
  permitMs: 5_000,
  detectMs: 3_000,
  detectNodeMs: 20_000,
  bootGraceMs: 600_000,
  arbitrationDelayMs: 1_500,
  killMs: 2_000,
  unmountGraceMs: 20_000,
  lingerMs: 3_000,
  attemptMs: 2_000,
  witnessReadMs: 1_000,
  witnessShiftMs: 60_000,
  witnessRecentMs: 30_000,
  witnessReturnMs: 10_000,
  settleMs: 5_000,
  clockRateError: 0.09,
  ioResidueMs: 1_000,
  lateMs: 1_000,
  apiCallMs: 15_000,
  restartGraceMs: 2_000,
  restartMs: 60_000,
  strandedMs: 30_000,
  formatRaiseMs: 86_400_000,
}

/** Those by which one node counts on what another one does. All go by the same: the membership has them (docs/protocol/membership.md, "Times"). */
const agreed = ['permitMs', 'killMs', 'ioResidueMs', 'clockRateError', 'apiCallMs'] as const
export type AgreedTimes = Pick<Timings, (typeof agreed)[number]>

export const agreedOf = ({ permitMs, killMs, ioResidueMs, clockRateError, apiCallMs }: AgreedTimes): AgreedTimes => ({
  permitMs,
  killMs,
  ioResidueMs,
  clockRateError,
  apiCallMs,
})

/** Of each the larger one: whoever may go by either has stopped by then. */
export const largerOf = (one: AgreedTimes, other: AgreedTimes): AgreedTimes => ({
  permitMs: Math.max(one.permitMs, other.permitMs),
  killMs: Math.max(one.killMs, other.killMs),
  ioResidueMs: Math.max(one.ioResidueMs, other.ioResidueMs),
  clockRateError: Math.max(one.clockRateError, other.clockRateError),
  apiCallMs: Math.max(one.apiCallMs, other.apiCallMs),
})

/** Names of those that are not the same in both. */
export const differingTimes = (one: AgreedTimes, other: AgreedTimes): readonly (keyof AgreedTimes)[] =>
  agreed.filter((name) => one[name] !== other[name])

/** What this node goes by: the agreed times, and the others of its own configuration. */
export const timesInForce = (configured: Timings, membership: { readonly times?: AgreedTimes } | undefined): Timings => ({
  ...configured,
  ...membership?.times,
})

/** From the first silence of a room that is lost to its fence, where nothing is in the way. */
export const fenceWithinMs = ({ detectMs, arbitrationDelayMs, attemptMs }: Timings): number => detectMs + arbitrationDelayMs + attemptMs

/**
 * What was ordered on a permit that was extended last before this moment has certainly been done or given up after so long, on another node's clock: the
 * permit, a call that is on its way to the API server, or whose process is stopped right before it is sent, and the server's own time for it.
 */
export const quarantineMs = ({ clockRateError: r, permitMs, apiCallMs }: AgreedTimes): number =>
  ((1 + r) / (1 - r)) * (permitMs + 2 * apiCallMs)

/** On this node's clock: what another one says was so long ago had certainly happened by then. Both clocks may be off, in opposite directions. */
export const certainlyByMs = ({ clockRateError: r }: AgreedTimes, agoMs: number, nowMs: number): number =>
  nowMs - Math.max(0, agoMs) * ((1 - r) / (1 + r))

/**
 * How long after its last ack a node is certainly silent, on another node's clock: the permit, the time to notice and pause, two watchdog
 * periods (one between checking the permit and petting, one until it fires), and I/O still in flight. A third period where the agent is killed
 * at the end of the second: the kernel pets once when the holder of the device dies (Linux, `watchdog_release`). It needs no time to pause.
 */
export function silentAfterMs({ clockRateError: r, permitMs, killMs, ioResidueMs }: AgreedTimes, watchdogMs: number): number {
  return ((1 + r) / (1 - r)) * (permitMs + Math.max(killMs, watchdogMs) + 2 * watchdogMs) + ioResidueMs
}

/** The longest that another node's grace period can last on this node's clock. */
export const graceLastsMs = ({ clockRateError: r }: AgreedTimes, graceMs: number): number => (graceMs * (1 + r)) / (1 - r)
