import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { loserView, quietView, remembered } from '../../../../test/support/survivor-views.ts'
import { commandLine, type NextStep } from '../commands.ts'
import { judgeFreezeMode } from '../volume/freeze-mode.ts'
import { planDemotion, planLoser } from './loser.ts'
import type { Connection, PeerVolume, Resource, Volume } from '../model.ts'
import { parseShow, type ShownConnection, type ShownResource } from '../adapter/show.ts'
import { parseStatus } from '../adapter/status.ts'
import type { SurvivorView } from './survivor-view.ts'
import { doubtAboutData, planPromotion, planSurvivor } from './survivor.ts'
import { planThawWithoutTieBreaker } from './diskless-peers.ts'
import { AWAY, type End, volumeWith } from '../../../../test/support/repair-readings.ts'

const recorded = (name: string): Resource => {
  const [resource] = parseStatus(readFileSync(join(import.meta.dirname, '../fixtures', name), 'utf8'))
  if (resource === undefined) throw new Error(`no resource in ${name}`)
  return resource
}
const frozenPrimary = recorded('frozen-primary.status-9.22.txt')
const survivorSecondary = recorded('survivor-secondary.status-9.22.txt')

const shownAs = (resource: Resource, fencing: string): ShownResource => ({
  name: resource.name,
  onSuspendedPrimaryOutdated: 'disconnect',
  quorum: 'off',
  connections: resource.connections.map(
    ({ peer, peerNodeId }): ShownConnection => ({
      peer,
      peerNodeId,
      fencing,
      protocol: 'C',
      pingIntMs: 1000,
      pingTimeoutMs: 500,
      allowTwoPrimaries: false,
      rrConflict: 'retry-connect',
    }),
  ),
})
const everyPeer = (resource: Resource) => new Set(resource.connections.map(({ peer }) => peer))
const withConnections = (resource: Resource, change: Partial<Connection>): Resource => ({
  ...resource,
  connections: resource.connections.map((connection) => ({ ...connection, ...change })),
})
/** A survivor of a cut that has done everything right so far. */
const viewOf = (resource: Resource, change: Partial<SurvivorView> = {}): SurvivorView => ({
  ...quietView(resource, shownAs(resource, 'resource-and-stonith')),
  fenced: everyPeer(resource),
  statedFreezeMode: everyPeer(resource),
  touched: everyPeer(resource),
  unlocked: everyPeer(resource),
  ...change,
})
const ran = (step: NextStep | undefined): string => (step?.kind === 'run' ? commandLine(step.command).join(' ') : (step?.kind ?? 'nothing'))
const name = frozenPrimary.name

describe('freeze mode', () => {
  const healthy = recorded('healthy.status-9.22.txt')
  const input = {
    resource: healthy,
    shown: shownAs(healthy, 'resource-and-stonith'),
    ownRoom: 'a',
    peerRoom: (peer: string) => (peer.startsWith('node-a') ? 'a' : 'b'),
    usermodeHelper: 'disabled\n',
  }

  test('holds with resource-and-stonith, protocol C and no helper', () => {
    expect(judgeFreezeMode(input)).toMatchObject({ resource: name, isOn: true, isConfigured: true, reasons: [], warnings: [] })
  })

  test('does not hold with other options, and gives the reason', () => {
    const reasons = (change: Partial<typeof input>, option: Partial<ShownConnection> = {}) => {
      const shown = change.shown ?? input.shown
      const connections = shown.connections.map((connection) => ({ ...connection, ...option }))
      return judgeFreezeMode({ ...input, ...change, shown: { ...shown, connections } }).reasons.join('; ')
    }
    expect(reasons({ usermodeHelper: '/sbin/drbdadm' })).toMatch(/usermode_helper is \/sbin\/drbdadm, but must be disabled/)
    expect(reasons({}, { fencing: 'dont-care' })).toMatch(/fencing to node-b1 is dont-care/)
    expect(reasons({}, { protocol: 'B' })).toMatch(/protocol to node-b1 is B, but must be C/)
    expect(reasons({ shown: { ...input.shown, connections: [] } })).toMatch(/options .* are not known/)
    expect(reasons({ ownRoom: 'b' })).toMatch(/no connection to a replica in another room/)
    expect(judgeFreezeMode({ ...input, peerRoom: () => undefined }).reasons.join()).toMatch(/room of peer node-b1 is unknown/)
    expect(judgeFreezeMode({ ...input, shown: undefined, usermodeHelper: undefined }).isOn).toBe(false)
  })

  test('does not hold with a failed local disk, but holds on a node that is diskless by design', () => {
    const withDisk = (change: Partial<Volume>) => {
      const volumes = healthy.volumes.map((one) => ({ ...one, ...change }))
      return judgeFreezeMode({ ...input, resource: { ...healthy, volumes } }).reasons
    }
    expect(withDisk({ diskState: 'Inconsistent' })).toEqual(['volume 0 is Inconsistent here, but must be UpToDate'])
    expect(withDisk({ diskState: 'Diskless' })).toHaveLength(1)
    expect(withDisk({ diskState: 'Diskless', isClient: true })).toEqual([])
    expect(judgeFreezeMode({ ...input, resource: { ...healthy, volumes: [] } }).isOn).toBe(false)
  })

  test('is not required for a connection within the room or to a diskless peer', () => {
    const [, withTieBreaker] = parseStatus(readFileSync(join(import.meta.dirname, '../fixtures', 'healthy.status-9.22.txt'), 'utf8'))
    const resource = withTieBreaker ?? healthy
    const shown = shownAs(resource, 'resource-and-stonith')
    const connections = shown.connections.map((one) => (one.peer === 'node-a2' ? { ...one, fencing: 'dont-care' } : one))
    expect(judgeFreezeMode({ ...input, resource, shown: { ...shown, connections } }).reasons).toEqual([])
  })

  test('is off in real DRBD’s defaults', () => {
    const [shown] = parseShow(readFileSync(join(import.meta.dirname, '../fixtures', 'show-defaults.txt'), 'utf8'))
    expect(judgeFreezeMode({ ...input, shown }).isOn).toBe(false)
  })
})

