/** A VirtualMachine under KubeVirt's own virt-handler and virt-launcher loses its room, and must return with every record. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { createAuthority } from '../../../../src/lib/tls.ts'
import { type VirtualMachineInstance, vmisPath } from '../../cluster/api/objects.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSeconds, machinesIn, type NodeScenario, writingRuns } from './state.ts'
import { unfenceAll } from './steps.ts'

const manifest = (name: string): string => join(import.meta.dirname, '../vm', name)

async function startHandlers({ cluster, machines, until }: Lab): Promise<void> {
  // virt-handler needs a certificate to start. Nothing connects to it here.
  const { certificatePem, keyPem } = createAuthority('virt-handler').server('virt-handler', ['localhost'])
  const stringData = { 'tls.crt': certificatePem, 'tls.key': keyPem }
  await cluster.client.create('/api/v1/namespaces/kubevirt/secrets', { metadata: { name: 'virt-handler' }, stringData })
  const storage = { 'ephemeral-storage': '1Gi' }
  for (const { name } of machines)
    await cluster.client.patch(`/api/v1/nodes/${name}/status`, { status: { capacity: storage, allocatable: storage } })
  await cluster.kubectl('create', '--filename', manifest('virt-handler.yaml'))
  await until(
    'all nodes accept VMs',
    async () => (await cluster.kubectl('get', 'nodes', '-o=name', '-l=kubevirt.io/schedulable!=true')) === '',
  )
}

export const kubeVirtPowerLoss: NodeScenario = {
  name: 'kubevirt',
  run: async (lab) => {
    const { cluster } = lab
    const runningOn = async (): Promise<string | undefined> => {
      const [vmi] = await cluster.client.list<VirtualMachineInstance>(vmisPath('default'))
      return vmi?.status.phase === 'Running' && writingRuns(lab).length === 1 ? vmi.status.nodeName : undefined
    }
    // The VirtualMachine continues on the disk of the plain guest.
    await cluster.kubectl('delete', 'statefulsets', '--all', '--cascade=foreground')
    await startHandlers(lab)
    await cluster.kubectl('create', '--filename', manifest('virtual-machine.yaml'))
    let node: string | undefined
    await lab.until('the VirtualMachine runs and writes', async () => (node = await runningOn()) !== undefined)
    const room = machinesIn(lab, lab.machine(node ?? '').room)
    const lostMs = performance.now()
    await Promise.all(room.map((machine) => machine.powerOff()))
    await lab.until('it runs and writes in the other room', async () => ![undefined, node].includes(await runningOn()))
    const firstMs = writingRuns(lab)[0]?.firstMs ?? 0
    assert.ok(firstMs > lostMs, 'the guest was not restarted')
    return `the guest writes again after ${inSeconds(firstMs - lostMs)}; ${await unfenceAll(lab, room)}`
  },
}
