/** A room is evacuated, put into maintenance and refilled, with the real API server, scheduler, KubeVirt controllers and agents. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MIGRATION_ANNOTATION, MIGRATION_FAILURE } from '../../../src/testbed/stand-ins/cluster/node/live-migration.ts'
import { UNMIGRATABLE_ANNOTATION } from '../../../src/testbed/stand-ins/cluster/node/virt-handler.ts'
import { stretched, until } from '../../support/timing.ts'
import { type Node, nodesPath, type VirtualMachineInstance, vmisPath, vmsPath } from './api/objects.ts'
import { type ControlPlane, ensureNamespace, startControlPlane } from './control-plane/start.ts'
import { type FakeNodes, startFakeNodes } from './nodes/fake-nodes.ts'
import { createVm } from './objects/virtual-machines.ts'
import { isClusterSkipped } from './skip.ts'
import { type Roomfence, startRoomfence } from './roomfence.ts'

const NAMESPACE = 'vms'
const MIGRATIONS = `/apis/kubevirt.io/v1/namespaces/${NAMESPACE}/virtualmachineinstancemigrations`
const EVACUATE = 'evacuate --room room-b'

describe.skipIf(isClusterSkipped())('planned work on a real control plane with real KubeVirt controllers', () => {
  let controlPlane: ControlPlane
  let nodes: FakeNodes
  let roomfence: Roomfence

  beforeAll(async () => {
    controlPlane = await startControlPlane({ kubevirt: true })
    nodes = await startFakeNodes(controlPlane, { rooms: { 'room-a': 1, 'room-b': 2 }, hasKubeVirt: true })
    await ensureNamespace(controlPlane.client, NAMESPACE)
    roomfence = await startRoomfence(controlPlane, nodes, 'room-a')
  })
  afterAll(async () => {
    await roomfence?.stop()
    await nodes?.stop()
    await controlPlane?.stop()
  })

  function type(line: string, signal?: AbortSignal): Promise<{ readonly code: unknown; readonly output: string }> {
    const words = ['src/app/cli/main.ts', ...line.split(' '), '--config', join(nodes.nodes[0]?.directory ?? '', 'roomfence.yaml')]
    const env = { ...process.env, KUBECONFIG: controlPlane.kubeconfigWith(controlPlane.adminToken) }
    return new Promise((resolve) => {
      execFile(
        process.execPath,
        words,
        { env, signal, killSignal: 'SIGINT', timeout: Math.round(stretched(180_000)) },
        (error, stdout, stderr) => resolve({ code: error ? error.code : 0, output: `${stdout}${stderr}` }),
      )
    })
  }
  async function expectCommand(line: string, wanted: number, pattern: RegExp): Promise<string> {
    const { code, output } = await type(line)
    expect([code, output], `${line}\n${output}`).toEqual([wanted, expect.stringMatching(pattern)])
    return output
  }
  const running = async () =>
    (await controlPlane.client.list<VirtualMachineInstance>(vmisPath(NAMESPACE)))
      .filter(({ status }) => status.phase === 'Running')
      .map(({ metadata: { name, uid }, status }) => ({ name, uid, room: status.nodeName?.slice(0, 'room-a'.length) }))
  const cordoned = async () =>
    (await controlPlane.client.list<Node>(nodesPath())).filter(({ spec }) => 'unschedulable' in spec).map(({ metadata }) => metadata.name)

  it('evacuates a room and returns its VMs without a restart', async () => {
    const { client } = controlPlane
    const setCordon = async (node: string, isOn: boolean) => client.patch(nodesPath(node), { spec: { unschedulable: isOn } })
    const vms = {
      db: { room: 'room-b', instanceAnnotations: { [MIGRATION_ANNOTATION]: '1000' } },
      // Its affinity names no room of this cluster, so only evacuate knows its home.
      web: { room: 'none', instanceAnnotations: { [MIGRATION_ANNOTATION]: 'fail' } },
      gpu: { room: 'room-b', instanceAnnotations: { [UNMIGRATABLE_ANNOTATION]: 'it uses a host device' } },
    }
    await setCordon('room-a-n1', true)
    for (const [name, vm] of Object.entries(vms)) await createVm(client, { namespace: NAMESPACE, name, runStrategy: 'Always', ...vm })
    await until('all VMs run', 120_000, async () => (await running()).length === 3)
    await setCordon('room-a-n1', false)
    const movable = (await running()).filter(({ name }) => name !== 'gpu')

    await expectCommand(EVACUATE, 1, /vms\/gpu .* it cannot migrate: it uses a host device/)
    expect(await cordoned()).toEqual([])

    const interrupt = new AbortController()
    const interrupted = type(`${EVACUATE} --leave-unmovable`, interrupt.signal)
    await until('a migration exists', 60_000, async () => (await client.list(MIGRATIONS)).length > 0)
    interrupt.abort()
    expect([(await interrupted).code, await cordoned()]).toEqual(['ABORT_ERR', ['room-b-n1', 'room-b-n2']])

    await expectCommand(
      `${EVACUATE} --leave-unmovable`,
      1,
      new RegExp(`vms/web +room-b-n\\d +room-b-n\\d +migration failed: ${MIGRATION_FAILURE}`),
    )
    await client.patch(vmisPath(NAMESPACE, 'web'), { metadata: { annotations: { [MIGRATION_ANNOTATION]: '1000' } } })
    await client.patch(vmsPath(NAMESPACE, 'gpu'), { spec: { runStrategy: 'Halted' } })
    await expectCommand(`${EVACUATE} --leave-unmovable`, 0, /vms\/web +room-b-n\d +room-a-n1 +migrated/)
    await until('the VM that cannot migrate has stopped', 60_000, async () => (await running()).length === 2)
    expect(await running()).toEqual(movable.map((vm) => ({ ...vm, room: 'room-a' })))

    // An operator takes over the cordon of one node.
    await setCordon('room-b-n2', false)
    await setCordon('room-b-n2', true)
    expect(await expectCommand('maintenance --room room-b --by ada', 0, /in maintenance: each node stops/)).not.toContain('warning')
    await until('the room is fenced', 60_000, async () => {
      const status = await roomfence.status('room-a-n1')
      return status?.members.filter(({ standing }) => standing === 'fenced').length === 2
    })
    await expectCommand('check-reboot room-a-n1', 1, /no node but room-a-n1 votes/)
    await expectCommand('end-maintenance --room room-b --by ada', 0, /out of maintenance/)
    await expectCommand('rebalance --apply', 0, /Every VM runs in its home room/)

    expect([await running(), await cordoned()]).toEqual([movable, ['room-b-n2']])
    // The launchers now carry the room selector of their migration, which must not count against the next one.
    await expectCommand(`${EVACUATE} --dry-run`, 0, /2 of 2 VMs can leave/)
    expect([nodes.runningTwice(), roomfence.agents.unexpectedEnds(), roomfence.watchdogs.resets()]).toEqual([[], [], []])
  })
})
