import { expect, it } from 'vitest'
import type { FakeNodes } from '../cluster/nodes/fake-nodes.ts'
import { joinedNodes } from './joined-nodes.ts'

const running = (node: string, processes: 'running' | 'paused'): FakeNodes => {
  const pod = { uid: node, namespace: 'vms', name: `launcher-${node}`, vm: { name: 'one', vmiUid: node }, processes }
  const state: FakeNodes['state'] = () => [{ name: node, room: node, power: 'on', bootId: '', pods: [pod] }]
  return { nodes: [], state } as unknown as FakeNodes
}

it('detects a VM that runs in both rooms, although each room knows only its own copy', () => {
  expect(joinedNodes({ a: running('a', 'running'), b: running('b', 'running') }).runningTwice()).toEqual(['vm vms/one'])
  expect(joinedNodes({ a: running('a', 'paused'), b: running('b', 'running') }).runningTwice()).toEqual([])
})
