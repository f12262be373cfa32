import { expect, test } from 'vitest'
import { defaultPreferredRoom, roomLabelAdvice } from './room-settings.ts'

const node = (room: string, role = 'worker') => ({ labels: { room, [`node-role.kubernetes.io/${role}`]: '' } })

test.each([
  ['etcd', 'b', [node('a', 'control-plane'), node('b', 'etcd')]],
  ['the control plane', 'b', [node('a'), node('a'), node('b', 'control-plane')]],
  ['the size', 'b', [node('a'), node('b'), node('b'), node('', 'control-plane')]],
  ['the name', 'a', [node('b'), node('a')]],
])('%s decides', (_, room, nodes) => {
  expect(defaultPreferredRoom(nodes, 'room')).toBe(room)
})

test('another label is suggested only if it splits the nodes in two', () => {
  expect(roomLabelAdvice([node('a'), node('b')], 'zone')).toContain('--set roomLabel=room')
  expect(roomLabelAdvice([node('a'), node('a')], 'zone')).toContain('kubectl label node')
})