describe('a survivor', () => {
  test('that is the frozen Primary force-disconnects, then resumes I/O', () => {
    expect(ran(planSurvivor(viewOf(frozenPrimary)))).toBe(`disconnect ${name} 1 --force`)
    const alone = withConnections(frozenPrimary, { connectionState: 'StandAlone' })
    expect(ran(planSurvivor(viewOf(alone)))).toBe('resume-io 1000')
    const thawed = { ...alone, suspended: { ...alone.suspended, fencing: false } }
    expect(planSurvivor(viewOf(thawed)).kind).toBe('done')
    expect(thawed.connections.map(({ peer, connectionState }) => [peer, connectionState])).toEqual([['node-b1', 'StandAlone']])
  })

  test('that is Secondary force-disconnects and unlocks, and leaves the promotion to the next open', () => {
    expect(ran(planSurvivor(viewOf(survivorSecondary)))).toBe(`disconnect ${name} 0 --force`)
    const alone = withConnections(survivorSecondary, { connectionState: 'StandAlone' })
    expect(planSurvivor(viewOf(alone, { staleReadsUntilMs: 500 }))).toMatchObject({ kind: 'wait', untilMs: 500 })
    expect(ran(planSurvivor(viewOf(alone)))).toBe(`net-options ${name} 0 --fencing=dont-care`)
    expect(planSurvivor(viewOf(alone, { shown: shownAs(alone, 'dont-care') })).kind).toBe('done')
  })

  test('undoes a reconnect that it did not order', () => {
    const adjusted = withConnections(survivorSecondary, { connectionState: 'Connecting' })
    expect(ran(planSurvivor(viewOf(adjusted, { shown: shownAs(adjusted, 'dont-care') })))).toBe(`disconnect ${name} 0 --force`)
  })

  test('does not continue on a replica that was not UpToDate before the cut, or whose state is unknown', () => {
    const stale = remembered(['node-a1'], { confirmation: 'none' })
    const alone = withConnections(survivorSecondary, { connectionState: 'StandAlone' })
    expect(planSurvivor(viewOf(alone, { memory: stale }))).toMatchObject({
      kind: 'blocked',
      reason: expect.stringMatching(/stale/),
    })
    expect(planSurvivor(viewOf(alone, { memory: new Map() }))).toMatchObject({ kind: 'blocked' })
    const dipped = { ...alone, volumes: alone.volumes.map((one) => ({ ...one, diskState: 'Consistent' as const })) }
    expect(planSurvivor(viewOf(dipped)).kind).toBe('wait')
  })

  test('keeps a fenced peer disconnected even if its own data is in doubt', () => {
    const connecting = withConnections(survivorSecondary, { connectionState: 'Connecting' })
    const rebooted = { ...connecting, volumes: connecting.volumes.map((one) => ({ ...one, diskState: 'Consistent' as const })) }
    expect(ran(planSurvivor(viewOf(rebooted, { memory: new Map() })))).toBe(`disconnect ${name} 0 --force`)
  })

  test('waits for another proof if the peer had not stated freeze mode', () => {
    const alone = withConnections(frozenPrimary, { connectionState: 'StandAlone' })
    expect(planSurvivor(viewOf(alone, { statedFreezeMode: new Set() })).kind).toBe('wait')
    expect(ran(planSurvivor(viewOf(alone, { statedFreezeMode: new Set(), provedStopped: new Set(['node-b1']) })))).toBe('resume-io 1000')
    // Found out before this agent restarted: the proof may be gone, and the peer still stands still.
    expect(ran(planSurvivor(viewOf(alone, { statedFreezeMode: new Set(), settled: new Set(['node-b1']) })))).toBe('resume-io 1000')
  })

  test('does not continue without an absent replica that is not fenced', () => {
    const other: Connection = { ...(frozenPrimary.connections[0] as Connection), peer: 'node-b3', peerNodeId: 3 }
    const resource = {
      ...frozenPrimary,
      connections: [...withConnections(frozenPrimary, { connectionState: 'StandAlone' }).connections, other],
    }
    expect(planSurvivor(viewOf(resource, { fenced: new Set(['node-b1']) }))).toMatchObject({ kind: 'blocked' })
  })

  test('reconnects only after the loser is confirmed Secondary, and locks again at once', () => {
    const alone = withConnections(survivorSecondary, { connectionState: 'StandAlone' })
    const unlocked = shownAs(alone, 'dont-care')
    const back: Partial<SurvivorView> = { fenced: new Set(), shown: unlocked }
    expect(planSurvivor(viewOf(alone, back)).kind).toBe('wait')
    expect(ran(planSurvivor(viewOf(alone, { ...back, confirmedSecondary: new Set(['node-a1']) })))).toBe(`connect ${name} 0`)
    const connected = withConnections(alone, { connectionState: 'Connected' })
    expect(ran(planSurvivor(viewOf(connected, back)))).toBe(`net-options ${name} 0 --fencing=resource-and-stonith`)
    expect(planSurvivor(viewOf(connected, { fenced: new Set(), unlocked: new Set() })).kind).toBe('done')
    // Where there was no freeze mode before, none is made.
    expect(planSurvivor(viewOf(connected, { ...back, unlocked: new Set() })).kind).toBe('done')
  })

  test('continues without a fenced peer that has killed its workloads, and lets it reconnect', () => {
    const away: Partial<SurvivorView> = { rejoining: new Set(['node-b1']), confirmedSecondary: new Set(['node-b1']), touched: new Set() }
    const connecting = withConnections(frozenPrimary, { connectionState: 'Connecting' })
    expect(ran(planSurvivor(viewOf(connecting, away)))).toBe('resume-io 1000')
    const thawed = { ...connecting, suspended: { ...connecting.suspended, fencing: false } }
    expect(planSurvivor(viewOf(thawed, away)).kind).toBe('done')
    const waiting = withConnections(survivorSecondary, { connectionState: 'Connecting' })
    const killed = new Set(['node-a1'])
    expect(ran(planSurvivor(viewOf(waiting, { rejoining: killed, touched: new Set() })))).toBe(`net-options ${name} 0 --fencing=dont-care`)
    // Cut off before, it may come back, whatever speaks against the data here: the newest may be there.
    const alone = withConnections(survivorSecondary, { connectionState: 'StandAlone' })
    const doubtful = { rejoining: killed, confirmedSecondary: killed, memory: new Map() }
    expect(ran(planSurvivor(viewOf(alone, doubtful)))).toBe(`connect ${name} 0`)
    // Where DRBD has closed the connection again, nobody hides what an operator has to decide.
    expect(planSurvivor(viewOf(alone, { ...doubtful, tried: killed }))).toMatchObject({ kind: 'blocked' })
    expect(planSurvivor(viewOf(waiting, doubtful)).kind).toBe('blocked')
  })

  test('without freeze mode, first tries to fetch the last writes of a loser that is reachable again', () => {
    const peers = new Set(['node-a1'])
    const back = {
      statedFreezeMode: new Set<string>(),
      provedStopped: peers,
      rejoining: peers,
      confirmedSecondary: peers,
      lastAcks: new Map([['node-a1', { atMs: 0, isWhole: true }]]),
    }
    const plan = (connectionState: Connection['connectionState'], tried: ReadonlySet<string>, hasFailed = false) =>
      planSurvivor(
        viewOf(withConnections(survivorSecondary, { connectionState }), {
          ...back,
          tried,
          hasFailed,
          shown: shownAs(survivorSecondary, 'dont-care'),
        }),
      )
    expect(plan('StandAlone', new Set())).toMatchObject({ command: { kind: 'connect' }, isFree: false })
    expect(plan('Connecting', peers).kind).toBe('wait')
    expect(plan('StandAlone', new Set(), true)).toMatchObject({ command: { kind: 'connect' }, isFree: true })
    // The attempt timed out, or DRBD refused it.
    expect([plan('Connecting', new Set()).kind, plan('StandAlone', peers).kind]).toEqual(['done', 'done'])
  })

  test('leaves a connection alone that an administrator has disconnected', () => {
    const alone = withConnections(survivorSecondary, { connectionState: 'StandAlone' })
    const view = viewOf(alone, { fenced: new Set(), touched: new Set(), confirmedSecondary: new Set(['node-a1']) })
    expect(planSurvivor(view).kind).toBe('done')
  })

  test('that froze for a tie-breaker resumes when every replica is connected', () => {
    const [, resource] = parseStatus(readFileSync(join(import.meta.dirname, '../fixtures', 'healthy.status-9.22.txt'), 'utf8'))
    if (resource === undefined) throw new Error('no second resource')
    const frozen: Resource = { ...resource, role: 'Primary', suspended: { ...resource.suspended, fencing: true } }
    const thawOf = (change: (one: Connection) => Partial<Connection>, peers: readonly string[] = []) => {
      const connections = frozen.connections.map((one) => ({ ...one, ...change(one) }))
      return ran(planThawWithoutTieBreaker({ ...frozen, connections }, shownAs(frozen, 'resource-and-stonith'), remembered(peers)))
    }
    const lost = { connectionState: 'Connecting' } as const
    const inState =
      (peerDiskState: PeerVolume['peerDiskState']) =>
      ({ peer, volumes }: Connection): Partial<Connection> =>
        peer === 'node-a2' ? lost : { volumes: volumes.map((one) => ({ ...one, peerDiskState })) }
    expect(thawOf(({ peer }) => (peer === 'node-a2' ? lost : {}))).toBe('resume-io 1001')
    expect(thawOf(() => lost)).toBe('nothing')
    // One without its disk lacks what is written, and knows it. One that is skipped does not.
    expect(thawOf(inState('Diskless'))).toBe('resume-io 1001')
    expect(thawOf(inState('Outdated'))).toBe('nothing')
    // LINSTOR took the connection of a replica away.
    expect(thawOf(inState('UpToDate'), ['node-z1'])).toBe('nothing')
  })

  test('with the only replica continues without its remote client', () => {
    const [only] = frozenPrimary.connections.map((one) => ({ ...one, volumes: one.volumes.map((of) => ({ ...of, isPeerClient: true })) }))
    if (only === undefined) throw new Error('no connection in the recording')
    const alone = { ...frozenPrimary, connections: [{ ...only, connectionState: 'Connecting' as const }] }
    const thaw = (of: Resource) => ran(planThawWithoutTieBreaker(of, shownAs(of, 'resource-and-stonith'), undefined))
    expect(thaw(alone)).toBe('resume-io 1000')
    expect(thaw({ ...alone, volumes: alone.volumes.map((one) => ({ ...one, diskState: 'Consistent' })) })).toBe('nothing')
  })
})

