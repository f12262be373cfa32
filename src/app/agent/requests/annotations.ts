/** Parses operator requests in Node annotations. Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { authorName } from './request.ts'

export interface NodeUnfence {
  readonly kind: 'unfence'
  readonly rooms: readonly string[]
  readonly nodes: readonly string[]
  readonly isForced: boolean
  readonly by: string
}

const isKeyword = (word: string): boolean => /^(?:true|force|fence-\d+)$/.test(word)
const wordsOf = (text: string): readonly string[] => text.split(/\s+/).filter((word) => word !== '')

/**
 * `force` skips safety checks, so it counts only where it cannot be part of a name or a remark: in a field of keywords alone, or among the
 * keywords at the start of a value without commas.
 */
function isForcedBy(value: string): boolean {
  const fields = value.split(',').map(wordsOf)
  if (fields.length > 1) return fields.some((words) => words.includes('force') && words.every(isKeyword))
  const words = fields.flat()
  return words.includes('force') && words.slice(0, words.indexOf('force')).every(isKeyword)
}

/**
 * @param value `true` or the fence's name, optionally `force`, and the operator's name, in any order: `fence-7,force,ada`
 * @returns undefined if the value is meant for another fence, requests nothing, or has an invalid name
 */
export function unfenceRequest(value: string, fence: string): Pick<NodeUnfence, 'isForced' | 'by'> | undefined {
  const isForced = isForcedBy(value)
  const words = wordsOf(value.replaceAll(',', ' '))
  const names = words.filter((word) => !(word === 'true' || word === fence || (word === 'force' && isForced)))
  if (names.length === words.length || names.some((word) => /^fence-\d+$/.test(word))) return undefined
  const by = names.join(' ') || 'annotation'
  return authorName.safeParse(by).success ? { isForced, by } : undefined
}

/** One field of an annotation's value. A name that is also a keyword gets quotes. */
function oneToken(name: string): string {
  const token = name.replaceAll(/[\s,]+/g, '-')
  return isKeyword(token) ? `"${token}"` : token
}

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
