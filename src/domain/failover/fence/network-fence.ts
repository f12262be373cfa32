/**
 * A NetworkFence of CSI-Addons blocks a node at one driver's storage. It proves nothing about the node's other volumes
 * (docs/protocol/proofs.md, "The network proof"). Its status does not say when, or for which state, it succeeded. Pure.
 */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import { at, listAt, mapAt, textAt, texts } from '../../../lib/kubernetes/reading.ts'
import { named } from '../../../lib/kubernetes/resources.ts'
import { BESIDE_ANNOTATION, CLUSTER_ANNOTATION, FENCED_EPOCH_ANNOTATION, FENCED_NODE_ANNOTATION, fenceId } from './names.ts'
import type { FencedIn } from './taints.ts'
import { type DriverClients, haveCommon } from './client-addresses.ts'

const VERSION = 'csiaddons.openshift.io/v1alpha1'
export const NETWORK_FENCES = `/apis/${VERSION}/networkfences`
export const NETWORK_FENCE_CLASSES = `/apis/${VERSION}/networkfenceclasses`
export const CSI_ADDONS_NODES = `/apis/${VERSION}/csiaddonsnodes`

/** The NetworkFenceClass of each driver whose storage is closed to fenced nodes. */
export type FenceClasses = Readonly<Record<string, string>>

/** Whether any storage is closed to fenced nodes, and so has to be opened again. */
export const isAnyClosed = (classes: FenceClasses): boolean => Object.keys(classes).length > 0

export type NetworkFence = Readonly<ReturnType<typeof networkFenceOf>>

export function networkFenceOf(object: unknown) {
  const annotations = mapAt(object, 'metadata', 'annotations')
  const { [FENCED_NODE_ANNOTATION]: node, [FENCED_EPOCH_ANNOTATION]: epoch, [CLUSTER_ANNOTATION]: clusterId } = annotations
  return {
    ...named(object),
    isTerminating: at(object, 'metadata', 'deletionTimestamp') !== undefined,
    cidrs: texts(listAt(object, 'spec', 'cidrs')),
    wanted: textAt(object, 'spec', 'fenceState') || 'Fenced',
    result: textAt(object, 'status', 'result'),
    message: textAt(object, 'status', 'message'),
    fenceClass: textAt(object, 'spec', 'networkFenceClassName'),
    /** Undefined if roomfence did not create it. */
    ofNode: node === undefined ? undefined : { node, epoch: Number(epoch), clusterId: clusterId as FencedIn['clusterId'] },
    /** The uids of foreign NetworkFences for the same addresses. */
    beside: (annotations[BESIDE_ANNOTATION] ?? '').split(',').filter((uid) => uid !== ''),
  }
}

/** The old result stays for a while after a change of state, so the message must match too. One message is a substring of the other. */
const hasDone = ({ wanted, result, message }: NetworkFence, state: 'Fenced' | 'Unfenced'): boolean =>
  wanted === state && result === 'Succeeded' && message === `${state === 'Fenced' ? 'fencing' : 'unfencing'} operation successful`

export const isUnblocked = (fence: NetworkFence): boolean => hasDone(fence, 'Unfenced')

/** Why the node is not blocked, or may be unblocked by someone else. Undefined if the block is reliable. */
function weakness(fence: NetworkFence, all: readonly NetworkFence[]): string | undefined {
  const { name, result, message, isTerminating, cidrs, wanted } = fence
  if (isTerminating || wanted !== 'Fenced') return `NetworkFence ${name} is being lifted by someone else`
  if (isUndone(fence, all)) return `another NetworkFence was lifted, which may have unblocked the addresses of ${name}`
  if (hasDone(fence, 'Fenced')) return whyNotYet(cidrs, all)
  return `NetworkFence ${name}: ${result === '' ? 'its driver has not answered yet' : `${result}: ${message}`}`
}

/** An `Unfenced` object for the same address would eventually undo a new block. */
export function whyNotYet(cidrs: readonly string[], all: readonly NetworkFence[]): string | undefined {
  const opening = all.find(({ wanted, cidrs: theirs }) => wanted !== 'Fenced' && haveCommon(theirs, cidrs))
  return opening && `NetworkFence ${opening.name} unblocks the same address: delete it when it has finished`
}

/**
 * Foreign NetworkFences for the same addresses that are not recorded yet. Rook before 1.16 unblocks and deletes its own within a second, so
 * its disappearance is the only trace.
 */
export const newBeside = ({ cidrs, beside }: Pick<NetworkFence, 'cidrs' | 'beside'>, all: readonly NetworkFence[]): readonly string[] =>
  all.filter(({ ofNode, uid, cidrs: theirs }) => !ofNode && !beside.includes(uid) && haveCommon(theirs, cidrs)).map(({ uid }) => uid)

/** Whether a foreign NetworkFence was lifted. The storage does not count blocks, so that lifts ours too. */
export const isUndone = ({ beside }: Pick<NetworkFence, 'beside'>, all: readonly NetworkFence[]): boolean =>
  beside.some((uid) => !all.some((other) => other.uid === uid && other.wanted === 'Fenced'))

export function judgeNetworkFence(fence: NetworkFence, all: readonly NetworkFence[]): YesOrNo<'isProved'> {
  const reason = weakness(fence, all)
  return reason === undefined ? { isProved: true } : { isProved: false, reason }
}

