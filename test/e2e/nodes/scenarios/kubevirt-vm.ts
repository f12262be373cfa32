/** A VirtualMachine under KubeVirt's own virt-handler and virt-launcher. It continues on the disk of the block guest. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { createAuthority } from '../../../../src/lib/tls.ts'
import { type VirtualMachineInstance, vmisPath } from '../../cluster/api/objects.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSeconds, machinesIn, type NodeScenario, writingRuns } from './state.ts'
import { onlyOn, unfenceAll, untilSchedulable } from './steps.ts'

export const GUEST = 'guest'

export interface Instance extends VirtualMachineInstance {
  readonly status: VirtualMachineInstance['status'] & {
    readonly migrationState?: { readonly migrationUid: string; readonly startTimestamp?: string; readonly endTimestamp?: string }
    readonly volumeStatus?: readonly { readonly name: string; readonly phase?: string }[]
  }
}

const manifest = (name: string): string => join(import.meta.dirname, '../vm', name)

export const instanceOf = ({ cluster }: Lab): Promise<Instance> => cluster.client.get<Instance>(vmisPath('default', GUEST))

async function runningOn(lab: Lab): Promise<string | undefined> {
  const { status } = await instanceOf(lab)
  return status.phase === 'Running' && writingRuns(lab).length === 1 ? status.nodeName : undefined
}

export const untilRunningOn = (lab: Lab, ...nodes: readonly string[]): Promise<number> =>
  lab.until(`the VirtualMachine runs and writes on ${nodes.join(' or ')}`, async () => nodes.includes((await runningOn(lab)) ?? ''))

async function createHandlers({ cluster }: Lab): Promise<void> {
  // virt-handler needs a certificate to start. Migrations do not use it here.
  const { certificatePem, keyPem } = createAuthority('virt-handler').server('virt-handler', ['localhost'])
  const stringData = { 'tls.crt': certificatePem, 'tls.key': keyPem }
  await cluster.client.create('/api/v1/namespaces/kubevirt/secrets', { metadata: { name: 'virt-handler' }, stringData })
  await cluster.kubectl('create', '--filename', manifest('virt-handler.yaml'))
}

/** The kubelets do not report the storage that a launcher requests. */
async function untilHandlersRun({ cluster, machines, until }: Lab): Promise<void> {
  const storage = { 'ephemeral-storage': '1Gi' }
  for (const { name } of machines)
    await cluster.client.patch(`/api/v1/nodes/${name}/status`, { status: { capacity: storage, allocatable: storage } })
  await until('all nodes accept VMs', async () => {
    const ready = await cluster.kubectl('get', '-n', 'kubevirt', 'ds/virt-handler', '-o=jsonpath={.status.numberReady}')
    const refusing = await cluster.kubectl('get', 'nodes', '-o=name', '-l=kubevirt.io/schedulable!=true')
    return Number(ready) === machines.length && refusing === ''
  })
}

/** Creates the VirtualMachine on a node in place of the two plain guests, or restarts it there. */
export async function placeVirtualMachine(lab: Lab, node: string): Promise<void> {
  const { cluster } = lab
  const isNew = (await cluster.kubectl('get', 'virtualmachines', '-o=name')) === ''
  if (isNew) await Promise.all([cluster.kubectl('delete', 'statefulsets', '--all', '--cascade=foreground'), createHandlers(lab)])
  await untilSchedulable(lab)
  await untilHandlersRun(lab)
  if (!isNew && (await instanceOf(lab)).status.nodeName === node) return
  await onlyOn(lab, node, async () => {
    await (isNew
      ? cluster.kubectl('create', '--filename', manifest('virtual-machine.yaml'))
      : cluster.kubectl('delete', 'vmi', GUEST, '--wait=false'))
    await untilRunningOn(lab, node)
  })
}

/** Causes the fault, and waits until a new copy of the guest writes on one of these nodes. */
export async function restartedBy(lab: Lab, nodes: readonly string[], fault: () => Promise<unknown>): Promise<string> {
  const lostMs = performance.now()
  const runs = lab.runs().length
  await fault()
  await untilRunningOn(lab, ...nodes)
  const firstMs = writingRuns(lab)[0]?.firstMs ?? 0
  assert.ok(firstMs > lostMs, 'the guest was not restarted')
  assert.equal(lab.runs().length, runs + 1, 'the guest was restarted more than once')
  return `the guest writes again after ${inSeconds(firstMs - lostMs)}`
}

export const kubeVirtPowerLoss: NodeScenario = {
  name: 'kubevirt',
  run: async (lab) => {
    await placeVirtualMachine(lab, 'a1')
    const room = machinesIn(lab, 'room-a')
    const survivors = machinesIn(lab, 'room-b').map(({ name }) => name)
    const result = await restartedBy(lab, survivors, () => Promise.all(room.map((machine) => machine.powerOff())))
    return `${result}; ${await unfenceAll(lab, room)}`
  },
}
