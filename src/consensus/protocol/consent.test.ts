/**
 * The rule of consent in every order of its messages, crashes and restarts: a node that may leave, two others, and the three epochs after the present one.
 * Only the rule is looked at. An epoch is chosen at once, any ack may come at any time, and what was stated is heard late, never, or again.
 */
import { describe, expect, it } from 'vitest'

interface Rule {
  /** Who consented to the fence of epoch e+1 has no permit in epoch e, though it stays after all and is acked again. */
  readonly hasNoPermitBefore: boolean
  /** It proves a fence that is chosen as e+1, and no later one. */
  readonly isForOneEpoch: boolean
  readonly isWrittenBeforeStated: boolean
  readonly isKilledBeforeStated: boolean
  /** The epoch names who had consented, for those who did not hear it or forgot. */
  readonly isNamed: boolean
  readonly mayAcceptOwnFence: boolean
  /** Who stays after all gets an epoch that changes nothing. */
  readonly mayStay: boolean
}

const rule: Rule = {
  hasNoPermitBefore: true,
  isForOneEpoch: true,
  isWrittenBeforeStated: true,
  isKilledBeforeStated: true,
  isNamed: true,
  mayAcceptOwnFence: true,
  mayStay: true,
}

interface World {
  /** What the epochs after the present one did; after a fence of the leaver none is looked at. */
  readonly chosen: readonly ('nothing' | 'fence' | 'consentedFence')[]
  readonly leaver: {
    readonly epoch: number
    readonly killedEpoch: number
    readonly isRunning: boolean
    readonly isLeaving: boolean
    readonly hasConsented: boolean
  }
  /** The highest killed epoch that it ever stated. */
  readonly stated: number
  readonly others: readonly { readonly epoch: number; readonly heard: number; readonly hasStarted: boolean }[]
}

const LAST_EPOCH = 3
const begin: World = {
  chosen: ['nothing'],
  leaver: { epoch: 0, killedEpoch: -1, isRunning: true, isLeaving: false, hasConsented: false },
  stated: -1,
  others: [0, 1].map(() => ({ epoch: 0, heard: -1, hasStarted: false })),
}

const fencedIn = ({ chosen }: World, epoch: number): number => {
  const fence = chosen.findIndex((value) => value !== 'nothing')
  return fence > epoch ? -1 : fence
}

function leaverSteps(world: World, { hasNoPermitBefore, isWrittenBeforeStated, isKilledBeforeStated }: Rule): World[] {
  const { leaver, chosen, stated } = world
  const { epoch, killedEpoch, isRunning, isLeaving } = leaver
  const become = (change: Partial<World['leaver']>): World => ({ ...world, leaver: { ...leaver, ...change } })
  const next: World[] = [become({ isLeaving: !isLeaving })]
  if (epoch < chosen.length - 1) next.push(become({ epoch: epoch + 1 }), become({ epoch: chosen.length - 1 }))
  if (fencedIn(world, epoch) >= 0) return [...next, become({ isRunning: false })]
  if (isLeaving) {
    next.push(become({ isRunning: false }))
    if (!isRunning || !isKilledBeforeStated) {
      next.push(become({ killedEpoch: epoch + 1, hasConsented: true }))
      if (killedEpoch === epoch + 1 || !isWrittenBeforeStated) next.push({ ...world, stated: Math.max(stated, epoch + 1) })
    }
  } else if (!hasNoPermitBefore || killedEpoch <= epoch) next.push(become({ isRunning: true }))
  return next
}

const isProved = (world: World, { epoch, heard }: World['others'][number], { isNamed, isForOneEpoch }: Rule): boolean => {
  const fence = fencedIn(world, epoch)
  return fence >= 0 && ((isNamed && world.chosen[fence] === 'consentedFence') || heard >= (isForOneEpoch ? fence : 0))
}

