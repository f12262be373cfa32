/** A StatefulSet creates its pods in order by default, so a pod that must stay also holds back those with higher ordinals. Pure. */
import { fullName } from '../fence/names.ts'
import type { PodVerdict } from './pod-verdict.ts'

type Named = { readonly namespace: string; readonly name: string }

function placeOf({ namespace, name }: Named): { readonly set: string; readonly ordinal: number } {
  const dash = name.lastIndexOf('-')
  return { set: `${namespace}/${name.slice(0, dash)}`, ordinal: Number(name.slice(dash + 1)) }
}

/** @returns why a deleted pod may not be replaced yet, or undefined. Agents have no right to read the policy of its set. */
export function waitsInSets(verdicts: readonly PodVerdict[]): (pod: Named) => string | undefined {
  const staying = verdicts.flatMap(({ kind, pod }) =>
    kind !== 'ready' && pod.owner?.kind === 'StatefulSet' ? [{ pod, ...placeOf(pod) }] : [],
  )
  const bySet = Map.groupBy(
    staying.toSorted((a, b) => a.ordinal - b.ordinal),
    ({ set }) => set,
  )
  return (pod) => {
    const { set, ordinal } = placeOf(pod)
    const [first] = bySet.get(set) ?? []
    if (!first || !(first.ordinal < ordinal)) return undefined
    return `its StatefulSet replaces ${fullName(first.pod)} first, unless its podManagementPolicy is Parallel`
  }
}
