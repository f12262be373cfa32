/** `roomfence check` in its three forms: of a file, of a cluster before the installation, and of a running agent. */
import { type CheckResult, checkText, exitCodeOf, runChecks } from '../../report/check.ts'
import { preflightChecks } from '../../report/preflight/checks.ts'
import type { AgentStatus } from '../agent/queries/status.ts'
import { type InstallStep, stepBeforeAgents, stepText, stepWithAgents } from './install-step.ts'
import type { PreflightArguments } from './preflight.ts'
import { type AnswerOptions, answerAndPrint, askAgent } from './read-agent.ts'

export type CheckOptions = AnswerOptions & PreflightArguments & { readonly pre?: true; readonly file?: string }

interface Checked {
  readonly results: readonly CheckResult[]
  readonly step: InstallStep | undefined
}

async function check(options: CheckOptions): Promise<Checked> {
  if (options.file !== undefined) {
    const { checkFile } = await import('./check-file.ts')
    return { results: await checkFile(options.file), step: undefined }
  }
  if (options.pre === true) {
    const { readClusterFor } = await import('./preflight.ts')
    const cluster = await readClusterFor(options)
    return { results: runChecks(preflightChecks, cluster), step: stepBeforeAgents(cluster) }
  }
  const [results, status] = await Promise.all([askAgent(options.config, '/check'), askAgent(options.config, '/status')])
  return { results: results as readonly CheckResult[], step: stepWithAgents(status as AgentStatus) }
}

export function checkedText({ results, step }: Checked): string {
  if (step === undefined) return checkText(results)
  return `${checkText(results)}\n${exitCodeOf(results) === 0 ? stepText(step) : 'Next step: fix each line that fails, and check again.\n'}`
}

/** Programs get the released form, a list of results. @returns the exit code */
export const runCheck = async (options: CheckOptions): Promise<number> =>
  options.output === 'json' || options.output === 'yaml'
    ? answerAndPrint(async () => (await check(options)).results, options.output, checkText, exitCodeOf)
    : answerAndPrint(
        async () => check(options),
        options.output,
        checkedText,
        ({ results }) => exitCodeOf(results),
      )
