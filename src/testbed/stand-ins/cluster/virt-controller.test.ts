/** The KubeVirt stand-ins' rules: as tables for the pure part, as scenes for what the real controllers were seen to do about hanging, backoff, migration, hotplug. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { createTestbed, eventually, type Testbed } from '../../../../test/support/cluster-testbed.ts'
import { recordingsOf } from '../../../../test/support/recordings.ts'
import { type KubeObject } from '../apiserver/store.ts'
import { createVm, createVolume, DEMO_NAMESPACE, requestStart } from './fixtures.ts'
import { BOOT_ANNOTATION } from './node/virt-handler.ts'
import {
  amend,
  conditionOf,
  type Pod,
  read,
  readAll,
  type RunStrategy,
  type StateChangeRequest,
  type VirtualMachine,
  type VirtualMachineInstance,
  type VmiPhase,
} from './objects.ts'
import { type Action, backoffMs, openRequests, wantedAction } from './vm-controller.ts'
import { nextPhase } from './vmi-controller.ts'

const vmOf = (runStrategy: RunStrategy, stateChangeRequests: StateChangeRequest[] = [], seen = runStrategy): VirtualMachine =>
  ({ metadata: { name: 'vm' }, spec: { runStrategy }, status: { runStrategy: seen, stateChangeRequests } }) as unknown as VirtualMachine
const vmiOf = (phase: VmiPhase, isGoing = false): VirtualMachineInstance =>
  ({
    metadata: { name: 'vm', uid: 'old', ...(isGoing ? { deletionTimestamp: 'now' } : {}) },
    status: { phase },
  }) as unknown as VirtualMachineInstance

describe('a run strategy', () => {
  const start: Action = { start: true }
  const stop: Action = { stop: true }
  const restart: Action = { stop: true, andRestart: true }

  test.each<[RunStrategy, Action | undefined, Action | undefined, Action | undefined]>([
    // strategy, VMI Failed, VMI Succeeded, VMI object deleted by someone
    ['Always', stop, stop, start],
    ['RerunOnFailure', restart, stop, undefined],
    ['Manual', undefined, undefined, undefined],
    ['Once', undefined, undefined, start],
    ['Halted', stop, stop, undefined],
  ])('%s reacts to a failed, a succeeded and a missing instance as in the reference’s table', (strategy, failed, succeeded, missing) => {
    expect(wantedAction(vmOf(strategy), vmiOf('Failed'))).toEqual(failed)
    expect(wantedAction(vmOf(strategy), vmiOf('Succeeded'))).toEqual(succeeded)
    expect(wantedAction(vmOf(strategy), undefined)).toEqual(missing)
  })

  test('RerunOnFailure does not restart an instance that another client is deleting', () => {
    expect(wantedAction(vmOf('RerunOnFailure'), vmiOf('Failed', true))).toBeUndefined()
  })

  test('RerunOnFailure starts a VM that had another strategy before', () => {
    expect(wantedAction(vmOf('RerunOnFailure', [], 'Halted'), undefined)).toEqual(start)
  })

  test('Manual applies a queued stop and start only to the named instance', () => {
    const requests: StateChangeRequest[] = [{ action: 'Stop', uid: 'old' }, { action: 'Start' }]
    expect(wantedAction(vmOf('Manual', requests), vmiOf('Failed'))).toEqual(stop)
    expect(openRequests(requests, undefined)).toEqual([{ action: 'Start' }])
    expect(wantedAction(vmOf('Manual', [{ action: 'Start' }]), undefined)).toEqual(start)
    expect(wantedAction(vmOf('Manual', [{ action: 'Stop', uid: 'older' }]), vmiOf('Running'))).toBeUndefined()
  })

  test('a queued start waits for the terminating instance, and is completed by the new one', () => {
    expect(openRequests([{ action: 'Start' }], vmiOf('Failed', true))).toHaveLength(1)
    expect(openRequests([{ action: 'Start' }], vmiOf('Pending'))).toEqual([])
  })
})

describe('the start backoff', () => {
  test('grows with the square of the failures up to 300 s, plus up to 50 percent of jitter', () => {
    expect([1, 2, 3, 10].map((count) => backoffMs(count, 0))).toEqual([10_000, 40_000, 90_000, 300_000])
    expect(backoffMs(1, 1)).toBe(15_000)
  })
})

describe('an instance', () => {
  const podIn = (phase: string, isGoing = false) =>
    ({ metadata: isGoing ? { deletionTimestamp: 'now' } : {}, spec: {}, status: { phase } }) as unknown as Pod

  test('stays Running while its pod object exists, even Terminating or Failed, and fails when the pod is gone', () => {
    expect(nextPhase(vmiOf('Running'), podIn('Running', true))).toBeUndefined()
    expect(nextPhase(vmiOf('Running'), podIn('Failed'))).toBeUndefined()
    expect(nextPhase(vmiOf('Running'), undefined)).toBe('Failed')
  })

  test('that is not scheduled yet fails if its pod is terminating', () => {
    expect(nextPhase(vmiOf('Scheduling'), podIn('Pending', true))).toBe('Failed')
    expect(nextPhase(vmiOf('Scheduled'), podIn('Running', true))).toBeUndefined()
  })
})

describe('in a cluster', () => {
  let bed: Testbed
  beforeEach(() => {
    bed = createTestbed()
  })
  afterEach(() => bed.cluster.stop())

  const vm = (name: string) => read(bed.store, 'virtualmachines', DEMO_NAMESPACE, name)
  const vmi = (name: string) => read(bed.store, 'virtualmachineinstances', DEMO_NAMESPACE, name)
  const create = (name: string, runStrategy: RunStrategy, more: object = {}) =>
    createVm(bed.store, { name, runStrategy, replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b', ...more })
  const runsOn = (name: string, node: string) => () => vmi(name)?.status?.nodeName === node && vm(name)?.status?.ready === true && vmi(name)
  const launchersOf = (name: string) =>
    readAll(bed.store, 'pods', DEMO_NAMESPACE).filter(({ metadata }) => metadata.labels?.['vm.kubevirt.io/name'] === name)
  const fence = (): void => {
    bed.powerOff('room-b')
    for (const { name } of bed.room('room-b')) bed.taint(name, 'NoSchedule')
  }
  const forceDeleteLaunchers = (name: string): void => {
    for (const pod of launchersOf(name)) if (pod.spec.nodeName?.startsWith('b') === true) bed.forceDelete(pod)
  }

  test('deleting an instance on a dead node hangs; without its pod, Once restarts and RerunOnFailure needs a start', async () => {
    create('once', 'Once')
    create('rof', 'RerunOnFailure')
    await eventually('both run', () => runsOn('once', 'b1')() && runsOn('rof', 'b1')())
    fence()
    for (const name of ['once', 'rof']) bed.store.remove('virtualmachineinstances', DEMO_NAMESPACE, name)
    await eventually('Stopping', () => ['once', 'rof'].every((name) => vm(name)?.status?.printableStatus === 'Stopping'))
    const graces = () => launchersOf('rof').map(({ metadata }) => metadata.deletionGracePeriodSeconds)
    await eventually('its launcher is being deleted', () => !graces().includes(undefined))
    expect(graces()).toEqual([60])
    expect(vmi('rof')?.status?.phase).toBe('Running')
    for (const name of ['once', 'rof']) forceDeleteLaunchers(name)
    await eventually('once runs in room-a', runsOn('once', 'a1'))
    await eventually('rof has no instance', () => vmi('rof') === undefined && vm('rof')?.status?.printableStatus === 'Stopped')
    requestStart(bed.store, 'rof')
    await eventually('rof runs in room-a', runsOn('rof', 'a1'))
    expect(vm('rof')?.status?.stateChangeRequests).toBeUndefined()
  })

  test('a VM that was booting when its room failed waits in CrashLoopBackOff until startFailure is removed', async () => {
    bed.cluster.stop()
    // Slow enough that the backoff of 10 to 15 s cannot end during the test by itself.
    bed = createTestbed({ timeFactor: 0.05 })
    create('boot', 'Always', { instanceAnnotations: { [BOOT_ANNOTATION]: 'never' } })
    await eventually('boot is Scheduled', () => vmi('boot')?.status?.phase === 'Scheduled')
    const before = vmi('boot')?.metadata.uid
    fence()
    forceDeleteLaunchers('boot')
    await eventually('CrashLoopBackOff', () => vm('boot')?.status?.printableStatus === 'CrashLoopBackOff' && vmi('boot') === undefined)
    expect(vm('boot')?.status?.startFailure).toMatchObject({ consecutiveFailCount: 1, lastFailedVMIUID: before })
    amend(bed.store, 'virtualmachines', { namespace: DEMO_NAMESPACE, name: 'boot' }, ({ status }) => delete status?.startFailure)
    const after = await eventually('a new instance', () => vmi('boot'))
    expect(after.metadata.uid).not.toBe(before)
  })

  test('a Manual VM gets no backoff, and stays Failed', async () => {
    create('manual', 'Manual', { instanceAnnotations: { [BOOT_ANNOTATION]: 'never' } })
    requestStart(bed.store, 'manual')
    await eventually('Scheduled', () => vmi('manual')?.status?.phase === 'Scheduled')
    fence()
    forceDeleteLaunchers('manual')
    await eventually(
      'Failed and let go',
      () => vmi('manual')?.status?.phase === 'Failed' && vmi('manual')?.metadata.finalizers === undefined,
    )
    expect(vm('manual')?.status?.startFailure).toBeUndefined()
  })

  const migrate = async (name: string): Promise<void> => {
    const metadata = { generateName: `mig-${name}-`, namespace: DEMO_NAMESPACE }
    bed.store.create('virtualmachineinstancemigrations', { metadata, spec: { vmiName: name } })
    await eventually('the migration runs', () => readAll(bed.store, 'virtualmachineinstancemigrations')[0]?.status?.phase === 'Running')
    await eventually('the machine says so', () => vm(name)?.status?.printableStatus === 'Migrating')
  }
  const targetPod = () => readAll(bed.store, 'pods').find(({ metadata }) => metadata.labels?.['kubevirt.io/migrationJobUID'] !== undefined)

  test('a migration that loses its source also ends the target, and the VM restarts', async () => {
    create('moving', 'Always')
    const before = await eventually('it runs', runsOn('moving', 'b1'))
    await migrate('moving')
    const target = targetPod()
    expect(target?.spec.nodeName).toBe('a1')
    expect(bed.host('a1').started.find(({ uid }) => uid === target?.metadata.uid)?.vm).toBeUndefined()
    fence()
    forceDeleteLaunchers('moving')
    const after = await eventually('it runs in room-a', runsOn('moving', 'a1'))
    expect(after.metadata.uid).not.toBe(before.metadata.uid)
    expect(targetPod()).toBeUndefined()
    await eventually('the migration’s object is gone', () => readAll(bed.store, 'virtualmachineinstancemigrations').length === 0)
  })

  test('a migration that loses its target fails, and the VM keeps running on the source', async () => {
    create('moving', 'Always', { preferredRoom: 'room-a' })
    const before = await eventually('it runs', runsOn('moving', 'a1'))
    await migrate('moving')
    fence()
    forceDeleteLaunchers('moving')
    await eventually('Failed', () => vmi('moving')?.status?.migrationState?.failureReason === 'Target pod is down')
    await eventually('Running', () => vm('moving')?.status?.printableStatus === 'Running')
    expect(vmi('moving')?.metadata.uid).toBe(before.metadata.uid)
    expect(vmi('moving')?.status?.phase).toBe('Running')
  })

  test('a hotplug pod is recreated if it is deleted alone, and is removed with its launcher', async () => {
    createVolume(bed.store, { name: 'extra', replicaNodes: ['a1', 'b1'] })
    create('hot', 'Always')
    await eventually('it runs', runsOn('hot', 'b1'))
    const extra = { name: 'extra', persistentVolumeClaim: { claimName: 'extra', hotpluggable: true } }
    const target = { namespace: DEMO_NAMESPACE, name: 'hot' }
    amend(bed.store, 'virtualmachines', target, ({ spec }) => void spec.template.spec.volumes?.push(extra))
    amend(bed.store, 'virtualmachineinstances', target, ({ spec }) => void spec.volumes?.push(extra))
    const attachments = () => readAll(bed.store, 'pods').filter(({ metadata }) => metadata.name.startsWith('hp-volume-'))
    await eventually('plugged in', () => vmi('hot')?.status?.volumeStatus?.find(({ name }) => name === 'extra')?.phase === 'Ready')
    const [first] = attachments()
    expect(first?.spec.nodeName).toBe('b1')
    fence()
    if (first !== undefined) bed.forceDelete(first)
    await eventually('a second one', () => attachments().some(({ metadata }) => metadata.uid !== first?.metadata.uid))
    forceDeleteLaunchers('hot')
    await eventually('it runs in room-a', runsOn('hot', 'a1'))
    await eventually('with its volume', () => attachments().length === 1 && attachments()[0]?.spec.nodeName === 'a1')
  })

  test('after a graceful guest shutdown, Always restarts and RerunOnFailure stays down', async () => {
    create('always', 'Always')
    create('rof', 'RerunOnFailure')
    const before = await eventually('both run', () => runsOn('rof', 'b1')() && runsOn('always', 'b1')())
    for (const name of ['always', 'rof'])
      for (const { metadata } of launchersOf(name)) bed.store.remove('pods', DEMO_NAMESPACE, metadata.name)
    await eventually('always runs again', () => runsOn('always', 'b1')() && vmi('always')?.metadata.uid !== before.metadata.uid)
    await eventually('rof is down', () => vmi('rof') === undefined && vm('rof')?.status?.printableStatus === 'Stopped')
  })
})

/** One life of an object: its notable states, in order, each once. */
interface Life {
  readonly vmi: string[][]
  readonly pods: string[][]
  readonly vm: Readonly<Record<string, string[]>>
}
type Change = { type: string; kind: string; object: KubeObject }

