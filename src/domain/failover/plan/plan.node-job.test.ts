import { expect, test } from 'vitest'
import { exampleInput } from '../../../../test/support/failover-examples.ts'
import { mayServeStorage, podView } from '../../../lib/kubernetes/pod.ts'
import { planFailover } from './plan.ts'

const named = (key: string, ...values: readonly string[]) => [{ key, operator: 'In', values }]
const byHostname = (...nodes: readonly string[]) => ({ matchExpressions: named('kubernetes.io/hostname', ...nodes) })
const requiring = (...nodeSelectorTerms: readonly object[]) => ({
  affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } },
})
const host = { name: 'host', hostPath: { path: '/' } }

const privileged = (kind: string, spec: object) =>
  podView({
    metadata: { namespace: 'apps', name: 'upgrade', uid: 'upgrade', ownerReferences: [{ kind, controller: true }] },
    spec: { nodeName: 'b1', containers: [{ securityContext: { privileged: true } }], volumes: [host], ...spec },
    status: { phase: 'Running' },
  })

test.each<[string, string, object, boolean]>([
  ['a Job that is pinned by its host name', 'Job', requiring(byHostname('b1')), true],
  ['a Job that is pinned by the name of the Node', 'Job', requiring({ matchFields: named('metadata.name', 'b1') }), true],
  ['a Job that is pinned by a node selector', 'Job', { nodeSelector: { 'kubernetes.io/hostname': 'b1' } }, true],
  ['a Job that may run anywhere', 'Job', {}, false],
  ['a Job that names two nodes', 'Job', requiring(byHostname('b1', 'a1')), false],
  ['a Job with a term for another node', 'Job', requiring(byHostname('b1'), byHostname('a1')), false],
  ['a Job with a term for a room', 'Job', requiring(byHostname('b1'), { matchExpressions: named('room', 'a') }), false],
  ['a pinned Job with a shared volume', 'Job', { ...requiring(byHostname('b1')), volumes: [host, { name: 'data', nfs: {} }] }, false],
  ['a pinned pod of another owner', 'ShareManager', requiring(byHostname('b1')), false],
])('the privileged pod of %s is left running on a fenced node, or is contained and deleted', (_, kind, spec, isLeft) => {
  const pod = privileged(kind, spec)
  const { verdicts } = planFailover(exampleInput({ snapshot: { pods: [pod] } }))
  expect([mayServeStorage(pod), verdicts[0]?.kind === 'skipped']).toEqual([!isLeft, isLeft])
})
