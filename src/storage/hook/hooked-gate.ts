/** Asks the storage hooks of other drivers than DRBD's what the data gate wants to know. Until one has answered its volume is not used. Adapter shell. */
import type { DataGate, VolumeName } from '../../failover/fence/proofs.ts'
import { createTurns } from '../../kubernetes/turns.ts'
import type { AskHook } from './ask.ts'
import { EXCHANGE, type HookAnswer, unknownData } from './exchange.ts'

export interface HookedGateOptions {
  /** By driver. */
  readonly hooks: Readonly<Record<string, string>>
  readonly drbdDrivers: readonly string[]
  readonly ask: AskHook
  /** Drivers of which agents know enough themselves; a hook comes before them. */
  readonly judges: Readonly<Record<string, (handle: string) => Promise<HookAnswer>>>
  readonly attributesOf: (volume: VolumeName) => Promise<Readonly<Record<string, string>>>
  readonly fenced: readonly string[]
  readonly rooms: readonly string[]
  readonly nowMs: () => number
  /** The failover looks again. */
  readonly onAnswer: () => void
}

interface Asked {
  atMs: number
  isUnderWay: boolean
  answer: HookAnswer | undefined
}

const ownOf = <T>(byDriver: Readonly<Record<string, T>>, driver: string): T | undefined =>
  Object.hasOwn(byDriver, driver) ? byDriver[driver] : undefined

/** Whoever said no may say yes later: a mirror that follows, an array that was told to go on. */
const AGAIN_MS = 10_000
/** Each may be a program, and an agent has little memory: with a room, hundreds of volumes are lost. */
const MOST_AT_ONCE = 8

/** For one fence: what a hook said of an earlier one is not asked for again. */
export function createHookedGate(gate: DataGate, options: HookedGateOptions): DataGate {
  const { hooks, judges, drbdDrivers, nowMs } = options
  const asked = new Map<string, Asked>()
  const inTurn = createTurns(MOST_AT_ONCE)
  const askHook = async ({ driver, handle }: VolumeName, hook: string): Promise<HookAnswer> => {
    const { fenced, rooms, attributesOf } = options
    const attributes = await attributesOf({ driver, handle })
    return options.ask(hook, { version: EXCHANGE, driver, handle, attributes: { ...attributes }, fenced: [...fenced], rooms: [...rooms] })
  }
  /** Undefined: nobody knows its volumes. */
  const askerOf = (volume: VolumeName): (() => Promise<HookAnswer>) | undefined => {
    const { driver, handle } = volume
    const hook = ownOf(hooks, driver)
    const judge = ownOf(judges, driver)
    if (hook !== undefined) return async () => askHook(volume, hook)
    return judge && (async () => judge(handle))
  }
  const begin = async (one: Asked, asker: () => Promise<HookAnswer>): Promise<void> => {
    one.isUnderWay = true
    await inTurn(async () => {
      one.atMs = nowMs()
      one.answer = await asker().catch(() => unknownData('its PersistentVolume cannot be read'))
    })
    one.isUnderWay = false
    options.onAnswer()
  }
  const reasonAgainst = (volume: VolumeName): string | undefined => {
    const asker = askerOf(volume)
    if (!asker) return undefined
    const key = `${volume.driver} ${volume.handle}`
    const one = asked.get(key) ?? { atMs: -Infinity, isUnderWay: false, answer: undefined }
    asked.set(key, one)
    if (one.answer?.data === 'usable') return undefined
    if (!one.isUnderWay && nowMs() - one.atMs >= AGAIN_MS) void begin(one, asker)
    const state = one.answer ? `${one.answer.data}: ${one.answer.reason}` : 'no answer yet'
    return `whether volume ${volume.handle} of ${volume.driver} has the newest data: ${state}`
  }
  return (volumes) => {
    const own = gate(volumes)
    if (!own.isOpen) return own
    const others = volumes.filter(({ driver, handle }) => handle !== '' && !drbdDrivers.includes(driver))
    // All are asked, not only the first that is missing.
    const [reason] = others.map(reasonAgainst).filter((one) => one !== undefined)
    if (reason !== undefined) return { isOpen: false, reason }
    const drivers = new Set(
      others.map(({ driver }) => driver).filter((driver) => !Object.hasOwn(hooks, driver) && !Object.hasOwn(judges, driver)),
    )
    return { isOpen: true, note: drivers.size === 0 ? undefined : `nobody asked ${[...drivers].join(', ')} whether the data is the newest` }
  }
}