describe('a loser', () => {
  test('demotes itself, and waits until the device is closed', () => {
    expect(ran(planDemotion(frozenPrimary))).toBe(`secondary --force ${name}`)
    const demoted = recorded('demoted-loser.status-9.22.txt')
    expect(planLoser(loserView({ ...demoted, forceIoFailures: true })).kind).toBe('wait')
    expect(planLoser(loserView({ ...demoted, forceIoFailures: false })).kind).toBe('done')
    expect([frozenPrimary.role, demoted.role]).toEqual(['Primary', 'Secondary'])
  })

  test('keeps out a peer that it disconnected as a survivor, and that may still be a frozen Primary', () => {
    const booted = withConnections(recorded('demoted-loser.status-9.22.txt'), { connectionState: 'Connecting' })
    const resource = { ...booted, forceIoFailures: false }
    const cutOff = new Set(['node-b1'])
    expect(ran(planLoser(loserView(resource, new Set(), cutOff)))).toBe(`disconnect ${name} 1 --force`)
    const closed = withConnections(resource, { connectionState: 'StandAlone' })
    expect(planLoser(loserView(closed, new Set(), cutOff)).kind).toBe('done')
  })

  test('reconnects to a survivor only as Secondary, and only when it is allowed to', () => {
    const alone = withConnections(recorded('demoted-loser.status-9.22.txt'), { connectionState: 'StandAlone' })
    const resource = { ...alone, forceIoFailures: false }
    expect(ran(planLoser(loserView(resource, new Set(['node-b1']))))).toBe(`connect ${name} 1`)
    expect(planLoser(loserView({ ...resource, role: 'Primary' }, new Set(['node-b1']))).kind).toBe('wait')
  })

  test('discards its diverged writes only for a survivor with the newest replica, after DRBD has closed the connection', () => {
    const closed = {
      ...withConnections(recorded('demoted-loser.status-9.22.txt'), { connectionState: 'StandAlone' }),
      forceIoFailures: false,
    }
    const looking = withConnections(closed, { connectionState: 'Connecting' })
    const survivors = new Set(['node-b1'])
    const view = loserView(closed, survivors, new Set(), survivors)
    expect(ran(planLoser({ ...view, resource: closed }))).toBe(`connect ${name} 1 --discard-my-data`)
    expect(ran(planLoser({ ...view, resource: closed, newest: new Set() }))).toBe(`connect ${name} 1`)
    expect(planLoser({ ...view, resource: looking }).kind).toBe('done')
  })
})

