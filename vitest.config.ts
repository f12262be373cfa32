import { defineConfig } from 'vitest/config'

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
      // Thirty processes a play, which mostly wait for the protocol's clocks: two at a time leave half of two cores idle.
      ...(['main-job', 'plays'] as const).map((name) => ({
        test: {
          name,
          include: [`test/demo/${name}.test.ts`, ...(name === 'plays' ? ['test/demo/npm-package.test.ts'] : [])],
          globalSetup: ['test/demo/bundle.ts'],
          testTimeout: 240_000,
          // Real sockets and two cores: once in some fifty starts an agent did not come up in time. The first failure is printed.
          retry: 1,
          sequence: { groupOrder: 2 },
          fileParallelism: false,
          maxConcurrency: 2,
        },
      })),
      {
        // A failover as an operator sees it, in a browser and in Prometheus: needs Debian's chromium and prometheus.
        test: {
          name: 'seen',
          include: ['test/seen/*.test.ts'],
          globalSetup: ['test/demo/bundle.ts'],
          hookTimeout: 240_000,
          sequence: { groupOrder: 5 },
          fileParallelism: false,
        },
      },
      {
        // The pages, typed with a real kubectl against the demo's cluster.
        test: {
          name: 'docs',
          include: ['test/docs/*.test.ts'],
          globalSetup: ['test/demo/bundle.ts'],
          testTimeout: 240_000,
          hookTimeout: 600_000,
          sequence: { groupOrder: 3 },
        },
      },
      {
        // The image of the Dockerfile and the manifests of deploy/ under runc: needs root.
        test: {
          name: 'pod',
          include: ['test/pod/*.test.ts'],
          testTimeout: 240_000,
          hookTimeout: 900_000,
          sequence: { groupOrder: 4 },
          fileParallelism: false,
        },
      },
      {
        // PostgreSQL, kine and kube-apiserver in two rooms.
        test: {
          name: 'takeover',
          include: ['test/takeover/*.test.ts'],
          testTimeout: 240_000,
          hookTimeout: 600_000,
          sequence: { groupOrder: 5 },
          // These tests mostly wait. The longest file runs beside all the others.
          maxWorkers: 2,
          maxConcurrency: 3,
        },
      },
      {
        // Agents and the emulator of sushy-tools, which is installed by .ci/emulator.ts.
        test: {
          name: 'power',
          include: ['test/power/*.test.ts'],
          testTimeout: 180_000,
          sequence: { groupOrder: 5 },
        },
      },
      {
        test: {
          name: 'cluster',
          include: ['test/cluster/**/*.test.ts'],
          // By command alone: its managers are built from what is not part of the repository, and it waits for them for minutes.
          exclude: process.env['ROOMFENCE_MEDIK8S'] ? [] : ['test/cluster/medik8s/**'],
          testTimeout: 600_000,
          hookTimeout: 600_000,
          // Two control planes at a time: their tests wait far more than they compute.
          sequence: { groupOrder: 3 },
          maxWorkers: 2,
        },
      },
    ],
  },
})
