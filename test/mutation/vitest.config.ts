/** The tests that must notice a mutant: the quick ones beside the mutated code. */
import { defineConfig } from 'vitest/config'

export default defineConfig({
  test: {
    include: JSON.parse(process.env['MUTATION_TESTS'] ?? '[]') as string[],
    exclude: ['src/domain/drbd/plan/survivor.{laws,takeover}.test.ts'],
    setupFiles: ['test/support/setup.ts'],
    testTimeout: 60_000,
    isolate: false,
    experimental: { viteModuleRunner: false, nodeLoader: false },
  },
})
