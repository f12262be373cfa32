/** `evacuate` and `rebalance --apply` against the embedded API server. test/e2e/cluster/planned-work.test.ts has the real controllers. */
import { expect, onTestFinished, test } from 'vitest'
import { eventually } from '../../../../test/support/cluster-testbed.ts'
import { createFailoverBed } from '../../../../test/support/failover-bed.ts'
import { FENCED_TAINT_KEY } from '../../../domain/failover/fence/names.ts'
import type { MemberStatus } from '../../../domain/migration/home.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { createVm, type DemoVm } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import { MIGRATION_ANNOTATION, MIGRATION_FAILURE } from '../../../testbed/stand-ins/cluster/node/live-migration.ts'
import { UNMIGRATABLE_ANNOTATION } from '../../../testbed/stand-ins/cluster/node/virt-handler.ts'
import { type Evacuation, evacuate } from './evacuate.ts'
import { rebalance } from './rebalance.ts'

const NODES = ['a1', 'a2', 'b1', 'b2']
const members = (ofRoomB: Partial<MemberStatus> = {}): readonly MemberStatus[] =>
  NODES.map((node) => ({ node, room: `room-${node[0]}`, standing: 'voting', isInMaintenance: false, ...(node[0] === 'b' && ofRoomB) }))
const migrating = (takes: string) => ({ instanceAnnotations: { [MIGRATION_ANNOTATION]: takes } })

/** All VMs start in room b. None has an affinity for it, unless `vms` says so. */
async function siteWith(vms: Readonly<Record<string, Partial<DemoVm>>>) {
  const bed = await createFailoverBed()
  onTestFinished(async () => bed.close())
  const { store, client } = bed
  const cordon = async (node: string, isOn: boolean) => client.patchMerge(`/api/v1/nodes/${node}`, { spec: { unschedulable: isOn } })
  await eventually('the nodes exist', () => store.list('nodes').length === NODES.length)
  for (const node of ['a1', 'a2']) await cordon(node, true)
  for (const [name, vm] of Object.entries(vms))
    createVm(store, { name, runStrategy: 'Always', replicaNodes: NODES, ...migrating('500'), ...vm })
  const instances = () => store.list('virtualmachineinstances').filter((one) => textAt(one, 'status', 'phase') === 'Running')
  await eventually('the VMs run', () => instances().length === Object.keys(vms).length)
  for (const node of ['a1', 'a2']) await cordon(node, false)
  const lines: string[] = []
  const run = (waitMs: number) => {
    lines.length = 0
    const print = (line: string): void => void lines.push(line)
    return { client, roomLabel: 'topology.kubernetes.io/zone', print, untilMs: performance.now() + waitMs, lookEveryMs: 20 }
  }
  return {
    bed,
    cordon,
    printed: () => lines.join('\n'),
    rooms: () => Object.fromEntries(instances().map((one) => [one.metadata.name, textAt(one, 'status', 'nodeName')[0]])),
    uids: () => instances().map(({ metadata }) => metadata.uid),
    cordoned: () => NODES.filter((node) => JSON.stringify(store.get('nodes', undefined, node)?.['spec']).includes('"unschedulable":true')),
    homeOf: (vm: string) => store.get('virtualmachines', 'vms', vm)?.metadata.annotations?.['roomfence.io/home-room'],
    migrations: () => store.list('virtualmachineinstancemigrations').length,
    evacuate: async (more: Partial<Evacuation> = {}, waitMs = 60_000) => evacuate(run(waitMs), { room: ['room-b'], node: [], ...more }),
    rebalance: async (read = () => members(), waitMs = 60_000) => rebalance(run(waitMs), async () => read()),
  }
}

