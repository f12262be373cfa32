/** Parses operator requests in Node annotations. Pure. */
import type { NodeId } from '../../protocol/ids.ts'

export interface NodeUnfence {
  readonly kind: 'unfence'
  readonly rooms: readonly string[]
  readonly nodes: readonly string[]
  readonly isForced: boolean
  readonly by: string
}

/**
 * @param value `true` or the fence's name, optionally `force`, and the operator's name, in any order: `fence-7,force,ada`
 * @returns undefined if the value is meant for another fence or requests nothing
 */
export function unfenceRequest(value: string, fence: string): Pick<NodeUnfence, 'isForced' | 'by'> | undefined {
  const words = value.split(/[\s,]+/).filter((word) => word !== '')
  const names = words.filter((word) => !['true', 'force', fence].includes(word))
  if (names.length === words.length || names.some((word) => /^fence-\d+$/.test(word))) return undefined
  return { isForced: words.includes('force'), by: names.join(' ') || 'annotation' }
}

/** One part of an annotation's value. */
const oneToken = (name: string): string => name.replaceAll(/[\s,]+/g, '-')

/** Builds the value that `unfenceRequest` parses. */
export const unfenceValue = (by: string, isForced: boolean): string => `true${isForced ? ',force' : ''},${oneToken(by)}`

/** The request that an annotation of this Node makes; undefined as for `unfenceRequest`. */
export function unfenceOnNode(node: NodeId, value: string, fence: string): NodeUnfence | undefined {
  const asked = unfenceRequest(value, fence)
  return asked && { kind: 'unfence', rooms: [], nodes: [node], ...asked }
}

/** Merges requests that differ only in their Node. */
export function together(requests: readonly NodeUnfence[]): readonly NodeUnfence[] {
  const groups = Map.groupBy(requests, (request) => JSON.stringify({ ...request, nodes: [] }))
  return [...groups.values()].flatMap(([first, ...others]) =>
    first ? [{ ...first, nodes: [first, ...others].flatMap(({ nodes }) => nodes) }] : [],
  )
}
