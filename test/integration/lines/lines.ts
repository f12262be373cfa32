/** Defines the scenes and lines that README.md describes, and registers them as tests. */
import { afterAll, beforeAll, describe, test, type TestOptions } from 'vitest'
import { type Bed, openBed } from './bed.ts'
import type { ClusterKind, World, WorldName } from './world.ts'

export interface Line<T> {
  /** Unique, in lower case with dashes. */
  readonly id: string
  /** One sentence about the failover. */
  readonly claim: string
  /** Set if the other world cannot show this behaviour. */
  readonly onlyIn?: WorldName
  readonly check: (observed: T, bed: Bed) => void | Promise<void>
}

export interface Scene<T = unknown> {
  /** Unique, in lower case with dashes. It is also the namespace. */
  readonly name: string
  /** The default is the cluster that all scenes share, with KubeVirt. */
  readonly cluster?: ClusterKind
  readonly perform: (bed: Bed) => Promise<T>
  readonly lines: readonly Line<T>[]
}

export const scene = <T>(of: Scene<T>): Scene => ({
  ...of,
  lines: of.lines.map(({ check, ...line }) => ({ ...line, check: async (observed, bed) => check(observed as T, bed) })),
})

export const linesIn = (world: WorldName, { lines }: Scene): readonly Line<unknown>[] =>
  lines.filter(({ onlyIn = world }) => onlyIn === world)

/** Long enough for a busy machine. */
const SCENE_TIMEOUT_MS = 600_000

interface Worlds {
  /** Called before each scene. */
  readonly open: (cluster: ClusterKind | undefined) => Promise<World>
  /** Called after each scene. */
  readonly close: (world: World) => Promise<void>
  /** The options of a scene's suite. Scenes that have a world each may be concurrent. */
  readonly optionsOf: (scene: Scene) => TestOptions
}

export function runScenes(name: WorldName, scenes: readonly Scene[], worlds: Worlds): void {
  for (const one of scenes)
    describe(one.name, worlds.optionsOf(one), () => {
      let world: World | undefined
      let bed: Bed | undefined
      let observed: unknown
      beforeAll(async () => {
        world = await worlds.open(one.cluster)
        bed = await openBed(world, one.name)
        observed = await one.perform(bed)
      }, SCENE_TIMEOUT_MS)
      afterAll(async () => {
        await bed?.close()
        if (world !== undefined) await worlds.close(world)
      })
      for (const line of linesIn(name, one))
        test(`${line.id}: ${line.claim}`, { concurrent: false }, async () => {
          if (bed === undefined) throw new Error('the scene was not run')
          await line.check(observed, bed)
        })
    })
}
