/** An agent that executes fences, on the API server of a failover bed. */
import { Coordinator, type CoordinatorPorts } from '../../src/app/agent/fences/coordinator.ts'
import { plugins } from '../../src/app/agent/plugins.ts'
import { contactOf } from '../../src/consensus/protocol/contact.ts'
import type { Membership } from '../../src/consensus/protocol/membership.ts'
import { returnPolicy } from '../../src/consensus/protocol/rejoin.ts'
import type { State } from '../../src/consensus/protocol/state.ts'
import { type Clock, realClock } from '../../src/lib/time/clock.ts'
import { testEnv } from './env.ts'
import { type FailoverBed, testConfig } from './failover-bed.ts'
import { agent, lifeOf, names } from './protocol-states.ts'

/** The first by name, heard by all and with a permit for ever. */
export function createCoordinator(
  { client }: FailoverBed,
  membership: Membership,
  configuration: object = {},
  { sleep = realClock.sleep, ...ports }: Partial<CoordinatorPorts & Pick<Clock, 'sleep'>> = {},
): { readonly state: State; readonly coordinator: Coordinator; readonly stop: () => void } {
  const { state } = agent('a1', { durable: { membership } })
  Object.assign(state.process, { isApiReachable: true })
  Object.assign(state.epoch, { carriedUntilMs: Infinity })
  for (const node of names) Object.assign(contactOf(state, node), { heardAtMs: Infinity, incarnation: lifeOf(node) })
  const stopping = new AbortController()
  const failover = { ...testConfig, events: false }
  const env = testEnv({ configuration: { failover, ...configuration }, client, sleep, state: () => state, signal: stopping.signal })
  const coordinator = new Coordinator(env, {
    plugins,
    returnPolicy: returnPolicy({ nodes: 'manual', rooms: 'manual' }, undefined),
    storageFacts: () => undefined,
    reported: () => undefined,
    send: () => {},
    ...ports,
  })
  return { state, coordinator, stop: () => stopping.abort() }
}