test('a Consistent replica is promoted only while it is idle, and no peer was just lost', () => {
  const promotes = (own: Parameters<typeof volumeWith>[1], change: Partial<SurvivorView> = {}): boolean => {
    const view = quietView(volumeWith({ b1: AWAY }, { disk: 'Consistent', ...own }), undefined)
    const afterBoot = { fenced: new Set(['b1']), memory: remembered(['b1'], { lostAtMs: -Infinity }) }
    return planPromotion({ ...view, ...afterBoot, ...change }) !== undefined
  }
  expect(promotes({})).toBe(true)
  expect([promotes({ role: 'Primary' }), promotes({}, { fenced: new Set() }), promotes({}, { memory: remembered(['b1']) })]).toEqual([
    false,
    false,
    false,
  ])
})

test('an absent, unfenced replica blocks a takeover only in freeze mode', () => {
  const stepWith = (fencing: string) => {
    const resource = volumeWith({ b1: { ...AWAY, connectionState: 'StandAlone' }, a2: AWAY }, { role: 'Primary', isFrozen: true })
    const connections = resource.connections.map(({ peer, peerNodeId }) => ({ peer, peerNodeId, fencing, protocol: 'C' }))
    const lost = new Set(['b1'])
    const view = quietView(resource, { name: resource.name, quorum: 'off', connections } as never)
    return planSurvivor({ ...view, fenced: lost, statedFreezeMode: lost, touched: lost, nowMs: 600_000 }).kind
  }
  expect([stepWith('resource-and-stonith'), stepWith('dont-care')]).toEqual(['blocked', 'run'])
})

test('a Consistent replica is not promoted beside an UpToDate one, because DRBD would leave it Consistent', () => {
  const view = quietView(volumeWith({ a2: {}, b1: AWAY }, { disk: 'Consistent' }), undefined)
  const step = planPromotion({ ...view, fenced: new Set(['b1']), memory: remembered(['b1'], { lostAtMs: -Infinity }) })
  expect(step).toBeUndefined()
})

test('a disk that LINSTOR is about to attach does not count as failed', () => {
  const doubtWith = (b1: End) => {
    const resource = volumeWith({ b1 })
    const volumes = resource.volumes.map((one) => ({ ...one, diskState: 'Diskless' as const }))
    return doubtAboutData(quietView({ ...resource, volumes }, undefined))?.kind
  }
  expect([doubtWith({ ...AWAY, connectionState: 'StandAlone', isBeingSetUp: true }), doubtWith(AWAY)]).toEqual(['wait', 'blocked'])
})
