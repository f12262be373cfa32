/** The protocol's times and their bounds (docs/protocol/membership.md, "Times"). All milliseconds of a node's own monotonic clock. */

export interface Timings {
  /** The interval between heartbeats to each member. */
  readonly heartbeatMs: number
  /** An ack lets the node run until this long after the heartbeat it echoes was sent. */
  readonly permitMs: number
  /** Silence of a whole room for this long makes it suspect; evidence of life younger than this vetoes. */
  readonly detectMs: number
  /** Silence of a single node, whose agent may just be restarting. */
  readonly detectNodeMs: number
  /** The same for a node whose DRBD connections ended together with its heartbeats. If absent, `detectNodeMs` applies. */
  readonly detectHostMs?: number
  /** After this node boots, peers that it has not heard yet are not suspected for this long. They may be booting too. */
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
  /** The witness loses its vote after it has been unreachable for this long. */
  readonly witnessShiftMs: number
  /** A voter that had an ack of the witness within this long vetoes its removal. */
  readonly witnessRecentMs: number
  /** The witness regains its vote after it has been reachable and current for this long. */
  readonly witnessReturnMs: number
  /** A node is heard, in sync and settled for this long before it votes again. */
  readonly settleMs: number
  /** Rate error of two nodes' monotonic clocks against each other's true rate: NTP slews by up to 0.083. */
  readonly clockRateError: number
  /** I/O that may still reach storage after a reset. */
  readonly ioResidueMs: number
  /** An agent whose tick was this late suspects no other node. */
  readonly lateMs: number
  /** The timeout of a call to the API server, on both the client and the server. */
  readonly apiCallMs: number
  /** A restarted agent (same boot) has this long to get a permit before it pauses what runs. */
  readonly restartGraceMs: number
  /** A node whose agent announced its exit is not suspected for this long. */
  readonly restartMs: number
  /** A node that no majority acks for this long, and that is heard, is suspected like a silent one. */
  readonly strandedMs: number
  /** A newer format is used after all nodes have supported it for this long. Until then, a downgrade is possible. */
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

/** The timings on which nodes rely in each other. The membership holds them (docs/protocol/membership.md, "Times"). */
const agreed = ['permitMs', 'killMs', 'ioResidueMs', 'clockRateError', 'apiCallMs'] as const
export type AgreedTimes = Pick<Timings, (typeof agreed)[number]>

export const agreedOf = ({ permitMs, killMs, ioResidueMs, clockRateError, apiCallMs }: AgreedTimes): AgreedTimes => ({
  permitMs,
  killMs,
  ioResidueMs,
  clockRateError,
  apiCallMs,
})

/** The larger value of each timing, which is safe for nodes that use either set. */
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

/** The agreed timings, completed by this node's configuration. */
export const timesInForce = (configured: Timings, membership: { readonly times?: AgreedTimes } | undefined): Timings => ({
  ...configured,
  ...membership?.times,
})

/** How long a dead host is silent before it is suspected. A host that is only cut off has paused its VMs by then. */
export const hostSilenceMs = ({ detectHostMs = Infinity, detectNodeMs, permitMs }: Timings): number =>
  Math.min(detectNodeMs, Math.max(detectHostMs, permitMs))

/** The time from a room's first silence to its fence, if nothing interferes. */
export const maxFenceMs = ({ detectMs, arbitrationDelayMs, attemptMs }: Timings): number => detectMs + arbitrationDelayMs + attemptMs

/**
 * The time after a permit's last renewal by which its API calls have ended, on another node's clock. It covers the permit, a call that is
 * in transit or stalled before sending, and the server's processing.
 */
export const quarantineMs = ({ clockRateError: r, permitMs, apiCallMs }: AgreedTimes): number =>
  ((1 + r) / (1 - r)) * (permitMs + 2 * apiCallMs)

/** Converts an age from another node into an upper bound on this node's clock. The two clocks may drift in opposite directions. */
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
