/** The three output formats of a plan: a diff, a manifest and a JSON patch. Pure. */
import { isDeepStrictEqual } from 'node:util'
import { createTwoFilesPatch, FILE_HEADERS_ONLY } from 'diff'
import { stringify } from 'yaml'
import { mapAt } from '../../lib/kubernetes/reading.ts'
import type { ApiObject } from './objects.ts'
import { isChanged, type Plan } from './plan.ts'

const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration'

/** kubectl reads YAML 1.1, in which `off` without quotes is a boolean. */
const yamlOf = (object: object): string => stringify(object, { version: '1.1', lineWidth: 0, aliasDuplicateObjects: false })

/** Omits what the API server maintains. Labels and annotations stay, because `kubectl apply` would otherwise delete them. */
function manifestOf({ apiVersion, kind, metadata, status: _status, ...fields }: ApiObject): object {
  const { [LAST_APPLIED]: _lastApplied, ...annotations } = mapAt(metadata, 'annotations')
  const retained = Object.entries({ labels: mapAt(metadata, 'labels'), annotations }).filter(([, map]) => Object.keys(map).length > 0)
  return { apiVersion, kind, metadata: { name: metadata.name, ...Object.fromEntries(retained) }, ...fields }
}

export const manifestText = ({ objects }: Plan): string => objects.map(({ wanted }) => yamlOf(manifestOf(wanted))).join('---\n')

export const diffText = ({ objects }: Plan): string =>
  objects
    .filter(isChanged)
    .map(({ live, wanted }) => {
      const path = `${wanted.kind}/${wanted.metadata.name}`
      const [before, after] = [live ? yamlOf(manifestOf(live)) : '', yamlOf(manifestOf(wanted))]
      const options = { context: 3, headerOptions: FILE_HEADERS_ONLY }
      const diff = createTwoFilesPatch(live ? `live/${path}` : '/dev/null', `wanted/${path}`, before, after, undefined, undefined, options)
      return `${diff.trimEnd()}\n`
    })
    .join('')

/** A JSON patch of the LinstorCluster. The API server rejects it if the object's spec has changed since it was read. */
export function patchText({ objects }: Plan): string {
  const operations = objects.flatMap(({ live, wanted }) => {
    if (live?.kind !== 'LinstorCluster') return []
    const guards = ['uid', 'generation'].map((field) => ({ op: 'test', path: `/metadata/${field}`, value: live.metadata[field] }))
    if (live.spec === undefined) return [...guards, { op: 'add', path: '/spec', value: wanted.spec ?? {} }]
    const changed = Object.entries(wanted.spec ?? {}).filter(([field, value]) => !isDeepStrictEqual(value, live.spec?.[field]))
    return [...guards, ...changed.map(([field, value]) => ({ op: 'add', path: `/spec/${field}`, value }))]
  })
  return `${JSON.stringify(operations, undefined, 2)}\n`
}
