/** Records what a release ships and stores, by running its own demo through the loss of a room. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, globSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { parse } from 'yaml'
import { createKubeClient } from '../../../src/lib/kubernetes/client.ts'
import { kubeconfigCredentials } from '../../../src/lib/kubernetes/credentials.ts'
import { paths } from '../../../src/lib/kubernetes/resources.ts'
import { until } from '../../support/timing.ts'

const FAILOVER_TIMEOUT_MS = 180_000
const SHIPPED = ['[0-9]*.yaml', 'crds/*', 'init/*', 'alerts/*', 'witness/witness.yaml', 'chart/values.yaml', 'kubectl-roomfence']
const STATE_FOLDERS = { a1: 'a1/agent', b1: 'b1/agent', witness: 'witness' }

const mainOf = (checkout: string): string => join(checkout, 'src/app/cli/main.ts')
const node = (...words: readonly string[]): string => execFileSync(process.execPath, words, { encoding: 'utf8' })
const writeLines = (file: string, lines: readonly string[]): void => writeFileSync(file, `${lines.join('\n')}\n`)

function copyMatching(from: string, patterns: readonly string[], to: string): void {
  for (const file of globSync([...patterns], { cwd: from })) cpSync(join(from, file), join(to, file))
}

function commandsOf(checkout: string): readonly string[] {
  const names =
    node(mainOf(checkout), '--help')
      .split('Commands:')[1]
      ?.match(/(?<=^ {2})[a-z][a-z-]*/gm) ?? []
  return names
    .filter((name) => name !== 'help')
    .map((name) => {
      const options = node(mainOf(checkout), name, '--help').match(/(?<=^ {2}(?:-\w, )?)--[a-z0-9-]+/gm) ?? []
      return [name, ...options.filter((option) => option !== '--help')].join(' ')
    })
}

function configurationKeysOf(checkout: string): string {
  const script = `
    const { configurationSchema } = await import(process.argv[1] + '/src/domain/config/schema.ts')
    const { leavesOf } = await import(process.argv[1] + '/src/domain/config/shape.ts')
    for (const { path } of leavesOf(configurationSchema)) console.log(path.join('.'))`
  return node('--input-type=module', '--eval', script, checkout)
}

/** Copies each scenario file that uses a key or a kind of step which no earlier file used. */
function copyScenarios(checkout: string, to: string): void {
  const seen = new Set<string>()
  for (const file of globSync('test/scenarios/*/scenario.yaml', { cwd: checkout }).toSorted()) {
    const text = readFileSync(join(checkout, file), 'utf8')
    const syntax = text.match(/kind: [a-z-]+|\b[a-zA-Z]{3,}(?=:)/g) ?? []
    if (syntax.every((word) => seen.has(word))) continue
    for (const word of syntax) seen.add(word)
    cpSync(join(checkout, file), join(to, `${file.split('/')[2]}.yaml`))
  }
}

/** The `# TYPE` line and the first sample of each metric. */
function oneSampleOfEach(metrics: string): readonly string[] {
  const lines = metrics.split('\n').filter((line) => /^(?:# TYPE )?roomfence_/.test(line))
  return lines.filter((line, index) => line.startsWith('#') || lines[index - 1]?.startsWith('#') === true)
}

/** Follows the first Fence until it is finished, and returns it once for each phase. */
async function fencePhases(kubeconfig: string): Promise<readonly string[]> {
  const client = createKubeClient({ credentials: kubeconfigCredentials(kubeconfig) })
  const phases = new Map<string, string>()
  try {
    await until('the fence is finished', FAILOVER_TIMEOUT_MS, async () => {
      const { items } = (await client.get(paths.fences)) as { readonly items: readonly { readonly status?: { readonly phase?: string } }[] }
      const phase = items[0]?.status?.phase
      if (phase !== undefined) phases.set(phase, JSON.stringify(items[0]))
      return phase === 'Finished' || undefined
    })
  } finally {
    client.close()
  }
  return [...phases.values()]
}

async function recordRoomLoss(checkout: string, folder: string): Promise<void> {
  const demo = spawn(process.execPath, [mainOf(checkout), 'demo', '--stay', '--time-factor', '2'], { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(demo, 'exit')
  const ready = Promise.withResolvers<string>()
  createInterface({ input: demo.stdout }).on('line', (line) => {
    const kubeconfig = /export KUBECONFIG=(\S+)/.exec(line)?.[1]
    if (kubeconfig !== undefined) ready.resolve(kubeconfig)
  })
  demo.once('exit', (code) => ready.reject(new Error(`the demo of ${checkout} ended with exit code ${code}`)))
  const kubeconfig = await ready.promise
  try {
    const directory = dirname(kubeconfig)
    demo.stdin.write('b')
    writeLines(join(folder, 'fences.jsonl'), await fencePhases(kubeconfig))
    const configuration = readFileSync(join(directory, 'a1.yaml'), 'utf8')
    writeFileSync(join(folder, 'agent.yaml'), configuration.replaceAll(directory, '/demo'))
    const { host, port } = (parse(configuration) as { readonly observe: { readonly host: string; readonly port: number } }).observe
    writeLines(join(folder, 'metrics.txt'), oneSampleOfEach(await (await fetch(`http://${host}:${port}/metrics`)).text()))
    for (const [name, source] of Object.entries(STATE_FOLDERS))
      copyMatching(join(directory, source), ['**/*.{state,exists}'], join(folder, 'state', name))
  } finally {
    demo.stdin.end('q')
    await ended
  }
}

/** @param checkout the released commit, with its dependencies installed */
export async function recordFiles(checkout: string, folder: string): Promise<void> {
  await recordRoomLoss(checkout, folder)
  copyMatching(join(checkout, 'deploy'), SHIPPED, join(folder, 'deploy'))
  copyScenarios(checkout, join(folder, 'scenarios'))
  writeLines(join(folder, 'commands.txt'), commandsOf(checkout))
  writeFileSync(join(folder, 'configuration-keys.txt'), configurationKeysOf(checkout))
  cpSync(join(checkout, 'test/compatibility/formats/fields.json'), join(folder, 'fields.json'))
}