function otherSteps(world: World, rules: Rule): World[] {
  return world.others.flatMap((other, index) => {
    const become = (change: Partial<typeof other>): World => ({ ...world, others: world.others.with(index, { ...other, ...change }) })
    const next = [become({ heard: -1 }), become({ heard: world.stated }), become({ epoch: world.chosen.length - 1 })]
    return isProved(world, other, rules) ? [...next, become({ hasStarted: true })] : next
  })
}

/** `isMissed`: no majority without the leaver's vote, as of a preferred room without a witness. */
function choices(world: World, { mayStay, mayAcceptOwnFence, isForOneEpoch }: Rule, isMissed: boolean): World[] {
  const { chosen, leaver, others } = world
  const epoch = chosen.length
  const isInstalled = others.some((other) => other.epoch === epoch - 1)
  if (epoch > LAST_EPOCH || fencedIn(world, epoch) >= 0 || !isInstalled) return []
  const choose = (value: World['chosen'][number]): World => ({ ...world, chosen: [...chosen, value] })
  const next = mayStay ? [choose('nothing')] : []
  if (!isMissed) next.push(choose('fence'))
  const isHeard = others.some((other) => other.epoch === epoch - 1 && other.heard >= (isForOneEpoch ? epoch : 0))
  const isAccepted = !isMissed || (mayAcceptOwnFence && leaver.epoch === epoch - 1 && leaver.killedEpoch === epoch)
  return isHeard && isAccepted ? [...next, choose('consentedFence')] : next
}

/** All that can come to be. */
function explore(rules: Rule, isMissed = false): readonly World[] {
  const seen = new Map([[JSON.stringify(begin), begin]])
  for (const world of seen.values())
    for (const next of [...leaverSteps(world, rules), ...otherSteps(world, rules), ...choices(world, rules, isMissed)])
      seen.set(JSON.stringify(next), seen.get(JSON.stringify(next)) ?? next)
  return [...seen.values()]
}

const runsTwice = ({ leaver, others }: World): boolean => leaver.isRunning && others.some(({ hasStarted }) => hasStarted)

/** Known to somebody who never heard the leaver, or was restarted since, and no proof. */
const isForgotten =
  (rules: Rule) =>
  (world: World): boolean =>
    world.others.some((other) => world.chosen[fencedIn(world, other.epoch)] === 'consentedFence' && !isProved(world, other, rules))

const isFencedByConsent = ({ chosen }: World): boolean => chosen.includes('consentedFence')
const hasResumed = ({ leaver }: World): boolean => leaver.hasConsented && leaver.isRunning

describe('consent', () => {
  it('never lets a workload run twice, is never lost, and can be withdrawn', () => {
    for (const isMissed of [false, true]) {
      const worlds = explore(rule, isMissed)
      expect(worlds.length).toBeGreaterThan(1_000)
      expect([worlds.some(runsTwice), worlds.some(isForgotten(rule))]).toEqual([false, false])
      expect([worlds.some(isFencedByConsent), worlds.some(hasResumed)]).toEqual([true, true])
    }
  })

  it.each(['hasNoPermitBefore', 'isForOneEpoch', 'isWrittenBeforeStated', 'isKilledBeforeStated'] as const)(
    'without "%s" a workload runs twice',
    (sentence) => {
      expect(explore({ ...rule, [sentence]: false }).some(runsTwice)).toBe(true)
    },
  )

  it('a restarted survivor waits forever if the epoch does not record the consent', () => {
    const rules = { ...rule, isNamed: false }
    expect(explore(rules).some(isForgotten(rules))).toBe(true)
  })

  it('a preferred room without a witness can leave only if it accepts its own fence', () => {
    expect(explore({ ...rule, mayAcceptOwnFence: false }, true).some(isFencedByConsent)).toBe(false)
  })

  it('a node that consented never runs again without a no-op epoch', () => {
    expect(explore({ ...rule, mayStay: false }).some(hasResumed)).toBe(false)
  })
})
