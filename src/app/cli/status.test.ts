import { expect, test } from 'vitest'
import { statusIn } from '../../../test/support/known.ts'
import { agent, fencing, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { watched } from '../../../test/support/watched.ts'
import { statusText } from './status.ts'

const AT_MS = 20_000
const shell = {
  paths: ['node'],
  heardOnMs: new Map([['a2 node', AT_MS - 500]]),
  agents: [{ node: 'a2', version: '0.1.0' }],
  underWay: ['fence-1'],
  returns: ['b1', 'b2'].map((node) => ({
    node,
    waitingFor: 'an operator, as its whole room was lost',
    since: '',
    command: `roomfence unfence --node ${node} --by NAME`,
  })),
}

function linesOf(membership: typeof first, isWide = false, more: object = {}): readonly string[] {
  const made = agent('a1', { durable: { membership } })
  made.hear('a2', heartbeat(membership), AT_MS - 500)
  made.state.epoch.carriedUntilMs = AT_MS + 3_000
  return statusText(statusIn(made.state, AT_MS, { ...shell, ...more }), isWide).split('\n')
}

test('begins with the current state, and then lists the nodes', () => {
  const lines = linesOf(fencing(first, 'b1', 'b2'))
  expect(lines[0]).toMatch(/^NOW: b is fenced\. .*VMs: 0 running/)
  expect(lines).toContain('NODE  ROOM  STATE             HEARD        DRBD CONNECTED  VERSION')
  expect(lines).toContain('a1    a     votes             answers you                  1.2.3+0123abcd')
  expect(lines).toContain('a2    a     votes             0.5 s ago    -               0.1.0')
  expect(lines).toContain('b2    b     fenced (fence-1)  no           -               unknown')
  expect(lines).not.toContain('roomsWithoutVote: []')
})

test('gives the command for the un-fence only when the failover is over', () => {
  const status = watched({ membership: fencing(first, 'b1', 'b2'), shell })
  const textWith = (answer: 'wait' | 'ok'): string => statusText({ ...status, overview: { ...status.overview, answer } }, false)
  expect(textWith('wait')).not.toContain('unfence')
  expect(textWith('ok')).toContain(
    '  - b1, b2 fenced, waiting for an operator, as its whole room was lost\n    next: roomfence unfence --node b1,b2 --by NAME\n',
  )
})

test('after an orderly stop, the next step is to wait for the return', () => {
  const fenced = fencing(first, 'b1', 'b2')
  const consented = fenced.members.filter(({ standing }) => standing === 'fenced').map(({ node }) => node)
  const membership = { ...fenced, fenceVotes: fenced.fenceVotes.map((fence) => ({ ...fence, consented })) }
  const returns = shell.returns.map((one) => ({ ...one, waitingFor: 'its agent, which is not heard', step: 'unfence' }))
  const nextIn = (now: typeof first) => linesOf(now, true, { returns }).join('\n').split('which is not heard\n')[1]
  expect(nextIn(membership)).toMatch(/^ +next: wait: .* If it does not: roomfence unfence --node b1,b2/)
  expect(nextIn(fenced)).toMatch(/^ +next: roomfence unfence/)
})

test('states that the witness was never heard', () => {
  expect(linesOf(first).join('\n')).toContain('; witness heard: no.')
})

test('prints what needs an operator second, and only once', () => {
  const next = 'go and look; if they are off: roomfence confirm-dead --room b --by NAME'
  const lines = linesOf(first, false, { conditions: [{ id: 'NoPermit', isUrgent: true, reason: 'room b is gone', next }] })
  expect(lines.slice(1, 5)).toEqual([
    'AN OPERATOR IS NEEDED: this does not resolve by itself.',
    '  - room b is gone',
    `    next: ${next}`,
    '',
  ])
  expect(lines.filter((line) => line.includes(next))).toHaveLength(1)
})

test('prints every field with -o wide', () => {
  expect(linesOf(first, true)).toEqual(expect.arrayContaining(['node: a1', 'epoch: 0', `clusterId: ${first.clusterId}`]))
})

test('prints the details that the alerts refer to', () => {
  const volume = { hasFreezeMode: false, reasons: ['fencing is dont-care'], warnings: [], unconfirmedBy: [], waitsFor: null }
  const volumes = ['pvc-1', 'pvc-2'].map((resource) => ({ ...volume, resource }))
  const lines = linesOf(first, false, {
    blindness: 'no pods',
    lastVeto: { at: 'noon', text: 'b2 vetoes epoch 7: b1 was heard' },
    storage: { problem: 'no answer', volumes, alarms: [] },
  })
  expect(lines).toEqual(
    expect.arrayContaining([
      'Last veto here, noon: b2 vetoes epoch 7: b1 was heard',
      '  - this agent cannot verify a pause or a kill: no pods',
      '  - cannot read the state of DRBD: no answer',
      '  - volume pvc-1, pvc-2: no freeze mode: fencing is dont-care',
    ]),
  )
})

test('lists the active operator actions with their author and start', () => {
  const operatorWork = [{ what: 'a2 in maintenance', by: 'ada', since: '2026-12-22T07:10:00.123Z' }, { what: 'b1 in maintenance' }]
  const lines = linesOf(first, false, { operatorWork })
  expect(lines).toContain('In force: a2 in maintenance, by ada, since 2026-12-22T07:10:00Z.')
  expect(lines).toContain('In force: b1 in maintenance.')
})

test('names the last fence when it is over, and not before', () => {
  const fenced = fencing(first, 'b1')
  const over = { ...fenced, members: fenced.members.map((member) => ({ ...member, standing: 'voting' as const })) }
  const ofFence = (membership: typeof first) => linesOf(membership).filter((line) => line.startsWith('Last fence'))
  expect(ofFence(over)).toEqual(['Last fence: fence-1, of b1. It is over: roomfence explain fence-1'])
  expect([...ofFence(fenced), ...ofFence(first)]).toEqual([])
})

test('shows the time left for a rollback, from the agent with the earliest deadline', () => {
  const made = agent('a1', { durable: { membership: first } })
  const { state } = made
  made.hear('a2', heartbeat(first), AT_MS)
  Object.assign(state, { formats: { least: 1, most: 99 }, timings: { ...state.timings, formatRaiseMs: 86_400_000 } })
  const textWith = (...agents: readonly object[]): string => statusText(statusIn(state, AT_MS, { agents }), false)
  expect(textWith()).toMatch(/A rollback is possible\. Its time limit begins after the upgrade of a2, b1, b2/)
  state.process.newerFormatSinceMs = AT_MS
  expect(textWith()).toContain('A rollback to the previous version is possible for 24 h more')
  const silent = { node: 'b1', raisesFormatAtMs: AT_MS }
  expect(textWith({ node: 'a2', raisesFormatAtMs: AT_MS + 7_200_000 }, silent)).toContain('possible for 2 h more')
})

test('shows a silent node as silent, although it still has a vote', () => {
  expect(statusText(watched({ silentMs: { b2: 9_000 } }), false)).toMatch(/^b2 +b +SILENT /m)
})

test('prints no epoch, permit, proof or command while a failover needs no operator', () => {
  const status = watched({ membership: fencing(first, 'b1', 'b2'), silentMs: { b1: 9_000, b2: 9_000 } })
  expect(status.overview.answer).toBe('wait')
  expect(statusText(status, true)).toContain('not yet known to have stopped')
  expect(statusText(status, false)).not.toMatch(/epoch|permit|proves|confirm-dead/)
})

test('an agent that has not read the VMs yet does not advise confirm-dead, but one without an API server does', () => {
  const lost = { membership: fencing(first, 'b1', 'b2'), silentMs: { b1: 9_000, b2: 9_000 } }
  const reading = watched({ ...lost, shell: { lossesProblem: 'the VMs have not been read yet' } })
  expect(reading.overview.answer).toBe('unknown')
  expect(statusText(reading, false)).not.toContain('confirm-dead')
  const cutOff = watched({ ...lost, isApiReachable: false, shell: { api: { isReachable: false, failure: 'timeout' } } })
  expect(statusText(cutOff, false)).toContain('confirm-dead')
})

test('a node whose DRBD is connected does not count as voting while its agent is not heard', () => {
  const status = watched()
  const peers = status.peers.map((peer) => (peer.node === 'b2' ? { ...peer, heardSecondsAgo: 30 } : peer))
  expect(statusText({ ...status, peers }, false)).toMatch(/^b1 +b +votes .*\nb2 +b +AGENT SILENT /m)
})
