/** VMs come back in waves with the readiness gate, and a Once VM by policy. */
import { expect } from 'vitest'
import { defaultFailoverConfig } from '../../support/failover-examples.ts'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import type { Bed, ObservedFailover } from './bed.ts'
import { scene } from './lines.ts'
import { createVm } from './line-objects.ts'
import { DEAD_ROOM, LIVING_ROOM } from './world.ts'

/** VMs of equal priority restart in the order of their names. */
const vms = ['alpha', 'beta', 'delta', 'gamma', 'omega'] as const

async function perform(bed: Bed): Promise<ObservedFailover & { readonly result: FailoverResult; readonly onceUid: string }> {
  for (const name of vms)
    await createVm(bed.api, bed.namespace, {
      name,
      room: DEAD_ROOM,
      runStrategy: name === 'omega' ? 'Once' : 'Always',
      annotations: { 'roomfence.io/priority': name === 'omega' ? '40' : '50' },
    })
  for (const name of vms) await bed.vmiRuns(name, DEAD_ROOM)
  const onceUid = (await bed.vmiRuns('omega', DEAD_ROOM)).metadata.uid
  bed.withoutEviction()
  await bed.powerOff()
  const observed = await bed.failedOver({ config: { waveSize: 2, waveReadinessGate: true, onceVms: 'restart' } })
  return { ...observed, onceUid }
}

export const orderWaves = scene({
  name: 'waves',
  perform,
  lines: [
    {
      id: 'order-wave-size-and-readiness-gate',
      claim:
        'with the readiness gate a wave of VMs is deleted only when every VM of the wave before runs again; the wave’s size can be set, and is 20 by default',
      check: ({ result, events }, { namespace }) => {
        expect(result.outcome).toBe('finished')
        const reported = events.flatMap((event) =>
          event.kind === 'vm-ordered' || event.kind === 'vm-running'
            ? [`${event.kind.slice(3)} ${event.vm.slice(namespace.length + 1)}`]
            : [],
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
      },
    },
    {
      id: 'order-waves-in-the-cluster',
      claim: 'the API server saw it so, too: no launcher of a wave is deleted before the instances of the wave before are Running',
      check: (_, bed) => {
        const { log, namespace } = bed
        const isRunningThere = (object: unknown): boolean => {
          const { phase, nodeName } = (object as { status?: { phase?: string; nodeName?: string } }).status ?? {}
          return phase === 'Running' && bed.roomOf(nodeName) === LIVING_ROOM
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
      },
    },
    {
      id: 'kubevirt-once-restarted-by-policy',
      claim: 'a VM of strategy Once runs again where the policy says so: its failed instance, and no other, is deleted by uid',
      check: async ({ writes, onceUid }, bed) => {
        const deletes = writes.filter(({ verb, path }) => verb === 'delete' && path.includes('/virtualmachineinstances/'))
        expect(deletes.map(({ path, body }) => [path.slice(path.lastIndexOf('/') + 1), (body as { uid: string }).uid])).toEqual([
          ['omega', onceUid],
        ])
        expect((await bed.vmiRuns('omega', LIVING_ROOM)).metadata.uid).not.toBe(onceUid)
      },
    },
  ],
})
