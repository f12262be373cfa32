/** Runs one scenario with the bundle that ships. */
import { inject } from 'vitest'
import { runDemo } from '../../../src/testbed/demo/demo.ts'
import type { DemoResult } from '../../../src/testbed/demo/run/result.ts'

const { program, compileCache } = inject('bundle')
process.env['NODE_COMPILE_CACHE'] = compileCache

export async function runScenario(
  command: Partial<Parameters<typeof runDemo>[0]>,
): Promise<DemoResult & { readonly story: readonly string[] }> {
  const story: string[] = []
  const result = await runDemo(
    { watchdog: true, freeze: true, program: [process.execPath, program], ...command },
    { log: () => undefined, story: (line) => void story.push(...line.split('\n')) },
  )
  // The whole log is the failure's message: a demo cannot be replayed.
  if (result.wrongs.length > 0 && command.break === undefined) console.log(result.lines.join('\n'))
  return { ...result, story }
}
