import { expect, test } from 'vitest'
import { judged } from '../conditions/report.ts'
import type { NeighbourPod } from './neighbour-lines.ts'
import { placementLines } from './placement-lines.ts'

const rooms = new Map(['a1', 'b1'].map((node) => [node, `room-${node[0]}`]))

function findingsFor(program: string, node: string, isToleratingFence: boolean) {
  const pod: Partial<NeighbourPod> = { name: `piraeus/${program}-5d8-x7k`, images: [], node, isToleratingFence }
  return judged(placementLines, { rooms, nodes: [], pods: [pod as NeighbourPod] }).flatMap(({ findings }) => findings)
}

test.each(['linstor-controller', 'linstor-csi-controller'])(
  'a %s that tolerates the fence fails, unless it runs outside the rooms',
  (name) => {
    const levels = (node: string, isTolerating: boolean) => findingsFor(name, node, isTolerating).map(({ level }) => level)
    expect([levels('b1', true), levels('b1', false), levels('c1', true)]).toEqual([['fail', 'warn'], ['warn'], []])
  },
)

test('states the cost of losing the LINSTOR controller, and does not advise a second one', () => {
  const [finding] = findingsFor('linstor-controller', 'b1', false)
  expect(finding?.reason).toContain('15 s')
  expect(finding?.next).not.toContain('replicas')
})

test.each([
  [{}, []],
  [{ hasMachine: true }, [expect.stringContaining('MachineHealthCheck')]],
  [{ labels: { 'node-manager.deckhouse.io/fencing-enabled': '' } }, [expect.stringContaining('Deckhouse')]],
])('a Node with %j shows whether another controller would remove it or its pods', (node, reasons) => {
  const placement = { rooms: new Map([['a1', 'a']]), pods: [], nodes: [{ name: 'a1', isKept: false, ...node }] }
  expect(placementLines.flatMap(({ findings }) => findings(placement).map(({ reason }) => reason))).toEqual(reasons)
})
