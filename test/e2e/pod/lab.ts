/** What all containers of one test share: a name for their cgroups, the runtime's state, and an end that comes whatever happens to the test. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { hierarchyFolders, type NodeCgroup, nodeCgroup } from './cgroups.ts'
import { needed } from './requirements.ts'

export interface LabPlaces {
  readonly name: string
  /** runc's `--root`. Not in the test's folder, which may be gone before the containers are. */
  readonly state: string
  cgroupOf(node: string): NodeCgroup
}

export interface PodLab extends LabPlaces {
  /** Ends every container and every process in a cgroup of the lab. */
  close(): Promise<void>
}

const LAB_PREFIX = 'roomfence-pods-'

export const labPlaces = (name: string): LabPlaces => ({
  name,
  state: join('/run', name),
  cgroupOf: (node) => nodeCgroup(name, node),
})

/** @throws with what to do where pods cannot be run. */
export function openPodLab(): PodLab {
  const missing = needed()
  if (missing !== undefined) throw new Error(missing)
  const lab = `${LAB_PREFIX}${randomBytes(4).toString('hex')}`
  const places = labPlaces(lab)
  mkdirSync(places.state)
  // Without a higher weight, all nodes together would get the CPU share of one process.
  for (const folder of hierarchyFolders().filter((path) => existsSync(join(path, 'cpu.shares')))) {
    mkdirSync(join(folder, lab))
    writeFileSync(join(folder, lab, 'cpu.shares'), '262144')
  }
  const ender = spawn(join(import.meta.dirname, 'end-lab.sh'), [lab, places.state, ...hierarchyFolders()], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  ender.unref()
  ;(ender.stdin as Socket).unref()
  const ended = once(ender, 'exit')
  return {
    ...places,
    close: async () => {
      ender.ref()
      ender.stdin.end()
      const [code] = (await ended) as [number | null]
      if (code !== 0) throw new Error(`containers or cgroups of ${lab} could not be ended`)
    },
  }
}