test('a room is emptied and refilled without a restart, and only the cordons of evacuate are lifted', async () => {
  const site = await siteWith({ db: {}, web: { preferredRoom: 'room-b' } })
  const uids = site.uids()
  await site.cordon('b2', true)
  expect(await site.evacuate(), site.printed()).toBe(0)
  expect(site.printed()).toContain('Next: kubectl roomfence maintenance --room room-b')
  expect([site.rooms(), site.cordoned(), site.migrations()]).toEqual([{ db: 'a', web: 'a' }, ['b1', 'b2'], 2])
  expect([site.homeOf('db'), site.homeOf('web')]).toEqual(['room-b', undefined])

  expect(await site.rebalance(() => members({ standing: 'fenced', isInMaintenance: true }))).toBe(1)
  expect(site.printed()).toContain('node b1 stays cordoned: b1 is in maintenance')
  expect(await site.rebalance(() => members({ standing: 'observing' }), 0)).toBe(3)
  expect(await site.rebalance(() => members({ mayBeInQuarantine: true }), 0)).toBe(3)
  expect([site.cordoned(), site.migrations()]).toEqual([['b1', 'b2'], 2])

  let looks = 0
  expect(await site.rebalance(() => members(looks++ < 2 ? { standing: 'observing' } : {})), site.printed()).toBe(0)
  expect(site.printed()).toMatch(/^waiting: b1 does not vote yet/)
  expect([site.rooms(), site.cordoned(), site.uids(), site.homeOf('db')]).toEqual([{ db: 'b', web: 'b' }, ['b2'], uids, undefined])
})

test('a VM that cannot migrate stops the evacuation before anything changes, unless it may be left', async () => {
  const site = await siteWith({ db: {}, gpu: { instanceAnnotations: { [UNMIGRATABLE_ANNOTATION]: 'it has a host device' } } })
  expect(await site.evacuate()).toBe(1)
  expect(site.printed()).toMatch(/vms\/gpu +b\d +it cannot migrate: it has a host device/)
  expect(await site.evacuate({ leaveUnmovable: true, dryRun: true })).toBe(0)
  expect([site.cordoned(), site.migrations(), site.homeOf('db')]).toEqual([[], 0, undefined])
  expect(await site.evacuate({ leaveUnmovable: true })).toBe(0)
  expect(site.rooms()).toEqual({ db: 'a', gpu: 'b' })
  expect(site.printed()).toContain('VMs left on these nodes: 1')
  await expect(site.evacuate({ room: ['room-c'] })).rejects.toThrow('Rooms: room-a, room-b')
})

test('a second run follows the migrations of the first, and a failure is reported with its reason', async () => {
  const site = await siteWith({ slow: migrating('200000'), broken: migrating('fail') })
  expect(await site.evacuate({}, 0)).toBe(3)
  await eventually('one migration has failed', () =>
    JSON.stringify(site.bed.store.list('virtualmachineinstancemigrations')).includes('"Failed"'),
  )
  expect(await site.evacuate()).toBe(1)
  expect(site.printed()).toMatch(new RegExp(`vms/broken +b\\d +b\\d +migration failed: ${MIGRATION_FAILURE}`))
  expect([site.rooms(), site.migrations()]).toEqual([{ slow: 'a', broken: 'b' }, 3])
})

test('VMs that would not fit, or whose processor the other room lacks, are named in advance', async () => {
  const site = await siteWith({ db: {} })
  const patch = async (nodes: readonly string[], part: string, body: object) =>
    Promise.all(nodes.map(async (node) => site.bed.client.patchMerge(`/api/v1/nodes/${node}${part}`, body)))
  const feature = (prefix: string) => ({ metadata: { labels: { [`${prefix}.node.kubevirt.io/amx-tile`]: 'true' } } })
  await patch(['b1', 'b2'], '', feature('host-model-required-features'))
  expect(await site.evacuate()).toBe(1)
  expect(site.printed()).toContain('compatible processor (missing label: cpu-feature.node.kubevirt.io/amx-tile)')
  await patch(['a1'], '', feature('cpu-feature'))
  expect(await site.evacuate({ dryRun: true }), site.printed()).toBe(0)
  const containers = [{ name: 'main', image: 'example.com/app:1', resources: { requests: { memory: '1Pi' } } }]
  for (const nodeName of ['a1', 'a2'])
    site.bed.store.create('pods', { metadata: { namespace: 'vms', name: `large-${nodeName}` }, spec: { nodeName, containers } })
  expect(await site.evacuate()).toBe(1)
  expect(site.printed()).toContain('would not fit: no other node has enough free memory')
})

test('says so if all other nodes are fenced or in maintenance', async () => {
  const site = await siteWith({ db: {} })
  for (const node of ['a1', 'a2']) site.bed.taint(node, 'NoSchedule', FENCED_TAINT_KEY)
  expect(await site.evacuate({ dryRun: true })).toBe(1)
  expect(site.printed()).toContain('all other nodes are fenced or in maintenance')
})
