/** virt-controller and virt-api are not in the lost room, but down while it is lost. */
import { expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import type { Bed, ObservedFailover } from './bed.ts'
import { kubevirtControl } from './kubevirt-control.ts'
import { phaseOf, vmisOf } from './kubevirt-objects.ts'
import { scene } from './lines.ts'
import { createStatefulSet, createVm } from './line-objects.ts'
import { DEAD_ROOM, LIVING_ROOM } from './world.ts'

interface ControlAway extends ObservedFailover {
  readonly result: FailoverResult
  readonly uids: ReadonlyMap<string, string>
  readonly phasesWhileAway: readonly string[]
  readonly eventWhileAway: readonly { readonly kind: string; readonly subject?: string }[]
  readonly fenceWhileAway: string
}

/** A write that was more than a dry run, and succeeded. */
const isTouch = ({ verb, path, isDryRun, outcome }: ObservedFailover['writes'][number]): boolean =>
  verb === 'patch' && path.includes('/virtualmachineinstances/') && !isDryRun && outcome === 'ok'

async function perform(bed: Bed): Promise<ControlAway> {
  const { api, namespace } = bed
  const control = await kubevirtControl(bed)
  await createVm(api, namespace, { name: 'first', room: DEAD_ROOM })
  await createVm(api, namespace, { name: 'second', room: DEAD_ROOM, runStrategy: 'Manual' })
  await createStatefulSet(api, namespace, { name: 'db', room: DEAD_ROOM, accessMode: 'ReadWriteOnce' })
  await bed.startVm('second')
  for (const name of ['first', 'second']) await bed.vmiRuns(name, DEAD_ROOM)
  await bed.podsRun('db', DEAD_ROOM)
  const uids = new Map((await vmisOf(bed)).map(({ metadata }) => [metadata.name, metadata.uid]))
  await control.killController()
  await control.killApi()
  await bed.powerOff()
  const observed = bed.failover()
  await bed.podsRun('db', LIVING_ROOM)
  // More than one round of steps: what the first came to has been reported by then.
  const inVain = (): number =>
    observed.writes.filter(({ path, outcome }) => path.endsWith('/virtualmachineinstances/first') && outcome !== 'ok').length
  await bed.until('KubeVirt was asked in vain, and again', () => inVain() > 2)
  const phasesWhileAway = (await vmisOf(bed)).map(phaseOf)
  const fenceWhileAway = (await bed.fence(observed.committed.id)).status?.phase ?? ''
  const eventWhileAway = [...observed.events]
  control.startApi()
  // A running virt-controller reconciles every instance, so none may be left to touch.
  await bed.until('an instance was touched', () => observed.writes.some(isTouch))
  await bed.log.settled()
  await control.startController()
  const result = await bed.ended(observed)
  await bed.log.settled()
  return { ...observed, result, uids, phasesWhileAway, eventWhileAway: eventWhileAway, fenceWhileAway }
}

export const kubevirtControlAway = scene<ControlAway>({
  name: 'kubevirt-control-away',
  perform,
  lines: [
    {
      id: 'kubevirt-away-others-served',
      claim:
        'while virt-api and virt-controller are away, other workloads move all the same, the VMs are waited for, and no event claims that the API server is away',
      check: async ({ phasesWhileAway, eventWhileAway, fenceWhileAway }) => {
        expect(phasesWhileAway).toEqual(['Running', 'Running'])
        // It depends on the machine whether KubeVirt has been away for long enough to call an operator.
        expect(['Acting', 'NeedsOperator']).toContain(fenceWhileAway)
        const reported = eventWhileAway.map(({ kind }) => kind)
        expect(reported).toContain('step-failed')
        expect(reported).not.toContain('api-unavailable')
      },
    },
    {
      id: 'kubevirt-away-touched',
      claim:
        'once virt-api answers a dry run again, instances that still count as Running are touched, so that virt-controller comes back to them',
      check: async ({ writes, uids }, bed) => {
        const touches = writes.filter(({ verb, path }) => verb === 'patch' && path.includes('/virtualmachineinstances/'))
        const failed = touches.filter(({ outcome }) => outcome !== 'ok')
        // No instance is written before a dry run said that it can be.
        expect(failed.length).toBeGreaterThan(0)
        expect(failed.every(({ isDryRun }) => isDryRun)).toBe(true)
        const written = touches.findIndex(isTouch)
        expect(written).toBeGreaterThan(0)
        expect(touches.slice(0, written).some(({ isDryRun, outcome }) => isDryRun && outcome === 'ok')).toBe(true)
        const touched = bed.log
          .changes('virtualmachineinstances')
          .filter(({ object }) => object.metadata.annotations?.['roomfence.io/touched'] !== undefined)
        expect(touched.length).toBeGreaterThan(0)
        expect(touched.every(({ object }) => [...uids.values()].includes(object.metadata.uid))).toBe(true)
      },
    },
    {
      id: 'kubevirt-away-and-back',
      claim: 'when KubeVirt is back every VM comes back, the Manual one by one start',
      check: async ({ result, uids, events }, bed) => {
        expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
        for (const name of ['first', 'second']) expect((await bed.vmiRuns(name, LIVING_ROOM)).metadata.uid).not.toBe(uids.get(name))
        expect(events.filter((event) => event.kind === 'step-done' && event.subject === `${bed.namespace}/second start`)).toHaveLength(1)
      },
    },
  ],
})
