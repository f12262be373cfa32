/** `check --pre` on the answers of a real LINSTOR 1.33.3 and 1.29.1. `connections` is what its satellites wrote into their .res files. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { findingsIn, pod } from '../../../test/support/preflight.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import type { Pod } from './cluster.ts'
import { linstorChecks } from './linstor.ts'
import { type Linstor, readLinstor } from './read-linstor.ts'

interface Recording {
  readonly name: string
  readonly rest: Readonly<Record<string, unknown>>
  readonly connections: readonly {
    readonly volume: string
    readonly nodes: readonly [string, string]
    readonly quorum: string
    readonly net: object
  }[]
}

const lines = readFileSync(new URL('linstor-recordings.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
const recordings = lines.map((line) => JSON.parse(line) as Recording)
const rooms = new Map(['a1', 'a2', 'b1', 'b2'].map((node) => [node, `room-${node[0]}`]))
const read = async ({ rest }: Recording) => (await readLinstor({} as KubeClient, async (path) => rest[path])) as Linstor
const findings = (linstor: Linstor, pods: readonly Pod[] = []): readonly string[] =>
  findingsIn(linstorChecks, { linstor, rooms, pods }).map(({ level, reason }) => `${level} ${reason}`)
const changed = (number: number, from = '', to = '') => read(JSON.parse(lines[number - 1]?.replaceAll(from, to) ?? '') as Recording)

test.each(recordings)('$name: reads the options that DRBD was given', async (recording) => {
  const { resources } = await read(recording)
  expect(recording.connections).not.toEqual([])
  for (const { volume, nodes, quorum, net } of recording.connections) {
    const resource = resources.find(({ name }) => name === volume)
    const options = ['fencing', 'protocol', 'ping-int', 'rr-conflict'].map((name) => [
      name,
      resource?.connectionOptionOf(`Net/${name}`, nodes),
    ])
    expect([resource?.optionOf('Resource/quorum'), Object.fromEntries(options)]).toEqual([quorum, net])
  }
})

test('reports what is wrong with each configuration', async () => {
  const all = await Promise.all(recordings.map(async (one) => [one.name, ...findings(await read(one))].join('\n  ')))
  expect(all.join('\n')).toMatchInlineSnapshot(`
    "1-piraeus-defaults
      warn plain: this resource group may put all replicas of a new volume into one room
      warn pvc-plain, pvc-zoned: fencing is dont-care, must be resource-and-stonith
      warn freeze mode is off
      warn pvc-plain: quorum is majority, with the tie-breaker in room-a: without that room, the other room's writers wait for the fence
      warn pvc-zoned: quorum is automatic: LINSTOR turns it on at the next diskless attach
      warn pvc-plain, pvc-zoned: ping-int is not set, better 1
      warn pvc-plain, pvc-zoned: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM
    2-node-connections
      warn plain: this resource group may put all replicas of a new volume into one room
      warn pvc-plain, pvc-zoned: a VM on a node without a replica can leave the replica in its own room behind
      warn pvc-plain: quorum is majority, with the tie-breaker in room-a: without that room, the other room's writers wait for the fence
      warn pvc-zoned: quorum is automatic: LINSTOR turns it on at the next diskless attach
      warn pvc-plain, pvc-zoned: on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them
      warn pvc-plain, pvc-zoned: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM
    3-as-documented
      warn pvc-plain, pvc-zoned: a VM on a node without a replica can leave the replica in its own room behind
      warn pvc-plain, pvc-zoned: on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them
      warn pvc-plain, pvc-zoned: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM
    4-overridden-on-definitions
      warn pvc-plain: fencing is dont-care, must be resource-and-stonith
      warn pvc-zoned: protocol is B, must be C
      warn pvc-zoned: a VM on a node without a replica can leave the replica in its own room behind
      warn pvc-zoned: on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them
      warn pvc-plain, pvc-zoned: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM
    5-controller-only
      warn plain: this resource group may put all replicas of a new volume into one room
      warn pvc-plain, pvc-zoned: on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them
      warn pvc-plain, pvc-zoned: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM
    6-room-b-offline
      warn autoq, client: LINSTOR does not know the replica on b1
      warn autoq, client: a VM on a node without a replica can leave the replica in its own room behind
      warn autoq: quorum is majority: without that room, the other room's writers wait for the fence
      warn autoq, client: on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them
      warn autoq, client: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM
    7-evicted
      warn autoq, client: replicas in room-a alone
      warn autoq, client: it gives up replicas of a lost room after a time (AutoEvictAllowEviction)
      warn b1 gets no replica, and loses those that it had: it was evicted or evacuated
      warn b2 gets no replica, and loses those that it had: it was evicted or evacuated
      warn autoq, client: a VM on a node without a replica can leave the replica in its own room behind
      warn autoq: quorum is majority: without that room, the other room's writers wait for the fence
      warn autoq, client: on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them
      warn autoq, client: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM
    8-as-documented-1.29.1
      warn plain: this resource group may put all replicas of a new volume into one room
      warn pvc-plain, pvc-zoned: a VM on a node without a replica can leave the replica in its own room behind
      warn pvc-plain: quorum is majority, with the tie-breaker in room-a: without that room, the other room's writers wait for the fence
      warn pvc-zoned: quorum is automatic: LINSTOR turns it on at the next diskless attach
      warn pvc-plain, pvc-zoned: on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them
      warn pvc-plain, pvc-zoned: resync-without-replication is not set, so on DRBD 9.3 a resync can miss a write of a diskless VM"
  `)
})

test('place count 1 does not pass, because the balance task deletes the second replica', async () => {
  const found = findings(await changed(3, '"place_count":2', '"place_count":1')).join('\n')
  expect(found).toContain('plain, zoned: this resource group may put all replicas')
  expect(found).toContain('the balance task deletes')
})

test('the pod network fails only in freeze mode, even before a volume exists', async () => {
  const levelOf = (linstor: Linstor) =>
    findings(linstor, [pod('linstor-satellite.b1')])
      .at(-1)
      ?.slice(0, 4)
  expect([await changed(1), await changed(2), { ...(await changed(5)), resources: [] }].map(levelOf)).toEqual(['warn', 'fail', 'fail'])
})

test.each([
  [1, false],
  [2, true],
])('a group that allows %i of its two replicas in one room is reported: %s', async (max, isReported) => {
  const recording = recordings[2] as Recording
  const filter = { place_count: 2, x_replicas_on_different_map: { 'Aux/topology/topology.kubernetes.io/zone': max } }
  const groups = (recording.rest['resource-groups'] as readonly object[]).map((group) => ({ ...group, select_filter: filter }))
  const found = findings(await read({ ...recording, rest: { ...recording.rest, 'resource-groups': groups } }))
  expect(found.some((text) => text.includes('may put all replicas'))).toBe(isReported)
})

test('advises turning quorum off only in freeze mode', async () => {
  const isAdvised = (linstor: Linstor): boolean =>
    findingsIn(linstorChecks, { linstor, rooms }).some(({ next }) => next.includes('quorum=off'))
  expect([await changed(1), await changed(2)].map(isAdvised)).toEqual([false, true])
})

test('names a volume without a DRBD layer', async () => {
  const recording = recordings[2] as Recording
  const definitions = [{ name: 'pvc-plain', resource_group_name: 'plain', layer_data: [{ type: 'STORAGE' }] }]
  const linstor = await read({ ...recording, rest: { ...recording.rest, 'resource-definitions': definitions } })
  expect(findings(linstor).join('\n')).toContain('pvc-plain: it has no DRBD layer')
})

test('allow-two-primaries is read from the resource definition', async () => {
  const { rest } = recordings[0] as Recording
  const [first, ...others] = rest['resource-definitions'] as readonly object[]
  const definitions = [{ ...first, props: { 'DrbdOptions/Net/allow-two-primaries': 'yes' } }, ...others]
  const { resources } = await read({ rest: { ...rest, 'resource-definitions': definitions } } as unknown as Recording)
  expect(resources.map(({ allowsTwoPrimaries }) => allowsTwoPrimaries)).toEqual(definitions.map((_, index) => index === 0))
})

test('the advised property ends the warning about resyncs, unless a group overrides it', async () => {
  const recording = recordings[4] as Recording
  const adviceWith = async (change: object) =>
    findingsIn(linstorChecks, { linstor: await read({ ...recording, rest: { ...recording.rest, ...change } }), rooms }).filter(
      ({ reason }) => reason.includes('resync-without-replication'),
    )
  const name = 'DrbdOptions/PeerDevice/resync-without-replication'
  expect(await adviceWith({})).toMatchObject([
    { level: 'warn', next: expect.stringContaining(`linstor controller set-property ${name} no`) },
  ])
  const advised = { 'controller/properties': { [name]: 'no' } }
  expect(await adviceWith(advised)).toEqual([])
  const groups = [{ name: 'plain', props: { [name]: 'yes' } }]
  expect(await adviceWith({ ...advised, 'resource-groups': groups })).toMatchObject([
    { reason: expect.stringMatching(/^pvc-plain: .* is yes/) },
  ])
})
