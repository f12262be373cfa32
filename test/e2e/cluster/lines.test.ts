/** The lines of the failover against a real control plane with real virt-controller and virt-api: one for all of them. `-t <scene>` runs one alone. */
import { afterAll, describe } from 'vitest'
import { scenes } from '../../integration/lines/all.ts'
import { runScenes } from '../../integration/lines/lines.ts'
import { openRealWorld } from '../../integration/lines/real-world.ts'
import type { World } from '../../integration/lines/world.ts'
import { isClusterSkipped } from './skip.ts'

/** Every scene also runs on the embedded cluster. These depend most on the behaviour of real controllers, so CI repeats them here. */
const ALWAYS = new Set(['room-lost', 'kubevirt-instances', 'kubevirt-control-lost'])

describe.skipIf(isClusterSkipped())('on a real control plane with real KubeVirt controllers', () => {
  let shared: Promise<World> | undefined
  afterAll(async () => (await shared)?.close())
  runScenes('real', scenes, {
    open: (cluster) => (cluster === undefined ? (shared ??= openRealWorld()) : openRealWorld(cluster)),
    close: async (world) => {
      if (world.cluster !== undefined) await world.close()
    },
    optionsOf: ({ name }) => ({ tags: ALWAYS.has(name) ? [] : ['extended'] }),
  })
})
