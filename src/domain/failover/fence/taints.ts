/** Our taints in a Node's taint list, which is atomic and shared with other writers. Pure. */
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { NodeView, Taint } from '../../../lib/kubernetes/node.ts'
import type { Toleration } from '../../../lib/kubernetes/pod.ts'
import {
  FENCED_TAINT_KEY,
  OUT_OF_SERVICE_TAINT_KEY,
  OUT_OF_SERVICE_TAINT_VALUE,
  UNFENCE_ANNOTATION,
  UNFENCED_CLUSTER_ANNOTATION,
  UNFENCED_EPOCH_ANNOTATION,
} from './names.ts'

/** An epoch of this cluster. */
export type FencedIn = { readonly epoch: number } & Pick<Membership, 'clusterId'>

export const fencedTaint = (epoch: number): Taint => ({ key: FENCED_TAINT_KEY, value: String(epoch), effect: 'NoSchedule' })
/** NoSchedule: podgc and attach-detach look at the key alone, while NoExecute makes taint eviction delete replacements by name. */
export const outOfServiceTaint: Taint = { key: OUT_OF_SERVICE_TAINT_KEY, value: OUT_OF_SERVICE_TAINT_VALUE, effect: 'NoSchedule' }

export const isOurs = (taint: Taint): boolean =>
  taint.key === FENCED_TAINT_KEY || (taint.key === OUT_OF_SERVICE_TAINT_KEY && taint.value === OUT_OF_SERVICE_TAINT_VALUE)

export const hasTaint = (taints: readonly Taint[], wanted: Taint): boolean =>
  taints.some((taint) => taint.key === wanted.key && taint.value === wanted.value && taint.effect === wanted.effect)

/** Kubernetes checks only the key, so it does not matter who set the taint. */
export const isOutOfService = (taints: readonly Taint[]): boolean => taints.some((taint) => taint.key === OUT_OF_SERVICE_TAINT_KEY)

/** The epoch in our taint. Undefined if the taint is missing or not numeric. */
export function fencedEpoch(taints: readonly Taint[]): number | undefined {
  const value = Number(taints.find((taint) => taint.key === FENCED_TAINT_KEY)?.value ?? Number.NaN)
  return Number.isInteger(value) ? value : undefined
}

/** Whether the node was un-fenced since the fence of `epoch`: an agent that did not hear of it yet must leave the node alone. */
export function isUnfencedSince(annotations: { readonly [name: string]: string }, { epoch, clusterId }: FencedIn): boolean {
  // One without a cluster was written by version 0.1.0.
  if ((annotations[UNFENCED_CLUSTER_ANNOTATION] ?? clusterId) !== clusterId) return false
  const unfencedIn = Number(annotations[UNFENCED_EPOCH_ANNOTATION] ?? Number.NaN)
  return Number.isInteger(unfencedIn) && unfencedIn > epoch
}

export const unfencedSinceReason = (node: string, annotations: { readonly [name: string]: string }): string =>
  `it was un-fenced in epoch ${annotations[UNFENCED_EPOCH_ANNOTATION] ?? ''}, later than this fence, and is left alone; if that is left over from an earlier installation: kubectl annotate node ${node} ${UNFENCED_EPOCH_ANNOTATION}-`

/**
 * Whether an executed fence lost its taints without an un-fence, because the API server was rolled back or someone removed them. The taint
 * of a later fence also counts.
 */
export function isFenceLost(
  node: { readonly taints: readonly Taint[]; readonly annotations: { readonly [name: string]: string } },
  fence: FencedIn,
  wasOutOfService = false,
): boolean {
  const isMissing = (fencedEpoch(node.taints) ?? -1) < fence.epoch || (wasOutOfService && !isOutOfService(node.taints))
  return isMissing && !isUnfencedSince(node.annotations, fence)
}

/**
 * An un-fence request can be left from an earlier fence or, without the admission policies, be written on a node that is not fenced. It is
 * not meant for this fence, so the patch of the metadata that comes with this fence's taint removes it.
 */
export const staleUnfencePatch = ({ taints, annotations }: Pick<NodeView, 'taints' | 'annotations'>, { epoch }: FencedIn): object =>
  (fencedEpoch(taints) ?? -1) < epoch && UNFENCE_ANNOTATION in annotations ? { annotations: { [UNFENCE_ANNOTATION]: null } } : {}

