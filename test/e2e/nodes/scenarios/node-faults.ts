/** Faults of one node or of its agent. */
import assert from 'node:assert/strict'
import { podsToApiServer } from '../lab/network.ts'
import { VMS } from '../vm/disks.ts'
import { AGENT_PROCESS, agentPage, bootIdOf, hasKilled, isReady, mayRun, type NodeScenario, writingRuns } from './state.ts'
import { failOver, prepareOn, unfenceAll } from './steps.ts'

/**
 * The watchdog must reset the node. The other room's agents cannot reach the API server until the node is back, so the VMs are still bound to
 * the node when it boots. The boot guard must keep them from writing, and the failover must wait for the unmount.
 */
const resetAfter = (name: string, command: string): NodeScenario => ({
  name,
  run: async (lab) => {
    const a1 = await prepareOn(lab, 'a1')
    const boot = await bootIdOf(a1)
    const runsOnNode = (): number => lab.runs().filter(({ node }) => node === a1.name).length
    const before = runsOnNode()
    const resetsBefore = a1.resets.length
    const result = await failOver(lab, a1, async () => {
      await podsToApiServer('room-b').cut()
      await a1.shell(command)
      await lab.until('both guests have stopped', () => writingRuns(lab).length === 0)
      await lab.until('a1 was reset', async () => (await bootIdOf(a1)) !== boot)
      await lab.until('the agent of a1 knows of its fence', async () => (await agentPage(a1, 'readyz')).includes('fenced'))
      await lab.until('a1 has mounted the file system again', a1.hasMounted)
      await podsToApiServer('room-b').heal()
    })
    assert.deepEqual(a1.resets.slice(resetsBefore), ['watchdog'], 'a1 must be reset once, by its watchdog')
    assert.equal(runsOnNode(), before, 'a guest wrote on a1 after the reset, without a permit')
    return `${result}; ${await unfenceAll(lab, [a1])}`
  },
})

/** The kubelet is stopped first, or it might restart the agent in time. */
export const agentKilled = resetAfter('agent-killed', `systemctl kill --signal STOP kubelet; pkill -KILL -f ${AGENT_PROCESS}`)
export const agentHung = resetAfter('agent-hung', `pkill -STOP -f ${AGENT_PROCESS}`)

export const outOfMemory: NodeScenario = {
  name: 'out-of-memory',
  run: async (lab) => {
    const b1 = await prepareOn(lab, 'b1')
    const boot = await bootIdOf(b1)
    await assert.rejects(b1.shell(`systemd-run --quiet --wait perl -e 'push @taken, $count++ x 1e8 while 1'`))
    await lab.until('b1 has a permit, or is fenced', async () => (await mayRun(b1)) || hasKilled(b1))
    await lab.until('both guests write', () => writingRuns(lab).length === VMS.length)
    const fence = (await mayRun(b1)) ? 'not fenced' : await unfenceAll(lab, [b1])
    return `${(await bootIdOf(b1)) === boot ? 'not reset' : 'reset'}; ${fence}`
  },
}

/** No watchdog runs in a paused machine, so it may write when it continues. Damage is measured here, and is no failure. */
export const machinePaused: NodeScenario = {
  name: 'machine-paused',
  run: async (lab) => {
    const b1 = await prepareOn(lab, 'b1')
    const result = await failOver(lab, b1, () => b1.signal('SIGSTOP'))
    b1.signal('SIGCONT')
    return `${result}; ${await unfenceAll(lab, [b1])}; ${lab.takeDamage().filter((one) => one.includes('record')).length} records overwritten when it continued`
  },
}

const GRACEFUL = String.raw`printf 'shutdownGracePeriod: 30s\nshutdownGracePeriodCriticalPods: 20s\n' >> /etc/kubernetes/kubelet.yaml`

export const hostShutdown = (isGraceful: boolean): NodeScenario => ({
  name: isGraceful ? 'graceful-shutdown' : 'shutdown',
  run: async (lab) => {
    const b1 = await prepareOn(lab, 'b1')
    // The unit is otherwise active only from the first boot after the installation.
    await b1.shell('systemctl daemon-reload; systemctl start roomfence-host-stop')
    if (isGraceful) {
      await b1.shell(`${GRACEFUL}; systemctl restart kubelet`)
      await lab.until(
        'the kubelet delays shutdowns',
        async () => (await b1.shell('systemd-inhibit')).includes('kubelet') && isReady(lab, b1),
      )
    }
    const result = await failOver(lab, b1, () => b1.shell('systemctl poweroff').catch(() => ''))
    const consented = await lab.cluster.kubectl('get', 'fences', '--sort-by=.spec.epoch', '-o=jsonpath={.items[-1].spec.consented}')
    assert.match(consented, /b1/, 'b1 did not consent to its fence')
    await lab.until('b1 is off', () => !b1.isOn())
    return `${result}; ${await unfenceAll(lab, [b1])}`
  },
})
