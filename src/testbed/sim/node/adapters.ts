/** The clock, the log and the state files that shipped code gets on a simulated node. Each is bound to one process, and ends with it. */
import type { DurableStore } from '../../../lib/disk/durable-store.ts'
import { at } from '../../../lib/kubernetes/reading.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { violate } from '../observer/violations.ts'
import { saveTakesMs } from '../world/disk.ts'
import type { SimNode, World } from '../world/world.ts'
import { localMs, whenAwake } from './process.ts'

export interface AgentProcess {
  readonly world: World
  readonly node: SimNode
  readonly isAlive: () => boolean
  readonly nowMs: () => number
  /** Runs `act` after some time, even if the process is stalled, and resolves when the process can take the result. */
  readonly after: <Result>(ms: number, act: () => Result) => Promise<Result>
  readonly sleep: Clock['sleep']
}

export const ignore = (): void => undefined

/** The promises of a process that has ended never settle. */
export function processOf(world: World, node: SimNode): AgentProcess {
  const { life } = node
  const isAlive = (): boolean => node.life === life
  const after: AgentProcess['after'] = (ms, act) =>
    new Promise((resolve) => {
      world.timeline.in(ms, () => {
        if (!isAlive()) return
        const result = act()
        whenAwake(world, node, () => {
          if (isAlive()) resolve(result)
          world.timeline.awaitPromises()
        })
      })
    })
  const sleep: Clock['sleep'] = (ms, signal) => {
    if (!signal) return after(ms / node.clock.rate, ignore)
    return new Promise((resolve) => {
      const wake = (): void => {
        signal.removeEventListener('abort', wake)
        world.timeline.awaitPromises()
        resolve()
      }
      if (signal.aborted) return wake()
      signal.addEventListener('abort', wake)
      world.timeline.in(ms / node.clock.rate, () => isAlive() && whenAwake(world, node, wake))
    })
  }
  return { world, node, isAlive, nowMs: () => localMs(world, node), after, sleep }
}

const unread = { inc: ignore, set: ignore, observe: ignore, reset: ignore }
export const NO_METRICS = new Proxy({}, { get: () => unread }) as Metrics

export const isoTimeOf = ({ timeline }: World): string => new Date(Date.UTC(2030, 0) + timeline.nowMs).toISOString()

/** Copies the lines that have the given field to the trace, and drops the others. */
export function simulatedLog({ world, node }: AgentProcess, field = ''): Log {
  const write = (fields: unknown, text: string): void => {
    if (world.log && typeof fields === 'object' && fields !== null && field in fields) world.note(`${node.name} ${text}`)
  }
  const error = (fields: unknown, text: string): void => {
    // The agent logs and survives its own bugs, so they would go unnoticed.
    const cause = at(fields, 'error')
    if (cause instanceof TypeError) violate(world, 'invariant', `${node.name}: ${text}: ${cause.stack}`)
    write(fields, text)
  }
  return { debug: ignore, info: write, warn: error, error, fatal: error } as unknown as Log
}

/** A file on the node's disk, which may be slow or full. During a write, only the newest value waits. */
export function simulatedStore<Value>({ world, node, after }: AgentProcess, file: { saved: Value | undefined }): DurableStore<Value> {
  let last: Promise<void> = Promise.resolve()
  let waiting: { value: Value; readonly saved: Promise<void> } | undefined
  const write = async (value: Value): Promise<void> => {
    waiting = undefined
    const isWritten = await after(saveTakesMs(node.disk, world.storageRandom), () => {
      if (node.disk.how !== 'full') file.saved = value
      return node.disk.how !== 'full'
    })
    if (isWritten) return
    world.count('failed saves')
    throw new Error('no space left on device')
  }
  return {
    loaded: file.saved === undefined ? { kind: 'empty' } : { kind: 'value', value: file.saved, generation: 1 },
    close: () => last,
    save: (value) => {
      world.timeline.awaitPromises()
      if (waiting) waiting.value = value
      else waiting = { value, saved: last.then(() => write(waiting?.value ?? value)) }
      last = waiting.saved.catch(ignore)
      return waiting.saved
    },
  }
}
