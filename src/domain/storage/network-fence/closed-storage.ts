/**
 * Blocks fenced nodes at their storage with NetworkFences of CSI-Addons. Addresses are read in advance, because their objects are deleted
 * soon after a node fails. Adapter shell.
 */
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { proofTimesOf, type State } from '../../../consensus/protocol/state.ts'
import { guardedWrites, type KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { mapAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { createPoll } from '../../../lib/time/poll.ts'
import { CEPH_CSI_CONFIGS, refusalReason } from '../../failover/executor/rbac.ts'
import type { CommittedFence } from '../../failover/fence/fence.ts'
import {
  addressesOf,
  closingAgain,
  CSI_ADDONS_NODES,
  driverClientsIn,
  type FenceClasses,
  isUndone,
  judgeNetworkFence,
  type KnownClients,
  latestNamed,
  latestOfOurs,
  NETWORK_FENCE_CLASSES,
  NETWORK_FENCES,
  type NetworkFence,
  networkFenceName,
  networkFenceOf,
  newBeside,
  newNetworkFence,
  noteClients,
  ofEarlierFences,
  otherStorage,
  takenOver,
  whyNotYet,
  withBeside,
} from '../../failover/fence/network-fence.ts'
import type { Plugin } from '../../plugin.ts'
import { isReader } from '../readers.ts'

export interface ClosedStorageOptions {
  readonly classes: FenceClasses
  readonly client: KubeClient
  readonly clock: Clock
  readonly state: () => State
  readonly log: Log
  readonly signal: AbortSignal
}

/** Whether the driver's storage blocks the node. The first call starts the blocking. */
export type IsClosed = (node: NodeId, driver: string) => YesOrNo<'isProved'>

export interface ClosedStorage {
  /** @param isMine whether this agent is the coordinator */
  readonly review: (isMine: boolean) => void
  /** @param client writes only while this agent has a permit */
  readonly forFence: (committed: CommittedFence, client: KubeClient, onChange: () => void) => IsClosed
  /** Why some nodes could not be blocked. Undefined if this agent does not read the addresses. */
  readonly unnamed: () => readonly string[] | undefined
}

const READ_EVERY_MS = 60_000
const READ_VOLUMES_EVERY_MS = 600_000
const FIRST_RETRY_MS = 500
const MAX_RETRY_MS = 10_000

export const networkFencePlugin: Plugin = {
  storage: (context) => {
    const { classes } = context.configuration.networkFence
    const { review, unnamed, forFence } = createClosedStorage({ ...context, classes })
    return {
      drivers: Object.keys(classes),
      review,
      problems: unnamed,
      forFence: (...about) => ({ isBlocked: forFence(...about) }),
    }
  },
}

export function createClosedStorage(options: ClosedStorageOptions): ClosedStorage {
  const { classes, client, clock, state, log } = options
  const drivers = Object.keys(classes)
  const known: KnownClients = new Map()
  const keepClosed = createKeptClosed({ ...options, client: guardedWrites(client, () => hasPermit(state(), clock.nowMs())) })
  let elsewhere: ReadonlyMap<string, string> = new Map()
  let hasRead = false
  let problem: string | undefined
  const noteProblem = (text: string | undefined): void => {
    if (text !== undefined && text !== problem) log.warn(text)
    problem = text
  }
  const readClients = async (): Promise<void> => {
    try {
      noteClients(known, (await client.list(CSI_ADDONS_NODES, { project: driverClientsIn(classes) })).items)
      hasRead = true
      noteProblem(undefined)
    } catch (error) {
      const isLasting = isKubeError(error, 'not-found', 'forbidden')
      if (isLasting)
        noteProblem(`cannot read the addresses from which nodes use the storage of ${drivers.join(', ')}: ${refusalReason(error)}`)
    }
  }
  const nowMs = (): number => clock.nowMs()
  const onError = (error: unknown): number => {
    log.debug({ error }, 'cannot check that the network fence covers all volumes')
    return READ_EVERY_MS
  }
  const polls = [
    createPoll(readClients, { nowMs, everyMs: READ_EVERY_MS, onError }),
    // Volumes seldom change, and there may be thousands.
    createPoll(async () => (elsewhere = await volumesElsewhere(client, classes)), { nowMs, everyMs: READ_VOLUMES_EVERY_MS, onError }),
  ]
  return {
    review: (isMine) => {
      const { membership } = state().durable
      if (drivers.length === 0) return
      if (isMine && membership && !state().brakes.isDryRun) keepClosed(membership)
      if (isReader(state(), nowMs())) for (const poll of polls) poll.runIfDue()
    },
    forFence: (committed, guarded, onChange) => createClosing({ ...options, client: guarded, known, readClients, committed, onChange }),
    unnamed: () => {
      if (problem !== undefined) return [problem]
      if (!hasRead) return drivers.length === 0 ? [] : undefined
      const nodes = (state().durable.membership?.members ?? []).filter(({ standing }) => standing !== 'fenced')
      return drivers.flatMap((driver) => {
        const reason = elsewhere.get(driver)
        if (reason !== undefined) return [reason]
        return nodes.flatMap(({ node }) => {
          const addresses = addressesOf(known, driver, node)
          return addresses.isNamed ? [] : [addresses.reason]
        })
      })
    },
  }
}

interface Closing extends ClosedStorageOptions {
  readonly known: KnownClients
  readonly readClients: () => Promise<void>
  readonly committed: CommittedFence
  readonly onChange: () => void
}

type Answer = YesOrNo<'isProved'>

interface Wanted {
  readonly node: NodeId
  readonly driver: string
  answer: Answer
}

/** Serves all questions with one list, and creates the missing objects. */
function createClosing(closing: Closing): IsClosed {
  const { clock, committed, onChange, signal, state } = closing
  const wanted = new Map<string, Wanted>()
  let isAllClosed = false
  const readElsewhere = async (): Promise<ReadonlyMap<string, string>> => {
    if (isAllClosed) return new Map()
    const elsewhere = await volumesElsewhere(closing.client, closing.classes)
    isAllClosed = elsewhere.size === 0
    return elsewhere
  }
  const closed = (): readonly Wanted[] => [...wanted.values()].filter(({ answer }) => answer.isProved)
  let isUnderWay = false
  let againMs = FIRST_RETRY_MS
  const look = async (): Promise<void> => {
    isUnderWay = true
    const before = closed().length
    const asked = [...wanted.values()]
    const answers = await answersTo(asked, closing, readElsewhere)
    const isNew = asked.some(({ answer }, index) => !answer.isProved && answers[index]?.isProved === true)
    // A write that was under way when the storage closed may still arrive.
    if (isNew) await clock.sleep(proofTimesOf(state()).ioResidueMs, signal)
    for (const [index, one] of asked.entries()) one.answer = answers[index] ?? one.answer
    const isChanged = closed().length !== before
    if (isChanged) onChange()
    againMs = isChanged ? FIRST_RETRY_MS : Math.min(MAX_RETRY_MS, 2 * againMs)
    // NetworkFences are polled, not watched.
    await clock.sleep(closed().length === wanted.size ? MAX_RETRY_MS : againMs, signal)
    isUnderWay = false
    if (closed().length < wanted.size) onChange()
  }
  return (node, driver) => {
    const key = `${node} ${driver}`
    const one = wanted.get(key) ?? {
      node,
      driver,
      answer: { isProved: false, reason: `${driver} has not yet been asked to block ${node}` },
    }
    wanted.set(key, one)
    if (!isUnderWay && !committed.isDryRun && !signal.aborted) void look()
    return one.answer
  }
}

async function answersTo(
  wanted: readonly Wanted[],
  closing: Closing,
  readElsewhere: () => Promise<ReadonlyMap<string, string>>,
): Promise<readonly Answer[]> {
  const { client, committed, readClients } = closing
  // A confirmed block still counts while it cannot be read.
  const unanswered = ({ answer }: Wanted, error: unknown): Answer => (answer.isProved ? answer : { isProved: false, reason: textOf(error) })
  try {
    const elsewhere = await readElsewhere()
    const { items } = await client.list(NETWORK_FENCES, { project: networkFenceOf })
    const ownOf = ({ node, driver }: Wanted): NetworkFence | undefined => latestNamed(items, networkFenceName(committed, node, driver))
    // Prefer the current addresses to the cached ones, if they still exist.
    if (!wanted.every(ownOf)) await readClients()
    const answers: Answer[] = []
    for (const one of wanted) {
      const reason = elsewhere.get(one.driver) ?? whyNotFenced(one, closing)
      answers.push(
        reason === undefined
          ? await answerTo(one, ownOf(one), items, closing).catch((error: unknown) => unanswered(one, error))
          : { isProved: false, reason },
      )
    }
    return answers
  } catch (error) {
    return wanted.map((one) => unanswered(one, error))
  }
}

async function answerTo(one: Wanted, own: NetworkFence | undefined, all: readonly NetworkFence[], closing: Closing): Promise<Answer> {
  const { client, committed, known } = closing
  for (const earlier of ofEarlierFences(all, one.node, committed))
    await client.patchMerge(`${NETWORK_FENCES}/${earlier.name}`, takenOver(earlier, committed))
  if (own) return judgeNetworkFence(own, all)
  const addresses = addressesOf(known, one.driver, one.node)
  return addresses.isNamed ? close(one, addresses.cidrs, all, closing) : { isProved: false, reason: addresses.reason }
}

const textOf = (error: unknown): string => (isKubeError(error) ? refusalReason(error) : String(error))

/** Blocking it now would cut off a node that is back in service. */
function whyNotFenced({ node }: Wanted, { committed, state }: Closing): string | undefined {
  const { membership } = state().durable
  const member = membership && memberOf(membership, node)
  return member?.standing === 'fenced' && member.lastFence === committed.epoch ? undefined : `${node} is no longer in this fence`
}

async function close(
  { node, driver }: Wanted,
  cidrs: readonly string[],
  all: readonly NetworkFence[],
  { client, committed, classes }: Closing,
): Promise<Answer> {
  const reason = whyNotYet(cidrs, all)
  if (reason !== undefined) return { isProved: false, reason }
  const beside = newBeside({ cidrs, beside: [] }, all)
  await client.create(NETWORK_FENCES, newNetworkFence({ fence: committed, node, driver, fenceClass: classes[driver] ?? '', cidrs, beside }))
  return { isProved: false, reason: `${driver} was asked to block ${node}` }
}

// Restores a block that a foreign NetworkFence has lifted, as Rook up to 1.15 does. This continues until the un-fence.

export interface KeptClosedOptions {
  /** Writes only while this agent has a permit. */
  readonly client: KubeClient
  readonly clock: Clock
  readonly log: Log
  readonly signal: AbortSignal
}

const EVERY_MS = 5_000

/** @returns a function that the coordinator calls several times a second. */
export function createKeptClosed(options: KeptClosedOptions): (membership: Membership) => void {
  const { clock, log } = options
  const poll = createPoll(restoreBlocks, {
    nowMs: () => clock.nowMs(),
    everyMs: EVERY_MS,
    onError: (error) => log.debug({ error }, 'cannot check that the storage still blocks the fenced nodes'),
  })
  return (membership) => {
    if (fencedNodes(membership).length > 0) poll.runIfDue(membership, options)
  }
}

/** Its un-fence has not begun. */
function isOfNow({ ofNode, wanted, isTerminating }: NetworkFence, membership: Membership): boolean {
  const member = ofNode && memberOf(membership, nodeId(ofNode.node))
  const isFenced = member?.standing === 'fenced' && member.lastFence === ofNode?.epoch && ofNode.clusterId === membership.clusterId
  return isFenced && wanted === 'Fenced' && !isTerminating
}

async function restoreBlocks(membership: Membership, { client, log, signal }: KeptClosedOptions): Promise<void> {
  const { items: all } = await client.list(NETWORK_FENCES, { project: networkFenceOf, signal })
  for (const fence of latestOfOurs(all).filter((one) => isOfNow(one, membership))) {
    const uids = newBeside(fence, all)
    if (uids.length > 0) await client.patchMerge(`${NETWORK_FENCES}/${fence.name}`, withBeside(fence, uids), { signal })
    // An object that is still unblocking the address would undo the new block.
    if (!isUndone({ beside: [...fence.beside, ...uids] }, all) || whyNotYet(fence.cidrs, all) !== undefined) continue
    const node = fence.ofNode?.node
    log.warn({ node, networkFence: fence.name }, `the fenced node ${node} may have been unblocked at the storage: blocking it again`)
    await client.create(NETWORK_FENCES, closingAgain(fence), { signal })
  }
}

// Volumes that a network fence does not close, because they are on another storage system than their NetworkFenceClass.

/** @returns by driver, why closing it proves nothing. Rejects with `KubeError`. */
async function volumesElsewhere(client: KubeClient, classes: FenceClasses): Promise<ReadonlyMap<string, string>> {
  const { items } = await client.list(NETWORK_FENCE_CLASSES, {
    project: (object): readonly [string, Readonly<Record<string, string>>] => [
      textAt(object, 'metadata', 'name'),
      mapAt(object, 'spec', 'parameters'),
    ],
  })
  const parameters = new Map(items)
  const reasons = new Map<string, string>()
  for (const [driver, name] of Object.entries(classes))
    if (!parameters.has(name)) reasons.set(driver, `there is no NetworkFenceClass ${name}`)
  await client.list(paths.persistentVolumes, {
    project: (object) => {
      const driver = textAt(object, 'spec', 'csi', 'driver')
      const ofClass = Object.hasOwn(classes, driver) ? parameters.get(classes[driver] ?? '') : undefined
      const other = ofClass && otherStorage(ofClass, mapAt(object, 'spec', 'csi', 'volumeAttributes'))
      if (other !== undefined)
        reasons.set(
          driver,
          `NetworkFenceClass ${classes[driver]} does not cover all volumes of ${driver}: ${textAt(object, 'metadata', 'name')} has ${other}`,
        )
      return undefined
    },
  })
  const ceph = Object.keys(classes).filter(isCephDriver)
  const problem = ceph.length > 0 ? await cephNamespaceProblem(client) : undefined
  if (problem !== undefined) for (const driver of ceph) reasons.set(driver, problem)
  return reasons
}

// ceph-csi with `netNamespaceFilePath` writes from another address than the one that it reports for fencing.

const isCephDriver = (driver: string): boolean => driver.endsWith('csi.ceph.com')

/** Rook writes the key with an empty value when it is unused. */
const SETS_NAMESPACE = /"netNamespaceFilePath"\s*:\s*"[^"]/i

/** @returns why a network fence proves nothing for ceph-csi, if that is so. Rejects with `KubeError`. */
async function cephNamespaceProblem(client: KubeClient): Promise<string | undefined> {
  try {
    for (const name of CEPH_CSI_CONFIGS) {
      const { items } = await client.list('/api/v1/configmaps', {
        fieldSelector: `metadata.name=${name}`,
        project: (map) =>
          Object.values(mapAt(map, 'data')).some((text) => SETS_NAMESPACE.test(text)) ? textAt(map, 'metadata', 'namespace') : undefined,
      })
      if (items.length > 0)
        return `ConfigMap ${items[0]}/${name} sets netNamespaceFilePath, so nodes may write from addresses that are not blocked`
    }
    return undefined
  } catch (error) {
    if (isKubeError(error, 'forbidden')) return `cannot read the configuration of ceph-csi: ${refusalReason(error)}`
    throw error
  }
}