const pushNew = (list: string[], state: string | undefined): void => {
  if (state !== undefined && list.at(-1) !== state) list.push(state)
}

/**
 * What was seen, per object and per field. Each field's own order is fixed in the real controllers, while the two of them race for the
 * order between an instance's finalizers and its machine's status: the two recorded runs of this scenario differ in just that.
 */
function digest(changes: readonly Change[]): Life {
  const instances = new Map<string, string[]>()
  const pods = new Map<string, string[]>()
  const vm: Record<string, string[]> = { printableStatus: [], requests: [], created: [], ready: [], reason: [] }
  for (const { type, kind, object } of changes) {
    const { uid, deletionTimestamp, deletionGracePeriodSeconds } = object.metadata
    if (kind === 'VirtualMachineInstance') {
      const seen = instances.get(uid) ?? []
      instances.set(uid, seen)
      const { status = {} } = object as VirtualMachineInstance
      const ready = conditionOf({ status }, 'Ready')
      const isLeaving = deletionTimestamp !== undefined ? ' deleting' : ''
      if (type === 'DELETED') pushNew(seen, `gone ${status.phase ?? ''}`)
      // Where status is apart from the object, an instance is there for a moment without one.
      else if (status.phase !== undefined) pushNew(seen, `${status.phase} ${ready?.status ?? '-'}/${ready?.reason ?? '-'}${isLeaving}`)
    } else if (kind === 'Pod') {
      const seen = pods.get(uid) ?? []
      pods.set(uid, seen)
      const { spec, status } = object as Pod
      if (type === 'DELETED') pushNew(seen, `gone ${status?.phase ?? ''}`)
      else {
        const room = spec.nodeName === undefined ? 'unbound' : spec.nodeName.replace(/^(room-)?([ab]).*/, 'room-$2')
        pushNew(seen, `${status?.phase ?? ''} ${room}${deletionTimestamp === undefined ? '' : ` grace ${deletionGracePeriodSeconds}`}`)
      }
    } else if (kind === 'VirtualMachine') {
      const { status = {} } = object as VirtualMachine
      pushNew(vm['printableStatus'] ?? [], status.printableStatus)
      pushNew(vm['requests'] ?? [], (status.stateChangeRequests ?? []).map(({ action }) => action).join())
      pushNew(vm['created'] ?? [], String(status.created ?? false))
      pushNew(vm['ready'] ?? [], String(status.ready ?? false))
      pushNew(vm['reason'] ?? [], conditionOf({ status }, 'Ready')?.reason ?? '-')
    }
  }
  return { vmi: [...instances.values()], pods: [...pods.values()], vm }
}

