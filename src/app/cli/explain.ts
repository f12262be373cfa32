/** `roomfence explain`: one incident as text, as data, or as a self-contained HTML report. */
import type { Explained } from '../agent/journal/explain.ts'
import type { AgentStatus } from '../agent/queries/status.ts'
import { explanationText } from './events.ts'
import { documentOf } from './page/document.ts'
import { reportParts } from './page/parts.ts'
import { type AnswerOptions, answerAndPrint, askAgent, readAndPrint } from './read-agent.ts'

/** @param fence empty for the newest incident. @returns the exit code */
export async function runExplain(fence: string, options: AnswerOptions & { readonly html?: true }): Promise<number> {
  const path = `/explain/${encodeURIComponent(fence)}`
  if (options.html !== true)
    return readAndPrint<Explained>(options, path, explanationText, ({ isMissing }) => (isMissing && fence !== '' ? 1 : 0))
  const report = async (): Promise<string> => {
    const { incident, fences = [], problem } = (await askAgent(options.config, path)) as Explained
    if (!incident) throw new Error(problem || 'the agent is older than this command, and makes no report')
    const { overview } = (await askAgent(options.config, '/status')) as AgentStatus
    return documentOf(reportParts(incident, fences, overview, new Date().toISOString()))
  }
  return answerAndPrint(report, 'text', (document) => document)
}
