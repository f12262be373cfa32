import { defineConfig } from 'vitest/config'

/** The tests that start real programs. Each npm script `test:NAME` selects one suite through ROOMFENCE_SUITE. */
const suites = {
  plays: 'test/demo/{other-scenarios,npm-package}.test.ts',
  docs: 'test/docs/*.test.ts',
  seen: 'test/seen/*.test.ts',
  pod: 'test/pod/*.test.ts',
  power: 'test/power/*.test.ts',
  takeover: 'test/takeover/*.test.ts',
  cluster: 'test/cluster/**/*.test.ts',
}
const suite = process.env['ROOMFENCE_SUITE']
const filesOf = (...names: readonly (keyof typeof suites)[]): string[] =>
  names.filter((name) => (suite ?? name) === name).map((name) => suites[name])

/** A demo scenario has thirty processes that mostly wait, so two run at a time. */
const withDemo = {
  globalSetup: ['test/demo/bundle.ts'],
  testTimeout: 240_000,
  hookTimeout: 600_000,
  fileParallelism: false,
  maxConcurrency: 2,
}

export default defineConfig({
  test: {
    projects: [
      {
        test: {
          name: 'unit',
          include: ['src/**/*.test.ts', 'test/**/*.test.ts'],
          exclude: [
            'test/cluster/**',
            'test/demo/**',
            'test/docs/**',
            'test/pod/*.test.ts',
            'test/power/**',
            'test/seen/**',
            'test/simulation/**',
            'test/takeover/**',
            'node_modules/**',
          ],
          testTimeout: 60_000,
          hookTimeout: 60_000,
          sequence: { groupOrder: 0 },
          // A module that every file loads anew costs as much as all the tests.
          isolate: false,
          // Two for the cores, and two because half of the longer tests wait for what they started.
          maxWorkers: 4,
        },
      },
      {
        test: {
          name: 'simulation',
          include: ['test/simulation/**/*.test.ts'],
          setupFiles: ['test/simulation/behind.ts'],
          testTimeout: 600_000,
          sequence: { groupOrder: 1 },
          maxWorkers: 2,
        },
      },
      // On two cores, about one agent in fifty does not start in time. The first failure is printed.
      { test: { ...withDemo, name: 'main-job', include: ['test/demo/main-job.test.ts'], retry: 1, sequence: { groupOrder: 2 } } },
      {
        test: {
          ...withDemo,
          name: 'demo',
          include: filesOf('plays', 'docs', 'seen'),
          retry: suite === 'plays' ? 1 : 0,
          sequence: { groupOrder: 3 },
        },
      },
      {
        test: {
          name: 'system',
          include: filesOf('cluster', 'pod', 'power', 'takeover'),
          // The Medik8s test needs two programs that are not in the repository.
          exclude: process.env['ROOMFENCE_MEDIK8S'] ? [] : ['test/cluster/medik8s/**'],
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
