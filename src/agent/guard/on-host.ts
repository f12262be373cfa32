/**
 * The guard of the host agent, which cannot see pods. It resumes nothing, verifies nothing and states no watchdog. The boot guard holds the
 * pods until the pod's agent takes over.
 */
import type { Guard, GuardOptions } from './guard.ts'

const WHY = 'this is the host agent, which sees no pods: the boot guard holds them until the agent of the node’s pod takes over'

const nothing = (): void => undefined

export const guardOnHost = (node: string, { state, feed }: Pick<GuardOptions, 'state' | 'feed'>): Guard => ({
  contain: nothing,
  pauseVolumeUsers: nothing,
  limitPets: nothing,
  review: () => {
    const { workloads } = state().process
    if (!workloads.areHeld) feed({ kind: 'workloads', facts: { ...workloads, areHeld: true } })
  },
  reboot: nothing,
  stop: nothing,
  lastReset: undefined,
  blindness: () => WHY,
  isArmed: () => false,
  watchdogFacts: () => ({ problem: WHY, tooShort: undefined, mayDisarm: true }),
  watchdog: { isRunning: () => false, tested: () => ({ node, refusal: WHY, isRunning: false }), test: () => WHY },
  alive: () => Promise.reject(new Error(WHY)),
  openVolumes: () => [],
  pauseAll: async () => ({ isVerified: false, unverified: [{ podUid: 'node', reason: WHY }], atMs: 0, isSuperseded: false }),
  // It cannot consent, because it cannot verify a kill.
  isHostStopping: async () => false,
  untilVolumesReleased: async () => true,
  restartGuests: async () => undefined,
  leave: async () => true,
})
