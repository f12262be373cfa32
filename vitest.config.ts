import { join } from 'node:path'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** The tests that start real programs. Each npm script `test:NAME` selects one suite through ROOMFENCE_SUITE. */
const suites = {
  plays: 'test/e2e/demo/{core-scenarios,other-scenarios,control-plane-verdict,npm-package}.test.ts',
  docs: 'test/e2e/docs/*.test.ts',
  seen: 'test/e2e/ui/*.test.ts',
  pod: 'test/e2e/pod/*.test.ts',
  power: 'test/e2e/power/*.test.ts',
  takeover: 'test/e2e/takeover/*.test.ts',
  cluster: 'test/e2e/cluster/**/*.test.ts',
}
const suite = process.env['ROOMFENCE_SUITE']
const filesOf = (...names: readonly (keyof typeof suites)[]): string[] =>
  names.filter((name) => (suite ?? name) === name).map((name) => suites[name])

/** These start agents or other programs, or wait for real timeouts. `npm run test:integration` runs them. */
const slowFiles = [
  'test/{integration,bench}/**/*.test.ts',
  'test/compatibility/released/released-agent.test.ts',
  'src/{app/boot-guard,app/cli/planned,domain/power}/**/*.test.ts',
  'src/app/agent/{fences/coordinator*,guard/guard,requests/cluster-requests}.test.ts',
  'src/app/cli/{check-file,watchdog-test}.test.ts',
  'src/domain/containment/containment.test.ts',
  'src/consensus/wire/transport.life-watch.test.ts',
  'src/consensus/protocol/consent.test.ts',
  'src/domain/drbd/plan/survivor.{laws,takeover}.test.ts',
  'src/testbed/stand-ins/{cluster/node-lifecycle,nodes/*,storage/kernel*}.test.ts',
]
const scenarioFile = 'test/simulation/scenarios.test.ts'
const otherSuites = ['test/simulation/**', 'test/e2e/{cluster,demo,docs,power,takeover,ui}/**', 'test/e2e/pod/*.test.ts']

/** These start first, in this order, so that no long file is left to run alone at the end. */
const longFiles = Object.entries({
  simulation: ['simulation', 'directed', 'scenario-mutations', 'remembered', 'boot-orders'],
  'integration/agent': ['alert-commands', 'reinstallation', 'two-versions', 'on-host', 'copied-state'],
  'e2e/cluster': ['failover', 'admission', 'control-plane', 'planned-work', 'failover-rules'],
  'e2e/takeover': ['rooms-lost', 'readiness'],
}).flatMap(([folder, names]) => names.map((name) => `test/${folder}/${name}.test.ts`))

/** Their clusters run a hundred times as fast as a real one, so they must not share the cores with starting agents. */
const LAST_FOLDER = 'test/integration/failover/'

/** Runs the files in the same order every time. The default order depends on the previous run. */
class FixedOrder extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number =>
      moduleId.includes(LAST_FOLDER) ? longFiles.length + 1 : [...longFiles, ''].findIndex((file) => moduleId.endsWith(file))
    const key = ({ project }: TestSpecification): string => `${project.config.sequence.groupOrder} ${project.name}`
    return files.toSorted((a, b) => key(a).localeCompare(key(b)) || rank(a) - rank(b) || a.moduleId.localeCompare(b.moduleId))
  }
}

/** `.ci/run` leaves these tests out, unless it is given `--full`. */
const tags = [{ name: 'extended', description: 'Slow, and runs only mutants, or repeats on real programs what a quicker test covers.' }]

/** An agent or command that is started from the sources needs 40 % less CPU with this cache. */
const env = { NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/node') }

/** Node imports the sources itself. Vite's runner transforms each file first, and turns every use of an import into a getter call. */
const native = { env, experimental: { viteModuleRunner: false, nodeLoader: false } }

const inProcess = {
  setupFiles: ['test/support/setup.ts'],
  testTimeout: 60_000,
  hookTimeout: 60_000,
  sequence: { groupOrder: 0 },
  // A module that every file loads anew costs as much as all the tests.
  isolate: false,
  // These tests wait for timers and programs about half of the time.
  maxWorkers: 3,
}
const simulated = {
  ...native,
  tags,
  setupFiles: ['test/simulation/behind.ts'],
  testTimeout: 600_000,
  sequence: { groupOrder: 1 },
  maxWorkers: 2,
}

/** A demo scenario needs about one core, and more while it starts, so they run one at a time. */
const withDemo = {
  tags,
  globalSetup: ['test/e2e/demo/bundle.ts'],
  testTimeout: 240_000,
  hookTimeout: 600_000,
  fileParallelism: false,
}

/** The main job mostly waits, so the simulations run beside it, at the lowest priority. */
const besideMainJob = { sequence: { groupOrder: 2 }, maxWorkers: 3, fileParallelism: true }

export default defineConfig({
  test: {
    silent: 'passed-only',
    tags,
    sequence: { sequencer: FixedOrder },
    coverage: { include: ['src/**/*.ts'], exclude: ['src/testbed/**'], reporter: ['text-summary', 'html'] },
    projects: [
      { test: { ...inProcess, ...native, name: 'unit', include: ['{src,test}/**/*.test.ts'], exclude: [...otherSuites, ...slowFiles] } },
      { test: { ...inProcess, env, name: 'integration', include: slowFiles, sequence: { groupOrder: 5 } } },
      // One worker runs a whole file, so each core gets a project with half of the scenarios.
      ...[0, 1].map((half) => ({
        test: {
          ...simulated,
          ...besideMainJob,
          name: `scenarios-${half}`,
          include: [scenarioFile],
          env: { ...env, SCENARIO_HALF: String(half) },
        },
      })),
      { test: { ...simulated, name: 'simulation', include: ['test/simulation/**/*.test.ts'], exclude: [scenarioFile] } },
      { test: { ...withDemo, name: 'main-job', include: ['test/e2e/demo/main-job.test.ts'], ...besideMainJob } },
      { test: { ...withDemo, name: 'demo', include: filesOf('plays', 'docs', 'seen'), sequence: { groupOrder: 3 } } },
      {
        test: {
          name: 'system',
          tags,
          env,
          include: filesOf('cluster', 'pod', 'power', 'takeover'),
          // These tests need programs that are not in the repository. A variable names their folder.
          exclude: ['medik8s', 'piraeus'].flatMap((name) =>
            process.env[`ROOMFENCE_${name.toUpperCase()}`] ? [] : [`test/e2e/cluster/${name}/**`],
          ),
          testTimeout: 600_000,
          hookTimeout: 900_000,
          sequence: { groupOrder: 4 },
          // Most of these tests wait far more than they compute. The pod tests share one image store.
          maxWorkers: filesOf('pod').length > 0 ? 1 : 2,
          maxConcurrency: suite === 'takeover' ? 3 : 5,
        },
      },
    ],
  },
})
