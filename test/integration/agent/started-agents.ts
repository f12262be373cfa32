/** Agents that a test starts one by one: they end with it, the newest first. */
import { onTestFinished } from 'vitest'
import { type AgentProcess, startAgentProcess } from './agent-process.ts'

export async function started(file = ''): Promise<AgentProcess> {
  const agent = await startAgentProcess(file)
  onTestFinished(async () => void (await agent.end()))
  return agent
}
