import { expect, test } from 'vitest'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { storageCut } from './storage-cut.ts'

interface Volume {
  readonly writer: string
  readonly replica: string
  readonly isCut?: boolean
  readonly isStale?: boolean
  /** Makes it a further connection of that frozen volume. */
  readonly resource?: string
}

const cut = (writer: string, replica: string): Volume => ({ writer, replica, isCut: true })

function reportsOf(volumes: readonly Volume[]) {
  const ends = volumes.flatMap(({ writer, replica, isCut = false, isStale = false, resource }, index) => {
    const both = { resource: resource ?? `pvc-${index}`, isConnected: !isCut, isPeerUpToDate: !isCut }
    return [
      { node: writer, entry: storageEntry(replica, { ...both, isPrimary: true, isFrozen: isCut || resource !== undefined }) },
      { node: replica, entry: storageEntry(writer, { ...both, isOwnUpToDate: !isStale }) },
    ]
  })
  return (name: string) => ends.filter(({ node }) => node === name).map(({ entry }) => entry)
}

test.each<[string, readonly Volume[], string | undefined]>([
  ['the room with fewer VMs', [cut('a1', 'b1'), cut('b2', 'a2'), cut('b1', 'a1')], '--room a'],
  [
    'the room with fewer VMs, although it has a working connection',
    [cut('a1', 'b1'), cut('b2', 'a2'), cut('b1', 'a1'), cut('b2', 'a2'), { writer: 'a1', replica: 'a2', resource: 'pvc-0' }],
    '--room a',
  ],
  ['the room that is not preferred, in a tie', [cut('a1', 'b1'), cut('b2', 'a2')], '--room b'],
  ['a node that is part of every cut connection', [cut('a1', 'b1'), cut('a1', 'b2')], '--node a1'],
  ['the node of a pair that has no other connection', [cut('b1', 'a1'), { writer: 'b2', replica: 'a1' }], '--node b1'],
  ['no room that has the last current replica', [cut('a1', 'b1'), { ...cut('b2', 'a2'), isStale: true }], '--room a'],
  [
    'nothing if both rooms have a last current replica',
    [cut('a1', 'b1'), cut('b2', 'a2')].map((one) => ({ ...one, isStale: true })),
    undefined,
  ],
])('the maintenance names %s', (_, volumes, maintenance) => {
  expect(storageCut(first, reportsOf(volumes))).toMatchObject({ maintenance })
})

test('the storage network is not blamed for one volume, a fenced peer or a silent one', () => {
  const reported = reportsOf([cut('a1', 'b1')])
  expect(storageCut(first, reported)?.frozen).toEqual(['pvc-0'])
  expect(storageCut(first, reportsOf([cut('a1', 'b1'), { writer: 'a1', replica: 'b1' }]))).toBeUndefined()
  expect(storageCut(fencing(first, 'b1'), reported)).toBeUndefined()
  expect(storageCut(first, (node) => (node === 'b1' ? undefined : reported(node)))).toBeUndefined()
})
