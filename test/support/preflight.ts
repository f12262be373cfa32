/** Clusters for the tests of `check --pre`, built from objects as the API server returns them. */
import { nodeView } from '../../src/lib/kubernetes/node.ts'
import { type Check, type Finding, runChecks } from '../../src/report/check.ts'
import type { Cluster, Pod } from '../../src/report/preflight/cluster.ts'
import { podOf } from '../../src/report/preflight/read-cluster.ts'

export const ROOM = 'topology.kubernetes.io/zone'

/** Its first letter is its room. */
export function node(name: string, metadata: object = {}, status: object = {}, spec: object = {}): Cluster['nodes'][number] {
  const object = { metadata: { name, labels: { [ROOM]: name[0] }, ...metadata }, spec, status }
  return { ...nodeView(object), object }
}

export const pod = (name: string, spec: object = {}, labels: object = {}): Pod =>
  podOf({ metadata: { namespace: 'shop', name, labels }, spec: { nodeName: 'a1', ...spec } })

export const running = (image: string, ...args: readonly string[]): Pick<Cluster, 'pods'> => ({
  pods: [pod('one', { containers: [{ image, args }] })],
})

export const launcher = (spec: object = {}): Pod =>
  pod('virt-launcher-db', { tolerations: [{ operator: 'Exists' }], ...spec }, { 'kubevirt.io': 'virt-launcher' })

export const named = (name: string, fields: object = {}): object => ({ metadata: { name }, ...fields })

export const clusterWith = (change: Partial<Cluster> = {}): Cluster => ({
  roomLabel: ROOM,
  nodes: [node('a1'), node('b1')],
  rooms: new Map(['a1', 'a2', 'b1'].map((name) => [name, name.slice(0, 1)])),
  pods: [],
  problems: new Map(),
  ...change,
})

export const findingsIn = (checks: readonly Check<Cluster>[], change: Partial<Cluster>): readonly Finding[] =>
  runChecks(checks, clusterWith(change)).flatMap(({ findings }) => findings)