const recordings = recordingsOf('kubevirt/fixtures')

const strategies = { always: 'Always', rof: 'RerunOnFailure', manual: 'Manual', once: 'Once', halted: 'Halted' } as const

/** The recording's taint came 10 s after the power loss; before it, all the machines ran in room-b. */
function recorded(name: string): Life {
  const lines = readFileSync(join(recordings, `b_nosched.${name}.jsonl`), 'utf8')
    .trim()
    .split('\n')
  return digest(lines.map((line) => JSON.parse(line) as Change))
}

async function replayed(bed: Testbed): Promise<Record<string, Life>> {
  const changes = new Map<string, Change[]>()
  bed.store.onChange(({ type, object }) => {
    const name = object.metadata.labels?.['vm.kubevirt.io/name'] ?? object.metadata.name
    if (object.metadata.namespace !== DEMO_NAMESPACE) return
    changes.set(name, [...(changes.get(name) ?? []), { type, kind: object.kind, object }])
  })
  for (const [name, runStrategy] of Object.entries(strategies)) {
    createVm(bed.store, { name, runStrategy, replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  }
  requestStart(bed.store, 'manual')
  const running = (names: readonly string[], room: string) => () => {
    const vms = readAll(bed.store, 'virtualmachines', DEMO_NAMESPACE).filter(({ metadata }) => names.includes(metadata.name))
    const vmis = readAll(bed.store, 'virtualmachineinstances', DEMO_NAMESPACE)
    const isThere = ({ metadata }: VirtualMachine) =>
      vmis.some((vmi) => vmi.metadata.name === metadata.name && bed.hosts.get(vmi.status?.nodeName ?? '')?.room === room)
    return vms.length === names.length && vms.every((vm) => vm.status?.ready === true && isThere(vm))
  }
  await eventually('all run in room-b', running(['always', 'rof', 'manual', 'once'], 'room-b'))
  bed.powerOff('room-b')
  const launchers = [...bed.podsOf('b1'), ...bed.podsOf('b2')]
  for (const { name } of bed.room('room-b')) bed.taint(name, 'NoSchedule')
  for (const pod of launchers) bed.forceDelete(pod)
  await eventually('always and rof run in room-a', running(['always', 'rof'], 'room-a'))
  await eventually('manual and once have let go', () =>
    ['manual', 'once'].every((name) => bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, name)?.metadata.finalizers === undefined),
  )
  return Object.fromEntries([...changes].map(([name, seen]) => [name, digest(seen)]))
}

describe('a dead room with out-of-service:NoSchedule and force-deleted launchers', () => {
  let bed: Testbed | undefined
  afterEach(() => bed?.cluster.stop())

  test('takes every run strategy through the states recorded from the real controllers', async () => {
    bed = createTestbed()
    const lives = await replayed(bed)
    for (const name of Object.keys(strategies)) {
      const { vmi, pods, vm } = recorded(name)
      const life = lives[name]
      expect(life?.vmi, `${name}: instances`).toEqual(vmi)
      expect(life?.pods, `${name}: pods`).toEqual(pods)
      expect(life?.vm['printableStatus'], `${name}: printableStatus`).toEqual(vm['printableStatus'])
      expect(life?.vm['requests'], `${name}: stateChangeRequests`).toEqual(vm['requests'])
      expect(life?.vm['ready'], `${name}: ready`).toEqual(vm['ready'])
      expect(life?.vm['created'], `${name}: created`).toEqual(vm['created'])
    }
  })
})
