/** Taints of ours on a node's list, which is one atomic list that others write too. Pure. */
import type { Taint, Toleration } from '../../kubernetes/resources.ts'
import type { Membership } from '../../protocol/membership.ts'
import {
  FENCED_TAINT_KEY,
  OUT_OF_SERVICE_TAINT_KEY,
  OUT_OF_SERVICE_TAINT_VALUE,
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

/** Out-of-service by anyone's hand: it works by its key alone. */
export const isOutOfService = (taints: readonly Taint[]): boolean => taints.some((taint) => taint.key === OUT_OF_SERVICE_TAINT_KEY)

/** The epoch of our taint; undefined without one or with one that is no number. */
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

/** Why nothing is done to a node that says so. */
export const unfencedSinceReason = (node: string, annotations: { readonly [name: string]: string }): string =>
  `it was un-fenced in epoch ${annotations[UNFENCED_EPOCH_ANNOTATION] ?? ''}, later than this fence, and is left alone; if that is left over from an earlier installation: kubectl annotate node ${node} ${UNFENCED_EPOCH_ANNOTATION}-`

/**
 * Whether the fence of `epoch`, once executed, is missing on a node that was not un-fenced since: the API server was set back in time, or somebody
 * took our taints away. A later fence's taint is as good.
 *
 * @param wasOutOfService the fence had come so far that the node was put out of service
 */
export function isFenceLost(
  node: { readonly taints: readonly Taint[]; readonly annotations: { readonly [name: string]: string } },
  fence: FencedIn,
  wasOutOfService = false,
): boolean {
  const isMissing = (fencedEpoch(node.taints) ?? -1) < fence.epoch || (wasOutOfService && !isOutOfService(node.taints))
  return isMissing && !isUnfencedSince(node.annotations, fence)
}

/** The list with the taint, every foreign one kept. A foreign out-of-service taint of the same effect stays as it is: two of a kind are refused. */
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

/** Whether tolerations make the scheduler (NoSchedule) or eviction (NoExecute) look past a taint, for however long. */
export const toleratesTaint = (tolerations: readonly Toleration[], taint: Taint): boolean =>
  tolerations.some(
    ({ key = '', operator = 'Equal', value = '', effect = '' }) =>
      (effect === '' || effect === taint.effect) &&
      (key === '' ? operator === 'Exists' : key === taint.key && matchesValue(operator, value, taint.value ?? '')),
  )

/** Whether a replacement of the pod could be placed on a fenced node again. */
export const toleratesFence = (tolerations: readonly Toleration[]): boolean =>
  [{ key: FENCED_TAINT_KEY, effect: 'NoSchedule' }, outOfServiceTaint].every((taint) => toleratesTaint(tolerations, taint))

/** Whether nothing ever moves the pod: it tolerates what is placed and what evicts, whatever its name, and without a limit. */
export const toleratesEverything = (tolerations: readonly Toleration[]): boolean =>
  ['NoSchedule', 'NoExecute'].every((effect) => toleratesTaint(tolerations, { key: 'any.example/taint', effect })) &&
  immuneTolerations(tolerations) === undefined

const silenceKeys = ['node.kubernetes.io/unreachable', 'node.kubernetes.io/not-ready'] as const
/** Others put a dead node out of service with NoExecute, and that evicts what a fence holds. */
const evictionKeys = [...silenceKeys, OUT_OF_SERVICE_TAINT_KEY] as const

/** Taints of others that evict, and not for the node's silence. */
export const evictingTaints = (taints: readonly Taint[]): readonly Taint[] =>
  taints.filter(({ key, effect }) => effect === 'NoExecute' && !silenceKeys.some((silence) => silence === key))

/** As `kubectl taint` writes it. */
export const taintText = ({ key, value = '', effect }: Taint): string => `${key}${value === '' ? '' : `=${value}`}:${effect}`

/**
 * Tolerations under which eviction leaves the pod alone for good. Taint eviction takes the *shortest* time of all tolerations that match,
 * so the default 300 s must lose their limit: adding another would change nothing. A pod's tolerations can be added and their seconds changed, nothing else.
 *
 * @returns undefined when the pod is immune already.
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
