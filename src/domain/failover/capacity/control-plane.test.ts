import { expect, test } from 'vitest'
import { type ControlPlaneFacts, controlPlaneNode, controlPlaneProblems, findControlPlane } from './control-plane.ts'

const ZONE = 'topology.kubernetes.io/zone'
const role = (name: string, value = ''): object => ({ [`node-role.kubernetes.io/${name}`]: value })

/** What each distribution shows of a control plane node: its labels, its operating system, and its static pods. */
const distributions = {
  kubeadm: { labels: role('control-plane'), osImage: 'Ubuntu 24.04.1 LTS', pods: ['etcd', 'kube-apiserver'] },
  k3s: { labels: { ...role('control-plane', 'true'), ...role('master', 'true'), ...role('etcd', 'true') }, osImage: 'Debian', pods: [] },
  RKE2: { labels: { ...role('control-plane', 'true'), ...role('etcd', 'true') }, osImage: 'SLES 15', pods: ['etcd', 'kube-apiserver'] },
  Talos: { labels: role('control-plane'), osImage: 'Talos (v1.11.2)', pods: ['kube-apiserver'] },
}
const externalEtcd = { ...distributions.kubeadm, pods: ['kube-apiserver'] }

/** A server's first letter is its room. `x` has no room label, and a name that ends in `-down` is not ready. */
function verdicts(
  { labels, osImage, pods }: typeof externalEtcd,
  servers: readonly string[],
  more: Partial<ControlPlaneFacts> = {},
): string {
  const nodeOf = (name: string, own: object) =>
    controlPlaneNode({
      metadata: { name, labels: { ...own, ...(name[0] !== 'x' && { [ZONE]: name[0] }) } },
      status: { nodeInfo: { osImage }, conditions: [{ type: 'Ready', status: name.endsWith('-down') ? 'Unknown' : 'True' }] },
    })
  const nodes = [...servers.map((name) => nodeOf(name, labels)), nodeOf('a9', {}), nodeOf('b9', {})]
  const podOf = (namespace: string, nodeName: string, component: string) => ({
    namespace,
    nodeName,
    labels: { tier: 'control-plane', component },
  })
  const all = [...servers.flatMap((name) => pods.map((component) => podOf('kube-system', name, component))), podOf('shop', 'b9', 'etcd')]
  const facts = { found: findControlPlane(nodes, all, ZONE), stated: {}, hasTakeover: false, rooms: ['a', 'b'], ...more }
  return facts.rooms
    .map((room) => controlPlaneProblems(room, facts))
    .map(({ obstacles, unknowns }) => (obstacles.length > 0 ? 'no' : unknowns.length > 0 ? 'unknown' : 'yes'))
    .join(' ')
}

test.each(Object.entries(distributions))('%s survives a room only with a majority of etcd outside it', (_, distribution) => {
  expect(verdicts(distribution, ['a1', 'b1', 'c1'])).toBe('yes yes')
  expect(verdicts(distribution, ['a1', 'a2', 'b1'])).toBe('no yes')
  expect(verdicts(distribution, ['a1', 'a2', 'a3'])).toBe('no yes')
  expect(verdicts(distribution, ['a1', 'a2', 'b1', 'b2'])).toBe('no no')
  expect(verdicts(distribution, ['a1', 'b1', 'c1-down'])).toBe('no no')
  expect(verdicts(distribution, ['a1', 'b1', 'x1'])).toBe('unknown unknown')
})

test('an external etcd and a hosted control plane are unknown, but the loss of every API server is not', () => {
  expect(verdicts(externalEtcd, ['a1', 'b1'])).toBe('unknown unknown')
  expect(verdicts(externalEtcd, [])).toBe('unknown unknown')
  expect(verdicts(externalEtcd, ['a1', 'a2'])).toBe('no unknown')
})

test('the operator can state where it runs, and a misspelled room is not taken for a third site', () => {
  const stating = (...etcd: string[]): string => verdicts(externalEtcd, ['a1', 'b1'], { stated: { etcd } })
  expect([stating('a', 'b', 'outside'), stating('b', 'b', 'a'), stating('A', 'A', 'b')]).toEqual(['yes yes', 'yes no', 'unknown unknown'])
})

test('the datastore takeover covers etcd, and not the API servers', () => {
  expect(verdicts(externalEtcd, ['a1', 'b1'], { hasTakeover: true })).toBe('yes yes')
  expect(verdicts(externalEtcd, ['a1'], { hasTakeover: true })).toBe('no yes')
})
