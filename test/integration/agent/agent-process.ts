/** For tests that run the shipped agent as a process of its own: what it costs, and what becomes of it. */
import { spawn, type StdioOptions } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { readStatus } from '../../../src/app/agent/requests/client.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { until } from '../../support/timing.ts'

export interface SpawnedAgent {
  readonly pid: number
  readonly hasEnded: () => boolean
  /** Resolves with the exit code; undefined: a signal ended it. By SIGKILL where none is named. */
  readonly end: (signal?: NodeJS.Signals) => Promise<number | undefined>
}

export interface AgentProcess extends SpawnedAgent {
  /** The port of /metrics, /healthz and /readyz on 127.0.0.1. */
  readonly observePort: number
  readonly status: () => Promise<Readonly<Record<string, unknown>>>
  /** Processor time that it has used, all threads together. */
  readonly usedMs: () => number
}

const TICKS_A_SECOND = 100
const ownProgram = fileURLToPath(new URL('../../../src/app/cli/main.ts', import.meta.url))

export interface ProcessOptions {
  /** As of `spawn`. */
  readonly stdout?: 'ignore' | 'inherit' | number
  /** A program that runs in the agent's thread beside it. */
  readonly beside?: string
  /** Another one than that of this tree. */
  readonly program?: string
  readonly isOnHost?: boolean
}

export function spawnAgent(
  file: string,
  { stdout = 'ignore', beside, program = ownProgram, isOnHost = false }: ProcessOptions = {},
): SpawnedAgent {
  const stdio: StdioOptions = ['ignore', stdout, 'inherit']
  const more = beside === undefined ? [] : ['--import', `data:text/javascript,${encodeURIComponent(beside)}`]
  const form = isOnHost ? ['--until-pod'] : []
  const child = spawn(process.execPath, [...more, program, 'agent', '--config', file, ...form], { stdio })
  const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null
  return {
    pid: child.pid ?? 0,
    hasEnded,
    end: async (signal = 'SIGKILL') => {
      if (hasEnded()) return child.exitCode ?? undefined
      child.kill(signal)
      await once(child, 'exit')
      return child.exitCode ?? undefined
    },
  }
}

/** Resolves when the agent answers on its control socket. */
export async function startAgentProcess(file: string, options?: ProcessOptions): Promise<AgentProcess> {
  const { stateDirectory, observe } = loadConfiguration(file, {})
  const spawned = spawnAgent(file, options)
  const status = async () => (await readStatus(stateDirectory)) as Readonly<Record<string, unknown>>
  try {
    await until('the agent answers on its control socket', 30_000, status)
  } catch (error) {
    await spawned.end()
    throw error
  }
  return {
    ...spawned,
    observePort: observe.port,
    status,
    usedMs: () => {
      const fields = readFileSync(`/proc/${spawned.pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
      return ((Number(fields[11]) + Number(fields[12])) * 1000) / TICKS_A_SECOND
    },
  }
}