/** Adds the taint and keeps foreign ones. A foreign out-of-service taint with the same effect stays, because the API rejects duplicates. */
export function withTaint(taints: readonly Taint[], added: Taint): readonly Taint[] {
  const same = taints.find((taint) => taint.key === added.key && taint.effect === added.effect)
  if (same !== undefined && (!isOurs(same) || same.value === added.value)) return taints
  return [...taints.filter((taint) => taint !== same), added]
}

export const withoutOurs = (taints: readonly Taint[]): readonly Taint[] => taints.filter((taint) => !isOurs(taint))

function matchesValue(operator: string, tolerated: string, actual: string): boolean {
  if (operator !== 'Gt' && operator !== 'Lt') return operator === 'Exists' || tolerated === actual
  if (![tolerated, actual].every((text) => /^-?\d+$/.test(text))) return false
  return operator === 'Gt' ? BigInt(actual) > BigInt(tolerated) : BigInt(actual) < BigInt(tolerated)
}

/** Whether a toleration matches the taint, regardless of its duration. */
export const toleratesTaint = (tolerations: readonly Toleration[], taint: Taint): boolean =>
  tolerations.some(
    ({ key = '', operator = 'Equal', value = '', effect = '' }) =>
      (effect === '' || effect === taint.effect) &&
      (key === '' ? operator === 'Exists' : key === taint.key && matchesValue(operator, value, taint.value ?? '')),
  )

/** Whether a replacement of the pod could be placed on a fenced node again. */
export const toleratesFence = (tolerations: readonly Toleration[]): boolean =>
  [{ key: FENCED_TAINT_KEY, effect: 'NoSchedule' }, outOfServiceTaint].every((taint) => toleratesTaint(tolerations, taint))

/** Whether the pod tolerates every taint without a time limit. */
export const toleratesEverything = (tolerations: readonly Toleration[]): boolean =>
  ['NoSchedule', 'NoExecute'].every((effect) => toleratesTaint(tolerations, { key: 'any.example/taint', effect })) &&
  immuneTolerations(tolerations) === undefined

const silenceKeys = ['node.kubernetes.io/unreachable', 'node.kubernetes.io/not-ready'] as const
/** Other tools set out-of-service with NoExecute, which would evict blocked pods. */
const evictionKeys = [...silenceKeys, OUT_OF_SERVICE_TAINT_KEY] as const

/** Foreign NoExecute taints, except those for an unreachable node. */
export const evictingTaints = (taints: readonly Taint[]): readonly Taint[] =>
  taints.filter(({ key, effect }) => effect === 'NoExecute' && !silenceKeys.some((silence) => silence === key))

/** As `kubectl taint` writes it. */
export const taintText = ({ key, value = '', effect }: Taint): string => `${key}${value === '' ? '' : `=${value}`}:${effect}`

/**
 * Tolerations that prevent eviction permanently, or undefined if the pod has them. Adding one is not enough: the default ones must lose
 * their 300 s limit. The API allows only adding tolerations and changing their seconds.
 */
export function immuneTolerations(tolerations: readonly Toleration[]): readonly Toleration[] | undefined {
  const coversKey = (toleration: Toleration, key: string): boolean =>
    (toleration.key === key || ((toleration.key ?? '') === '' && toleration.operator === 'Exists')) &&
    (toleration.effect === 'NoExecute' || (toleration.effect ?? '') === '') &&
    (toleration.operator === 'Exists' || (toleration.value ?? '') === '')
  const changed = tolerations.map((toleration): Toleration => {
    if (toleration.tolerationSeconds === undefined || !evictionKeys.some((key) => coversKey(toleration, key))) return toleration
    const { tolerationSeconds: _limit, ...unlimited } = toleration
    return unlimited
  })
  const missing = evictionKeys.filter((key) => !changed.some((toleration) => coversKey(toleration, key)))
  if (missing.length === 0 && changed.every((toleration, index) => toleration === tolerations[index])) return undefined
  return [...changed, ...missing.map((key): Toleration => ({ key, operator: 'Exists', effect: 'NoExecute' }))]
}
