/** VMs come back in waves with the readiness gate, and a Once VM by policy. */
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { defaultFailoverConfig } from '../../support/failover-examples.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createVm } from './harness/objects.ts'

/** VMs of equal priority restart in the order of their names. */
const vms = ['alpha', 'beta', 'delta', 'gamma', 'omega'] as const

async function setup(cluster: Cluster): Promise<ObservedFailover & { readonly result: FailoverResult; readonly onceUid: string }> {
  for (const name of vms)
    await createVm(cluster.api, cluster.namespace, {
      name,
      room: LOST_ROOM,
      runStrategy: name === 'omega' ? 'Once' : 'Always',
      annotations: { 'roomfence.io/priority': name === 'omega' ? '40' : '50' },
    })
  for (const name of vms) await cluster.vmiRuns(name, LOST_ROOM)
  const onceUid = (await cluster.vmiRuns('omega', LOST_ROOM)).metadata.uid
  cluster.withoutEviction()
  await cluster.powerOff()
  const observed = await cluster.failedOver({ config: { waveSize: 2, waveReadinessGate: true, onceVms: 'restart' } })
  return { ...observed, onceUid }
}

describe('waves with the readiness gate', () => {
  const test = sharedCluster('waves', setup)

  test('order-wave-size-and-readiness-gate: with the readiness gate, a wave is deleted only when the previous wave runs', ({
    observed: { result, events },
    cluster: { namespace },
  }) => {
    expect(result.outcome).toBe('finished')
    const reported = events.flatMap((event) =>
      event.kind === 'vm-ordered' || event.kind === 'vm-running' ? [`${event.kind.slice(3)} ${event.vm.slice(namespace.length + 1)}`] : [],
    )
    const waves = [vms.slice(0, 2), vms.slice(2, 4), vms.slice(4)]
    // within a wave the order is open
    const ofEach = waves.flatMap((wave) => [
      wave.map((name) => `ordered ${name}`).toSorted(),
      wave.map((name) => `running ${name}`).toSorted(),
    ])
    const seen: string[][] = []
    for (const wanted of ofEach) seen.push(reported.slice(seen.flat().length, seen.flat().length + wanted.length).toSorted())
    expect(seen).toEqual(ofEach)
    expect([defaultFailoverConfig.waveSize, defaultFailoverConfig.waveReadinessGate]).toEqual([20, false])
  })

  test('order-waves-in-the-cluster: the API server sees no launcher deleted before the previous wave runs', ({ cluster }) => {
    const { log, namespace } = cluster
    const isRunningThere = (object: unknown): boolean => {
      const { phase, nodeName } = (object as { status?: { phase?: string; nodeName?: string } }).status ?? {}
      return phase === 'Running' && cluster.roomOf(nodeName) === SURVIVING_ROOM
    }
    const runsSince = (name: string): number =>
      log
        .changes('virtualmachineinstances')
        .find(({ object }) => object.metadata.name === name && object.metadata.namespace === namespace && isRunningThere(object))
        ?.version ?? Infinity
    const deletedAt = (name: string): number =>
      log.changes('pods').find(({ type, object }) => type === 'DELETED' && object.metadata.labels?.['vm.kubevirt.io/name'] === name)
        ?.version ?? -1
    expect(Math.min(deletedAt('delta'), deletedAt('gamma'))).toBeGreaterThan(Math.max(runsSince('alpha'), runsSince('beta')))
    expect(deletedAt('omega')).toBeGreaterThan(Math.max(runsSince('delta'), runsSince('gamma')))
  })

  test('kubevirt-once-restarted-by-policy: with onceVms restart, only the failed instance of a Once VM is deleted', async ({
    observed: { writes, onceUid },
    cluster,
  }) => {
    const deletes = writes.filter(({ verb, path }) => verb === 'delete' && path.includes('/virtualmachineinstances/'))
    expect(deletes.map(({ path, body }) => [path.slice(path.lastIndexOf('/') + 1), (body as { uid: string }).uid])).toEqual([
      ['omega', onceUid],
    ])
    expect((await cluster.vmiRuns('omega', SURVIVING_ROOM)).metadata.uid).not.toBe(onceUid)
  })
})