/** A late un-fence could use these objects to unblock a node that is fenced again. */
export const ofEarlierFences = (all: readonly NetworkFence[], node: string, { epoch, clusterId }: FencedIn): readonly NetworkFence[] =>
  all.filter(
    ({ ofNode, wanted }) => wanted === 'Fenced' && ofNode?.node === node && (ofNode.clusterId !== clusterId || !(ofNode.epoch >= epoch)),
  )

/** Reassigns the object, so that only the un-fence of this or a later fence lifts it. The patch fails on a concurrent change. */
export const takenOver = ({ resourceVersion }: NetworkFence, { epoch, clusterId }: FencedIn): object => ({
  metadata: { resourceVersion, annotations: { [FENCED_EPOCH_ANNOTATION]: String(epoch), [CLUSTER_ANNOTATION]: clusterId } },
})

/** A driver may serve several storage clusters, but a class covers one. Parameters that both the volume and the class have must match. */
export function otherStorage(
  parameters: Readonly<Record<string, string>>,
  attributes: Readonly<Record<string, string>>,
): string | undefined {
  const key = Object.keys(parameters).find((name) => Object.hasOwn(attributes, name) && attributes[name] !== parameters[name])
  return key && `${key} ${attributes[key]}, and not ${parameters[key]}`
}

/** The first name for each fence of a node. Names are never reused. */
export const networkFenceName = ({ epoch, clusterId }: FencedIn, node: NodeId, driver: string): string =>
  `${fenceId(epoch)}-${clusterId.slice(0, 8).toLowerCase()}.${node}.${driver}`

const REPEAT_SUFFIX = /\.again-(\d+)$/
const roundOf = ({ name }: NetworkFence): number => Number(REPEAT_SUFFIX.exec(name)?.[1] ?? 1)
const firstName = ({ name }: NetworkFence): string => name.replace(REPEAT_SUFFIX, '')

/** The newest object with this base name. Each later one restores a block that someone else lifted. */
export const latestNamed = (all: readonly NetworkFence[], name: string): NetworkFence | undefined =>
  all.filter((fence) => firstName(fence) === name).toSorted((a, b) => roundOf(b) - roundOf(a))[0]

/** The newest object for each base name that roomfence created. */
export const latestOfOurs = (all: readonly NetworkFence[]): readonly NetworkFence[] =>
  [...new Set(all.filter(({ ofNode }) => ofNode).map(firstName))].flatMap((name) => latestNamed(all, name) ?? [])

/** A new object for the same class and addresses. */
export const restoredBlock = (fence: NetworkFence): object => {
  const { fenceClass, cidrs, ofNode } = fence
  return networkFence({ name: `${firstName(fence)}.again-${roundOf(fence) + 1}`, fenceClass, cidrs, ofNode, beside: [] })
}

/** The patch fails on a concurrent change. */
export const withBeside = ({ resourceVersion, beside }: NetworkFence, uids: readonly string[]): object => ({
  metadata: { resourceVersion, annotations: { [BESIDE_ANNOTATION]: [...beside, ...uids].join() } },
})

interface Closing {
  readonly fence: FencedIn
  readonly node: NodeId
  readonly driver: string
  readonly fenceClass: string
  readonly cidrs: readonly string[]
  readonly beside?: readonly string[]
}

export const MADE_BY_US = 'app.kubernetes.io/managed-by=roomfence'

type Made = Pick<NetworkFence, 'name' | 'fenceClass' | 'cidrs' | 'ofNode'> & { readonly beside: readonly string[] }

const networkFence = ({ name, fenceClass, cidrs, ofNode, beside }: Made): object => ({
  apiVersion: VERSION,
  kind: 'NetworkFence',
  metadata: {
    name,
    labels: { 'app.kubernetes.io/managed-by': 'roomfence' },
    annotations: ofNode && {
      [FENCED_NODE_ANNOTATION]: ofNode.node,
      [FENCED_EPOCH_ANNOTATION]: String(ofNode.epoch),
      [CLUSTER_ANNOTATION]: ofNode.clusterId,
      [BESIDE_ANNOTATION]: beside.join(),
    },
  },
  spec: { fenceState: 'Fenced', networkFenceClassName: fenceClass, cidrs: [...cidrs] },
})

export const newNetworkFence = ({ fence, node, driver, fenceClass, cidrs, beside = [] }: Closing): object => {
  const { epoch, clusterId } = fence
  return networkFence({ name: networkFenceName(fence, node, driver), fenceClass, cidrs, beside, ofNode: { node, epoch, clusterId } })
}

/** A driver's controller also reports an address, but the node does not write from it. */
const CONTROLLERS: ReadonlySet<string> = new Set(['Deployment', 'ReplicaSet', 'StatefulSet'])

/** @returns a parser of CSIAddonsNode objects, which gives undefined for irrelevant ones. */
export const driverClientsIn =
  (classes: FenceClasses) =>
  (object: unknown): DriverClients | undefined => {
    const driver = textAt(object, 'spec', 'driver', 'name')
    const isOfController = listAt(object, 'metadata', 'ownerReferences').some((owner) => CONTROLLERS.has(textAt(owner, 'kind')))
    if (!Object.hasOwn(classes, driver) || isOfController) return undefined
    const ofClass = listAt(object, 'status', 'networkFenceClientStatus').filter(
      (status) => textAt(status, 'networkFenceClassName') === classes[driver],
    )
    // The CRD capitalizes this field, and its documentation does not.
    const clients = ofClass.flatMap((status) => [...listAt(status, 'ClientDetails'), ...listAt(status, 'clientDetails')])
    return { driver, node: textAt(object, 'spec', 'driver', 'nodeID'), cidrs: clients.flatMap((client) => texts(listAt(client, 'cidrs'))) }
  }
