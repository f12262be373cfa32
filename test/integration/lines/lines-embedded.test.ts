/** The lines of the failover against the embedded API server and its stand-ins. test/e2e/cluster runs them on a real control plane. */
import { describe } from 'vitest'
import { scenes } from './all.ts'
import { openEmbeddedWorld } from './embedded-world.ts'
import { runScenes } from './lines.ts'

describe('on the embedded API server', () => {
  runScenes('embedded', scenes, { open: openEmbeddedWorld, close: async (world) => world.close(), optionsOf: () => ({ concurrent: true }) })
})
