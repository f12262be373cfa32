/** What the scenarios observe: disks, agents and Node objects. */
import type { Node } from '../../cluster/api/objects.ts'
import { stretched } from '../../../support/timing.ts'
import type { Machine } from '../lab/machines.ts'
import type { Lab } from '../lab/real-nodes.ts'
import type { GuestRun } from '../vm/records.ts'

export interface NodeScenario {
  readonly name: string
  /** @returns its measurements in words. @throws if a requirement is not met */
  readonly run: (lab: Lab) => Promise<string>
}

/** A pattern for pkill. It does not match the shell that runs pkill. */
export const AGENT_PROCESS = "'^/app/node .*roomfence.mjs agent'"

export const inSeconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`

export const writingRuns = (lab: Lab): readonly GuestRun[] =>
  lab.runs().filter(({ lastMs }) => performance.now() - lastMs < stretched(2_000))
export const machinesIn = (lab: Lab, room: string): readonly Machine[] => lab.machines.filter((machine) => machine.room === room)
export const holdsForAll = async (machines: readonly Machine[], holds: (machine: Machine) => Promise<boolean>): Promise<boolean> =>
  (await Promise.all(machines.map(holds))).every(Boolean)

/** Empty if the agent does not answer. */
export const agentPage = ({ address }: Machine, path: string): Promise<string> =>
  fetch(`http://${address}:9810/${path}`, { signal: AbortSignal.timeout(5_000) })
    .then(async (answer) => (await answer.text()).trim())
    .catch(() => '')

export const mayRun = async (machine: Machine): Promise<boolean> => (await agentPage(machine, 'readyz')) === 'ok'
export const hasKilled = async (machine: Machine): Promise<boolean> =>
  (await agentPage(machine, 'readyz')).startsWith('this node is fenced, and its workloads are killed')
export const bootIdOf = (machine: Machine): Promise<string> => machine.shell('cat /proc/sys/kernel/random/boot_id')

const nodeOf = ({ cluster }: Lab, { name }: Machine): Promise<Node> => cluster.client.get<Node>(`/api/v1/nodes/${name}`)
export const isReady = async (lab: Lab, machine: Machine): Promise<boolean> =>
  (await nodeOf(lab, machine)).status.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true
export const taintKeysOf = async (lab: Lab, machine: Machine): Promise<readonly string[]> =>
  ((await nodeOf(lab, machine)).spec.taints ?? []).map(({ key }) => key)
