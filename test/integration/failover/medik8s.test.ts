/** Medik8s beside the failover: on the embedded cluster, with Nodes as its real managers left them. */
import { afterEach, describe, expect, test } from 'vitest'
import { createVm, DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { EXCLUDE_LABEL } from '../../../src/domain/failover/fence/names.ts'
import { takeAwayLeftovers } from '../../../src/domain/unfence/leftovers.ts'
import { planFailover } from '../../../src/domain/failover/plan/plan.ts'
import { nodeView, paths, type Taint } from '../../../src/lib/kubernetes/resources.ts'
import { createFailoverBed, eventually, type FailoverBed, roomB, unfenceRoomB, testClock } from '../../support/failover-bed.ts'
import { exampleInput, exampleLauncher, exampleRecord } from '../../support/failover-examples.ts'
import { changesOf } from '../../support/medik8s-recordings.ts'
import { first } from '../../support/protocol-states.ts'
import { recordingsOf } from '../../support/recordings.ts'

let bed: FailoverBed | undefined
afterEach(async () => bed?.close())

const recordings = recordingsOf('medik8s')
/** As SelfNodeRemediation has them on a dead node while it evicts what is there. */
const theirs = (): readonly Taint[] => {
  const nodes = changesOf(recordings, 'd-ours-first').filter(({ kind }) => kind === 'Node')
  const isAtWork = ({ taints }: ReturnType<typeof nodeView>): boolean => taints.some(({ value }) => value === 'nodeshutdown')
  const found = nodes.map(({ object }) => nodeView(object)).find(isAtWork)
  return (found?.taints ?? []).filter(({ key, value }) => key.startsWith('remediation.medik8s.io/') || value === 'nodeshutdown')
}

async function bedWithMedik8s(): Promise<FailoverBed> {
  const made = await createFailoverBed()
  const kinds = { 'remediation.medik8s.io': 'NodeHealthCheck', 'self-node-remediation.medik8s.io': 'SelfNodeRemediationTemplate' }
  for (const [group, kind] of Object.entries(kinds)) {
    const plural = `${kind.toLowerCase()}s`
    made.store.create('customresourcedefinitions', {
      metadata: { name: `${plural}.${group}` },
      spec: {
        group,
        scope: 'Cluster',
        names: { plural, singular: kind.toLowerCase(), kind, listKind: `${kind}List` },
        versions: [
          {
            name: 'v1alpha1',
            served: true,
            storage: true,
            schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
          },
        ],
      },
    })
  }
  bed = made
  return made
}

const nodeOf = async ({ client }: FailoverBed, name: string) => nodeView(await client.get(paths.node(name)))
const powerOn = (made: FailoverBed): void => {
  for (const host of made.room('room-b')) {
    host.setPower(true)
    made.cluster.hostChanged(host.name)
  }
}

describe('where Medik8s is installed', () => {
  test('it leaves fenced nodes alone until they are un-fenced; a label of an operator stays', async () => {
    const made = await bedWithMedik8s()
    await made.client.patchMerge(paths.node('b2'), { metadata: { labels: { [EXCLUDE_LABEL]: 'true' } } })
    made.powerOff('room-b')
    await made.start().done
    expect((await nodeOf(made, 'b1')).labels[EXCLUDE_LABEL]).toBe('true')
    powerOn(made)
    expect(await unfenceRoomB(made)).toMatchObject({ outcome: 'unfenced' })
    const [b1, b2] = [await nodeOf(made, 'b1'), await nodeOf(made, 'b2')]
    expect([b1, b2].map(({ labels }) => labels[EXCLUDE_LABEL])).toEqual([undefined, 'true'])
    expect(Object.keys(b1.annotations)).not.toContain('roomfence.io/excluded-from-remediation')
  })

  test('it is not stopped half way, and a node on which it is at work is not un-fenced, unless by force', async () => {
    const made = await bedWithMedik8s()
    const begun = { key: 'remediation.medik8s.io/self-node-remediation', effect: 'NoSchedule' }
    await made.client.patchMerge(paths.node('b1'), { spec: { taints: [begun] } })
    made.powerOff('room-b')
    await made.start().done
    expect((await nodeOf(made, 'b1')).labels[EXCLUDE_LABEL]).toBeUndefined()
    expect((await nodeOf(made, 'b2')).labels[EXCLUDE_LABEL]).toBe('true')
    powerOn(made)
    expect(await unfenceRoomB(made)).toMatchObject({ outcome: 'rejected', checks: [{ node: 'b1', check: 'remediation' }] })
    expect(await unfenceRoomB(made, { isForced: true })).toMatchObject({ outcome: 'unfenced' })
  })

  test('taints that it put back after an un-fence are taken away again, and who un-fenced the node stands there still', async () => {
    const made = await bedWithMedik8s()
    made.powerOff('room-b')
    await made.start().done
    const { taints } = await nodeOf(made, 'b1')
    powerOn(made)
    await unfenceRoomB(made, { by: 'ada' })
    await made.client.patchMerge(paths.node('b1'), { spec: { taints } })
    const later = { ...first, clusterId: roomB.clusterId, epoch: (roomB.epoch + 3) as typeof roomB.epoch }
    const found: unknown[] = []
    await takeAwayLeftovers({
      client: made.client,
      clock: testClock,
      membership: later,
      isClosingStorage: false,
      isUnderWay: () => false,
      onFound: (one) => found.push(one),
      signal: new AbortController().signal,
    })
    const b1 = await nodeOf(made, 'b1')
    expect(found).toMatchObject([{ node: 'b1', isKnown: true }])
    expect(b1.taints.filter(({ key }) => key.includes('fenced') || key.includes('out-of-service'))).toEqual([])
    expect(b1.annotations['roomfence.io/unfenced']).toContain('by ada')
  })
})

test('where it is not, no Node gets a label', async () => {
  bed = await createFailoverBed()
  bed.powerOff('room-b')
  await bed.start().done
  expect((await nodeOf(bed, 'b1')).labels[EXCLUDE_LABEL]).toBeUndefined()
})

describe('what SelfNodeRemediation evicts', () => {
  test('is not what a fence holds: the pod stays, as it did beside the real one', async () => {
    const made = await createFailoverBed()
    bed = made
    createVm(made.store, { name: 'held', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
    const instance = () =>
      made.store.get('virtualmachineinstances', DEMO_NAMESPACE, 'held')?.['status'] as { nodeName?: string; phase?: string }
    await eventually('it runs', () => instance()?.phase === 'Running')
    made.powerOff('room-b')
    made.start({ dataGate: () => ({ isOpen: false, reason: 'no good replica' }) })
    const launcher = () => made.store.list('pods').find(({ metadata }) => metadata.name.startsWith('virt-launcher-held'))
    const tolerations = () => (launcher()?.['spec'] as { tolerations?: { key?: string }[] })?.tolerations ?? []
    await eventually('it is immune', () => tolerations().some(({ key }) => key === 'node.kubernetes.io/out-of-service'))
    made.cluster.startController('taint-eviction')
    const { taints } = await nodeOf(made, 'b1')
    await made.client.patchMerge(paths.node('b1'), { spec: { taints: [...taints, ...theirs()] } })
    await new Promise((resolve) => setTimeout(resolve, 500))
    expect(launcher()?.metadata.deletionTimestamp).toBeUndefined()
  })

  const nodesWith = (taints: readonly Taint[]) =>
    new Map([...exampleInput().snapshot.nodes].map(([name, node]) => [name, { ...node, taints }] as const))

  test('is named as a danger where it must stay and does not tolerate that, and as moved once it is gone', () => {
    const held = exampleRecord('db', { kind: 'Pod', node: 'b1', state: 'skipped' })
    const optedOut = exampleLauncher('one', { annotations: { 'roomfence.io/opt-out': 'true' } })
    const before = planFailover(exampleInput({ vms: ['one'], snapshot: { nodes: nodesWith(theirs()), pods: [optedOut] } })).status
    expect(before.stuck).toEqual([
      'the taint node.kubernetes.io/out-of-service=nodeshutdown:NoExecute from another controller on b1 evicts a pod that must stay: apps/launcher-one',
    ])
    const recorded = { ...exampleInput().snapshot.recorded, workloads: [held] }
    const after = planFailover(exampleInput({ isoTime: 'now', snapshot: { nodes: nodesWith(theirs()), recorded } })).status
    expect(after.workloads).toMatchObject([{ state: 'moved', at: 'now', reason: expect.stringContaining('nodeshutdown:NoExecute on b1') }])
  })
})

test('a pod that was to stay is moved by Medik8s while its node is dead; once the node is back, it has ended there', () => {
  const taints = [{ key: 'remediation.medik8s.io/self-node-remediation', effect: 'NoSchedule' }]
  const { snapshot } = exampleInput()
  const workloads = [exampleRecord('db', { kind: 'Pod', node: 'b1', state: 'held' })]
  const stateWhere = (isReady: boolean) => {
    const nodes = new Map([...snapshot.nodes].map(([name, node]) => [name, { ...node, taints, isReady }] as const))
    return planFailover(exampleInput({ snapshot: { nodes, recorded: { ...snapshot.recorded, workloads } } })).status.workloads[0]?.state
  }
  expect([stateWhere(false), stateWhere(true)]).toEqual(['moved', 'cleared'])
})

test('a node that holds something stays in service while a template would delete all its pods', () => {
  const plan = (deletesPodsBy: string | undefined) =>
    planFailover(
      exampleInput({
        vms: ['one'],
        dataGate: () => ({ isOpen: false, reason: 'no good replica' }),
        snapshot: { medik8s: { deletesPodsBy }, pods: [exampleLauncher('one', { tolerations: [{ operator: 'Exists' }] })] },
      }),
    )
  const isOut = (by: string | undefined) => plan(by).stages.some(({ name, steps }) => name === 'out of service' && steps.length === 2)
  expect([isOut(undefined), isOut('medik8s/deletion')]).toEqual([true, false])
  expect(plan('medik8s/deletion').status.nodes[0]?.waitingFor).toContain('Medik8s may delete it (medik8s/deletion)')
})
