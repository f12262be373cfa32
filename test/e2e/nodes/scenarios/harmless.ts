/** Events that must not cost a VM. */
import assert from 'node:assert/strict'
import { VM_IMAGE } from '../build/images.ts'
import { installByPage } from '../lab/install.ts'
import { betweenRooms, toWitness } from '../lab/network.ts'
import { HAS_FREEZE_MODE } from '../piraeus/piraeus-folder.ts'
import { FREEZE_MODE, setProperties } from '../piraeus/linstor-volumes.ts'
import { VMS } from '../vm/disks.ts'
import { agentPage, holdsForAll, inSeconds, isReady, mayRun, type NodeScenario, writingRuns } from './state.ts'
import { placeVms, prepareOn, undisturbed } from './steps.ts'

export const installation: NodeScenario = {
  name: 'installation',
  run: async (lab) => {
    // As the page advises for a preferred room with one node.
    await placeVms(lab, 'a1')
    return undisturbed(lab, async () => {
      await installByPage(lab)
      await lab.until('all nodes have a permit', () => holdsForAll(lab.machines, mayRun))
      if (HAS_FREEZE_MODE) await setProperties(FREEZE_MODE)
    })
  },
}

export const agentRestart: NodeScenario = {
  name: 'agent-restart',
  run: async (lab) => {
    const b1 = await prepareOn(lab, 'b1')
    return undisturbed(lab, async () => {
      await lab.workstation.type('kubectl -n roomfence delete pod --field-selector spec.nodeName=b1 -l app.kubernetes.io/component=agent')
      await lab.until('b1 has a permit again', () => mayRun(b1))
    })
  },
}

export const kubeletStop: NodeScenario = {
  name: 'kubelet-stop',
  run: async (lab) => {
    const b1 = await prepareOn(lab, 'b1')
    return undisturbed(lab, async () => {
      await b1.shell('systemctl stop kubelet')
      await lab.until('b1 is NotReady', async () => !(await isReady(lab, b1)))
      assert.ok(await mayRun(b1), 'b1 lost its permit')
      await b1.shell('systemctl start kubelet')
      await lab.until('b1 is Ready', () => isReady(lab, b1))
    })
  },
}

export const otherKubeletRoot: NodeScenario = {
  name: 'other-kubelet-root',
  run: async (lab) => {
    await prepareOn(lab, 'b1')
    const a1 = lab.machine('a1')
    const moveKubelet = (directory: string) => a1.shell(`echo KUBELET_DIRECTORY=${directory} >> /run/node.env; systemctl restart kubelet`)
    const blindness = async () => /^roomfence_containment_blind\{.*\} (\d)$/m.exec(await agentPage(a1, 'metrics'))?.[1]
    return undisturbed(lab, async () => {
      await moveKubelet('/srv/kubelet')
      const spec = { nodeName: 'a1', terminationGracePeriodSeconds: 1, containers: [{ name: 'sleep', image: VM_IMAGE }] }
      await lab.cluster.client.create('/api/v1/namespaces/default/pods', { metadata: { name: 'new' }, spec })
      await lab.until('the agent reports that it cannot see the pods', async () => (await blindness()) === '1')
      await moveKubelet('/var/lib/kubelet')
      await lab.until('the agent sees the pods again', async () => (await blindness()) === '0')
      await lab.cluster.kubectl('delete', 'pod', 'new')
    })
  },
}

export const noMajority: NodeScenario = {
  name: 'no-majority',
  run: async (lab) => {
    await prepareOn(lab, 'b1')
    const runs = lab.runs().length
    await toWitness.cut()
    await betweenRooms.cut()
    await lab.until('both guests are frozen', () => writingRuns(lab).length === 0)
    await betweenRooms.heal()
    const thawedMs = await lab.until('both guests write again', () => writingRuns(lab).length === VMS.length)
    // Any earlier, the witness would give its vote to the first room that asks.
    await toWitness.heal()
    assert.equal(lab.runs().length, runs, 'a guest was restarted')
    return `thawed ${inSeconds(thawedMs)} after the link healed`
  },
}
