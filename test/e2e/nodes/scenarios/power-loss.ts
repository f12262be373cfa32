/** A room loses power: with roomfence, and with the baseline that it is measured against. */
import { FENCED_TAINT_KEY } from '../../../../src/domain/failover/fence/names.ts'
import type { Lease, Pod } from '../../cluster/api/objects.ts'
import { until } from '../../../support/timing.ts'
import type { Machine } from '../lab/machines.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { VMS } from '../vm/disks.ts'
import { holdsForAll, inSeconds, isReady, machinesIn, type NodeScenario, taintKeysOf } from './state.ts'
import { failOver, placeVms, prepareOn, unfenceAll } from './steps.ts'

const OUT_OF_SERVICE = 'node.kubernetes.io/out-of-service'
const LEADERS = ['kube-controller-manager', 'kube-scheduler']

const holdersOf = ({ cluster }: Lab): Promise<readonly unknown[]> =>
  Promise.all(
    LEADERS.map(
      async (name) =>
        (await cluster.client.get<Lease>(`/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/${name}`)).spec.holderIdentity,
    ),
  )

/** Cuts the room's power, and reports when each phase of the failover ended. */
async function measure(lab: Lab, lost: Machine, hasLeaders: boolean, isDetected: () => Promise<boolean>): Promise<string> {
  const holders = await holdersOf(lab)
  const phases = {
    detected: isDetected,
    'out of service': async () => (await taintKeysOf(lab, lost)).includes(OUT_OF_SERVICE),
    ...(hasLeaders && { 'leaders elected': async () => (await holdersOf(lab)).every((holder) => holder && !holders.includes(holder)) }),
    scheduled: async () => {
      const pods = await lab.cluster.client.list<Pod>('/api/v1/namespaces/default/pods')
      return pods.filter(({ spec }) => (spec.nodeName ?? lost.name) !== lost.name).length === VMS.length
    },
  }
  const ends: string[] = []
  const result = await failOver(lab, lost, async () => {
    lab.print('  the fault')
    const startedMs = performance.now()
    await Promise.all(machinesIn(lab, lost.room).map((machine) => machine.powerOff()))
    // A new process waits for the Lease to expire, as a standby in the other room does.
    for (const name of hasLeaders ? LEADERS : []) {
      await lab.cluster.program(name).kill()
      lab.cluster.restart(name)
    }
    await Promise.all(
      Object.entries(phases).map(async ([phase, hasEnded]) => {
        await until(phase, 240_000, hasEnded, 250)
        ends.push(`${phase} ${inSeconds(performance.now() - startedMs)}`)
      }),
    )
  })
  return `${ends.join(', ')}; ${result}`
}

export const powerLoss = (hasLeaders: boolean): NodeScenario => ({
  name: hasLeaders ? 'power-loss-with-leaders' : 'power-loss',
  run: async (lab) => {
    const lost = await prepareOn(lab, 'a1')
    const result = await measure(lab, lost, hasLeaders, async () => (await taintKeysOf(lab, lost)).includes(FENCED_TAINT_KEY))
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, lost.room))}`
  },
})

/** Before roomfence is installed: sets the out-of-service taint as soon as the node is NotReady, without any proof. */
export const taintBaseline = (hasLeaders: boolean): NodeScenario => ({
  name: hasLeaders ? 'baseline-with-leaders' : 'baseline',
  run: async (lab) => {
    const lost = await placeVms(lab, 'a1')
    const room = machinesIn(lab, lost.room)
    const taint = (change: string) => lab.cluster.kubectl('taint', 'node', '--overwrite', ...room.map(({ name }) => name), change)
    const result = await measure(lab, lost, hasLeaders, async () => {
      if (await isReady(lab, lost)) return false
      await taint(`${OUT_OF_SERVICE}=nodeshutdown:NoExecute`)
      return true
    })
    for (const machine of room) machine.powerOn()
    await lab.until('the room is Ready', () => holdsForAll(room, (machine) => isReady(lab, machine)))
    await taint(`${OUT_OF_SERVICE}-`)
    return result
  },
})
