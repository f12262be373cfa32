/** Faults of a whole room, or of the link between the rooms. */
import { FENCED_TAINT_KEY } from '../../../../src/domain/failover/fence/names.ts'
import { upgradeWith } from '../lab/install.ts'
import { betweenRooms, podsToApiServer, toApiServer, toWitness } from '../lab/network.ts'
import { hasKilled, holdsForAll, machinesIn, mayRun, type NodeScenario, taintKeysOf } from './state.ts'
import { failOver, prepareOn, unfenceAll } from './steps.ts'

export const linkCut: NodeScenario = {
  name: 'link-cut',
  run: async (lab) => {
    const result = await failOver(lab, await prepareOn(lab, 'b1'), betweenRooms.cut)
    await betweenRooms.heal()
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, 'room-b'))}`
  },
}

/** The node reboots behind the cut before its timed proof, so its kubelet mounts the volumes of its held pods again. */
export const earlyReturn: NodeScenario = {
  name: 'early-return',
  run: async (lab) => {
    const [a1, b1] = [lab.machine('a1'), await prepareOn(lab, 'b1')]
    const result = await failOver(lab, b1, async () => {
      await betweenRooms.cut()
      await b1.powerOff()
      await lab.until('b1 is fenced', async () => (await taintKeysOf(lab, b1)).includes(FENCED_TAINT_KEY))
      // A slow boot must not miss the failover.
      await podsToApiServer(a1.room).cut()
      b1.powerOn()
      await lab.until('b1 has mounted the file system again', b1.hasMounted)
      await podsToApiServer(a1.room).heal()
    })
    await betweenRooms.heal()
    return `${result}; ${await unfenceAll(lab, [b1])}`
  },
}

/** No node has an instance, but hosts get a host agent only where a datastore is configured. */
const DATASTORE = { kind: 'command', instances: { 'database-1': 'one', 'database-2': 'two' }, program: ['false'] }

export const bootWithoutApi: NodeScenario = {
  name: 'boot-without-api',
  run: async (lab) => {
    await upgradeWith(lab, `--set-json 'config.datastore=${JSON.stringify(DATASTORE)}'`)
    const b1 = await prepareOn(lab, 'b1')
    const room = machinesIn(lab, b1.room)
    const hasLogged = async (text: string) => (await b1.shell('journalctl --boot --output cat --unit roomfence-host-agent')).includes(text)
    await lab.until('b1 has a host agent', async () => (await b1.shell('ls /var/lib/roomfence/boot-guard/agent')).includes('yaml'))
    const result = await failOver(lab, b1, () => Promise.all(room.map((machine) => machine.powerOff())))
    await toApiServer(b1.room).cut()
    for (const machine of room) machine.powerOn()
    await lab.until('the host agent runs', () => hasLogged('agent runs'))
    await toApiServer(b1.room).heal()
    await lab.until('the host agent has ended', () => hasLogged('the host agent ends'))
    await lab.until('the pods have taken over', () => holdsForAll(room, hasKilled))
    // A fenced node must not block a rolling update.
    await lab.workstation.type(
      'kubectl -n roomfence rollout restart ds/roomfence; kubectl -n roomfence rollout status ds/roomfence --timeout=5m',
    )
    return `${result}; ${await unfenceAll(lab, room)}`
  },
}

export const confirmDeadOnHost: NodeScenario = {
  name: 'confirm-dead',
  run: async (lab) => {
    const a1 = lab.machine('a1')
    const room = machinesIn(lab, 'room-b')
    const links = [toWitness, toApiServer(a1.room)]
    const result = await failOver(lab, await prepareOn(lab, 'b1'), async () => {
      for (const link of links) await link.cut()
      await Promise.all(room.map((machine) => machine.powerOff()))
      await lab.until('a1 has no permit', async () => !(await mayRun(a1)))
      await a1.shell('/var/lib/roomfence/roomfence confirm-dead --room room-b --by test-admin')
      await lab.until('a1 has a permit', () => mayRun(a1))
      for (const link of links) await link.heal()
    })
    return `${result}; ${await unfenceAll(lab, room)}`
  },
}
