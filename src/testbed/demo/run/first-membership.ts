/** Genesis of the demo's cluster: its first membership, once every agent is there. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { initialise } from '../../../app/agent/genesis/init.ts'
import { incarnation, nodeId } from '../../../consensus/protocol/ids.ts'
import { HttpWitness } from '../../../consensus/witness/http-client.ts'
import { createKubeClient } from '../../../lib/kubernetes/client.ts'
import { kubeconfigCredentials } from '../../../lib/kubernetes/credentials.ts'
import { inUrl } from '../../stand-ins/link/ports.ts'
import { nodePaths } from '../../stand-ins/nodes/paths.ts'
import type { WitnessAccess } from './witness-host.ts'

/** The last lines of each agent's log, for a demo that fails to start. */
function endsOfLogs(directory: string, agents: readonly string[]): string {
  return agents
    .map((name) => {
      const { agentLog } = nodePaths(join(directory, name))
      const text = existsSync(agentLog) ? readFileSync(agentLog, 'utf8').trim() : '(no log)'
      return `${name}: ${text.split('\n').slice(-3).join('\n    ').slice(-1_500)}`
    })
    .join('\n')
}

export interface GenesisOptions {
  readonly directory: string
  /** The administrator's. */
  readonly kubeconfig: string
  readonly namespace: string
  readonly witness: WitnessAccess | undefined
  readonly agents: readonly string[]
  readonly print: (line: string) => void
}

/** Runs the logic of `roomfence init` until all agents are up. */
export async function makeGenesis({ directory, kubeconfig, namespace, witness, agents, print }: GenesisOptions): Promise<void> {
  const client = createKubeClient({ credentials: kubeconfigCredentials(kubeconfig) })
  const register =
    witness &&
    new HttpWitness({
      url: `https://${inUrl(witness.address)}`,
      caFile: witness.caFile,
      tokenFile: witness.tokenFile,
      timeoutMs: 1_000,
      reader: { node: nodeId('init'), incarnation: incarnation('init') },
    })
  try {
    for (let tries = 0; ; tries++) {
      const isLast = tries >= 300
      try {
        await initialise({
          client,
          witness: register,
          namespace,
          roomLabel: 'topology.kubernetes.io/zone',
          preferredRoom: 'room-a',
          print,
        })
        return
      } catch (error) {
        if (isLast)
          throw new Error(
            `the agents did not come up: ${error instanceof Error ? error.message : String(error)}\n${endsOfLogs(directory, agents)}`,
            {
              cause: error,
            },
          )
        await sleep(200)
      }
    }
  } finally {
    register?.close()
    client.close()
  }
}
