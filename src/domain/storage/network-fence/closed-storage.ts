/**
 * Blocks fenced nodes at their storage with NetworkFences of CSI-Addons. Addresses are read in advance, because their objects are deleted
 * soon after a node fails. Adapter shell.
 */
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { proofTimesOf } from '../../../consensus/protocol/state.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { guardedWrites } from '../../../lib/kubernetes/guarded-client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { mapAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { nameOf, namespaceOf, paths } from '../../../lib/kubernetes/resources.ts'
import { volumeAttributes } from '../../../lib/kubernetes/volumes.ts'
import { Poll } from '../../../lib/time/poll.ts'
import type { Env } from '../../env.ts'
import { CEPH_CSI_CONFIGS, refusalReason } from '../../failover/executor/rbac.ts'
import type { CommittedFence } from '../../failover/fence/fence.ts'
import {
  restoredBlock,
  CSI_ADDONS_NODES,
  driverClientsIn,
  type FenceClasses,
  isUndone,
  judgeNetworkFence,
  latestNamed,
  latestOfOurs,
  NETWORK_FENCE_CLASSES,
  NETWORK_FENCES,
  type NetworkFence,
  networkFenceName,
  networkFenceOf,
  newBeside,
  newNetworkFence,
  ofEarlierFences,
  otherStorage,
  takenOver,
  whyNotYet,
  withBeside,
} from '../../failover/fence/network-fence.ts'
import { addressesOf, type KnownClients, noteClients } from '../../failover/fence/client-addresses.ts'
import type { Plugin, StorageSystem } from '../../plugin.ts'
import { isReader } from '../readers.ts'

const READ_EVERY_MS = 60_000
const READ_VOLUMES_EVERY_MS = 600_000
const RESTORE_EVERY_MS = 5_000
const FIRST_RETRY_MS = 500
const MAX_RETRY_MS = 10_000

export const networkFencePlugin: Plugin = { storage: (env) => new ClosedStorage(env) }

export class ClosedStorage implements StorageSystem {
  readonly drivers: readonly string[]
  readonly #env: Env
  readonly #known: KnownClients = new Map()
  readonly #restoring
  readonly #polls
  #elsewhere: ReadonlyMap<string, string> = new Map()
  #hasRead = false
  #problem: string | undefined

  constructor(env: Env) {
    const { client, configuration, state, nowMs, log } = env
    const { classes } = configuration.networkFence
    const guarded = guardedWrites(client, () => hasPermit(state(), nowMs()))
    const onError = (error: unknown): number => {
      log.debug({ error }, 'cannot check that the network fence covers all volumes')
      return READ_EVERY_MS
    }
    this.#env = env
    this.drivers = Object.keys(classes)
    this.#restoring = new Poll(async (membership: Membership) => restoreBlocks(membership, { ...env, client: guarded }), {
      nowMs,
      everyMs: RESTORE_EVERY_MS,
      onError: (error) => log.debug({ error }, 'cannot check that the storage still blocks the fenced nodes'),
    })
    this.#polls = [
      new Poll(async () => this.#readClients(), { nowMs, everyMs: READ_EVERY_MS, onError }),
      // Volumes seldom change, and there may be thousands.
      new Poll(async () => (this.#elsewhere = await volumesElsewhere(client, classes)), {
        nowMs,
        everyMs: READ_VOLUMES_EVERY_MS,
        onError,
      }),
    ]
  }

  review(isCoordinator: boolean): void {
    const state = this.#env.state()
    const { membership } = state.durable
    if (this.drivers.length === 0) return
    if (isCoordinator && membership && !state.brakes.isDryRun && fencedNodes(membership).length > 0) this.#restoring.runIfDue(membership)
    if (isReader(state, this.#env.nowMs())) for (const poll of this.#polls) poll.runIfDue()
  }

  forFence(committed: CommittedFence, client: KubeClient, onChange: () => void) {
    const { classes } = this.#env.configuration.networkFence
    const readClients = async (): Promise<void> => this.#readClients()
    const blocker = new NodeBlocker({ ...this.#env, client, classes, known: this.#known, readClients, committed, onChange })
    return { isBlocked: (node: NodeId, driver: string) => blocker.isBlocked(node, driver) }
  }

  problems(): readonly string[] | undefined {
    if (this.#problem !== undefined) return [this.#problem]
    if (!this.#hasRead) return this.drivers.length === 0 ? [] : undefined
    const nodes = (this.#env.state().durable.membership?.members ?? []).filter(({ standing }) => standing !== 'fenced')
    return this.drivers.flatMap((driver) => {
      const reason = this.#elsewhere.get(driver)
      if (reason !== undefined) return [reason]
      return nodes.flatMap(({ node }) => {
        const addresses = addressesOf(this.#known, driver, node)
        return addresses.isNamed ? [] : [addresses.reason]
      })
    })
  }

  async #readClients(): Promise<void> {
    const { client, configuration, log } = this.#env
    try {
      noteClients(
        this.#known,
        (await client.list(CSI_ADDONS_NODES, { project: driverClientsIn(configuration.networkFence.classes) })).items,
      )
      this.#hasRead = true
      this.#problem = undefined
    } catch (error) {
      if (!isKubeError(error, 'not-found', 'forbidden')) return
      const text = `cannot read the addresses from which nodes use the storage of ${this.drivers.join(', ')}: ${refusalReason(error)}`
      if (text !== this.#problem) log.warn(text)
      this.#problem = text
    }
  }
}

interface Closing extends Env {
  readonly classes: FenceClasses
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
class NodeBlocker {
  readonly #closing: Closing
  readonly #wanted = new Map<string, Wanted>()
  #isAllClosed = false
  #isUnderWay = false
  #retryMs = FIRST_RETRY_MS

  constructor(closing: Closing) {
    this.#closing = closing
  }

  isBlocked(node: NodeId, driver: string): Answer {
    const key = `${node} ${driver}`
    const one = this.#wanted.get(key) ?? {
      node,
      driver,
      answer: { isProved: false, reason: `${driver} has not yet been asked to block ${node}` },
    }
    this.#wanted.set(key, one)
    if (!this.#isUnderWay && !this.#closing.committed.isDryRun && !this.#closing.signal.aborted) void this.#poll()
    return one.answer
  }

  async #readElsewhere(): Promise<ReadonlyMap<string, string>> {
    if (this.#isAllClosed) return new Map()
    const elsewhere = await volumesElsewhere(this.#closing.client, this.#closing.classes)
    this.#isAllClosed = elsewhere.size === 0
    return elsewhere
  }

  #closed(): readonly Wanted[] {
    return [...this.#wanted.values()].filter(({ answer }) => answer.isProved)
  }

  async #poll(): Promise<void> {
    const { sleep, state, signal, onChange } = this.#closing
    this.#isUnderWay = true
    const before = this.#closed().length
    const asked = [...this.#wanted.values()]
    const answers = await answersTo(asked, this.#closing, () => this.#readElsewhere())
    const isNew = asked.some(({ answer }, index) => !answer.isProved && answers[index]?.isProved === true)
    // A write that was under way when the storage closed may still arrive.
    if (isNew) await sleep(proofTimesOf(state()).ioResidueMs, signal)
    for (const [index, one] of asked.entries()) one.answer = answers[index] ?? one.answer
    const isChanged = this.#closed().length !== before
    if (isChanged) onChange()
    this.#retryMs = isChanged ? FIRST_RETRY_MS : Math.min(MAX_RETRY_MS, 2 * this.#retryMs)
    // NetworkFences are polled, not watched.
    await sleep(this.#closed().length === this.#wanted.size ? MAX_RETRY_MS : this.#retryMs, signal)
    this.#isUnderWay = false
    if (this.#closed().length < this.#wanted.size) onChange()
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

/** Its un-fence has not begun. */
function isOfNow({ ofNode, wanted, isTerminating }: NetworkFence, membership: Membership): boolean {
  const member = ofNode && memberOf(membership, nodeId(ofNode.node))
  const isFenced = member?.standing === 'fenced' && member.lastFence === ofNode?.epoch && ofNode.clusterId === membership.clusterId
  return isFenced && wanted === 'Fenced' && !isTerminating
}

export async function restoreBlocks(membership: Membership, { client, log, signal }: Env): Promise<void> {
  const { items: all } = await client.list(NETWORK_FENCES, { project: networkFenceOf, signal })
  for (const fence of latestOfOurs(all).filter((one) => isOfNow(one, membership))) {
    const uids = newBeside(fence, all)
    if (uids.length > 0) await client.patchMerge(`${NETWORK_FENCES}/${fence.name}`, withBeside(fence, uids), { signal })
    // An object that is still unblocking the address would undo the new block.
    if (!isUndone({ beside: [...fence.beside, ...uids] }, all) || whyNotYet(fence.cidrs, all) !== undefined) continue
    const node = fence.ofNode?.node
    log.warn({ node, networkFence: fence.name }, `the fenced node ${node} may have been unblocked at the storage: blocking it again`)
    await client.create(NETWORK_FENCES, restoredBlock(fence), { signal })
  }
}

// Volumes that a network fence does not close, because they are on another storage system than their NetworkFenceClass.

/** @returns by driver, why closing it proves nothing. Rejects with `KubeError`. */
async function volumesElsewhere(client: KubeClient, classes: FenceClasses): Promise<ReadonlyMap<string, string>> {
  const { items } = await client.list(NETWORK_FENCE_CLASSES, {
    project: (object) => [nameOf(object), mapAt(object, 'spec', 'parameters')] as const,
  })
  const parameters = new Map(items)
  const reasons = new Map<string, string>()
  for (const [driver, name] of Object.entries(classes))
    if (!parameters.has(name)) reasons.set(driver, `there is no NetworkFenceClass ${name}`)
  await client.list(paths.persistentVolumes, {
    project: (object) => {
      const driver = textAt(object, 'spec', 'csi', 'driver')
      const ofClass = Object.hasOwn(classes, driver) ? parameters.get(classes[driver] ?? '') : undefined
      const other = ofClass && otherStorage(ofClass, volumeAttributes(object))
      if (other !== undefined)
        reasons.set(driver, `NetworkFenceClass ${classes[driver]} does not cover all volumes of ${driver}: ${nameOf(object)} has ${other}`)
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
        project: (map) => (Object.values(mapAt(map, 'data')).some((text) => SETS_NAMESPACE.test(text)) ? namespaceOf(map) : undefined),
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
