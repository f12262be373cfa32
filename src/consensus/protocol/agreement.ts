/** How a new epoch changes the shared format and timings (docs/protocol/membership.md, "Formats", "Times"). */
import { contactOf } from './contact.ts'
import { formatOf } from './formats.ts'
import type { NodeId } from './ids.ts'
import { type Member, type Membership, nextEpoch } from './membership.ts'
import type { Setup } from './messages.ts'
import { isFresh, type State } from './state.ts'
import { type AgreedTimes, agreedOf, differingTimes, largerOf, quarantineMs, silentAfterMs } from './timings.ts'

/** The setup rarely changes. It is sent with a process's first heartbeat, and then at this interval. */
const SETUP_EVERY_HEARTBEATS = 8
/** A node that omits its setup this many times runs a version that never sends one. */
const MISSED_SETUPS = 3
/** The format of such a version. */
const FIRST_FORMAT = 1

export const isSetupDue = (sequence: number): boolean => sequence % SETUP_EVERY_HEARTBEATS === 1

export const setupOf = ({ formats, configured }: State): Setup => ({ kind: 'setup', formats, times: agreedOf(configured) })

/** The node's latest setup message, or undefined if there is no recent one. */
function setupFrom(state: State, { node, incarnation }: Member, nowMs: number): Setup | undefined {
  if (node === state.self.node) return setupOf(state)
  const { setup, setupAtMs, incarnation: present } = contactOf(state, node)
  return present === incarnation && nowMs - setupAtMs <= MISSED_SETUPS * SETUP_EVERY_HEARTBEATS * state.timings.heartbeatMs
    ? setup
    : undefined
}

/** The node's version does not support the format in use, so it could neither run workloads nor vote. */
export const isTooOld = (state: State, now: Membership, node: NodeId): boolean =>
  node !== state.self.node && formatOf(now) > (contactOf(state, node).setup?.formats.most ?? Infinity)

const mayRun = ({ members }: Membership): readonly Member[] => members.filter(({ standing }) => standing !== 'fenced')

const speaks = (state: State, member: Member, format: number, nowMs: number): boolean =>
  (setupFrom(state, member, nowMs)?.formats.most ?? FIRST_FORMAT) >= format

const witnessLacksFormat = (state: State, now: Membership, format: number): boolean =>
  now.witness !== null && state.process.witness.newestFormat < format

/** The unfenced nodes, and the witness, that do not support the format yet. */
export function whoLacks(state: State, now: Membership, format: number, nowMs: number): readonly string[] {
  const lacking = mayRun(now).filter((member) => !speaks(state, member, format, nowMs))
  return [...lacking.map(({ node }) => node), ...(witnessLacksFormat(state, now, format) ? ['the witness'] : [])]
}

/** A fast check that `whoLacks` is empty, because it runs at every tick. */
const isSpokenByAll = (state: State, now: Membership, format: number, nowMs: number): boolean =>
  now.members.every((member) => member.standing === 'fenced' || speaks(state, member, format, nowMs)) &&
  !witnessLacksFormat(state, now, format)

/** The configured timings of each unfenced node, or undefined where unknown. */
const configuredTimes = (
  state: State,
  now: Membership,
  nowMs: number,
): readonly { readonly node: NodeId; readonly times: AgreedTimes | undefined }[] =>
  mayRun(now).map((member) => ({ node: member.node, times: setupFrom(state, member, nowMs)?.times }))

const wantAllTheSame = (state: State, now: Membership, nowMs: number): boolean =>
  configuredTimes(state, now, nowMs).every(({ times }) => times && differingTimes(times, state.configured).length === 0)

/** The nodes whose configured timings differ from those in force. Format 1 has no agreed timings, so this node's are the reference. */
export const otherTimes = (
  state: State,
  now: Membership,
  nowMs: number,
): readonly { readonly node: NodeId; readonly name: keyof AgreedTimes; readonly value: number }[] =>
  configuredTimes(state, now, nowMs).flatMap(({ node, times }) =>
    times ? differingTimes(times, state.timings).map((name) => ({ node, name, value: times[name] })) : [],
  )

/** Records since when all nodes support a newer format. */
export function reviewFormat(state: State, nowMs: number): void {
  const { process, formats } = state
  const { membership } = state.durable
  if (!membership || formatOf(membership) >= formats.most || !isSpokenByAll(state, membership, formats.most, nowMs))
    process.newerFormatSinceMs = Infinity
  else if (process.newerFormatSinceMs === Infinity) process.newerFormatSinceMs = nowMs
}

/** Raises the format on request, or after all nodes have supported it for `formatRaiseMs`. Until then, a downgrade is possible. */
export function formatProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  const { process, requests, timings, formats, self } = state
  if (process.newerFormatSinceMs === Infinity) return undefined
  const request = requests.format && isFresh(state, requests.format.requestedAtMs, nowMs) ? requests.format : undefined
  if (!request && nowMs - process.newerFormatSinceMs < timings.formatRaiseMs) return undefined
  // In format 1 each node uses its own timings. They must be equal before they can become the agreed ones.
  if (!now.times && !wantAllTheSame(state, now, nowMs)) return undefined
  const times = now.times ?? agreedOf(state.configured)
  return nextEpoch(now, {
    times,
    proofTimes: now.proofTimes ?? times,
    format: formats.most,
    cause: { kind: 'format', by: request?.by ?? self.node },
  })
}

/**
 * Adopts timings that all configurations agree on. Proofs use a longer time at once. They use a shorter one only when no node can still be
 * using the old value.
 */
export function timesProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  if (!now.times || !now.proofTimes) return undefined
  const isChanged = differingTimes(state.configured, now.times).length > 0 && wantAllTheSame(state, now, nowMs)
  const isShortened = differingTimes(now.times, now.proofTimes).length > 0 && hasSettled(state, now.proofTimes, nowMs)
  if (!isChanged && !isShortened) return undefined
  const times = isChanged ? agreedOf(state.configured) : now.times
  const proofTimes = largerOf(times, isShortened ? now.times : now.proofTimes)
  return nextEpoch(now, { times, proofTimes, cause: { kind: 'times', by: state.self.node } })
}

/**
 * A node that missed this epoch got its last permit before the epoch was installed. After this wait, that permit and its API calls have
 * ended. The next proof accounts for a running watchdog.
 */
const hasSettled = ({ epoch }: State, proofTimes: AgreedTimes, nowMs: number): boolean =>
  nowMs - epoch.installedAtMs > Math.max(silentAfterMs(proofTimes, 0), quarantineMs(proofTimes))

export function formatVeto(state: State, now: Membership, next: Membership, nowMs: number): string | undefined {
  const [before, after] = [formatOf(now), formatOf(next)]
  if (after === before) return undefined
  if (after < before) return `format ${before} is in use, and no earlier one is used again`
  const lacking = whoLacks(state, now, after, nowMs)
  return lacking.length > 0 ? `format ${after} is not spoken by ${lacking.join(', ')}` : undefined
}
