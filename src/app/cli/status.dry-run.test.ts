import { expect, test } from 'vitest'
import { AT_MS, counted, healthy, statusIn, volume } from '../../../test/support/known.ts'
import { inventoryOf } from '../../../test/support/lost-vms.ts'
import { agent, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { drillOf, vmOf } from '../../../test/support/vm-site.ts'
import { followOutages } from '../../domain/failover/outcome/outages.ts'
import { protectionOf } from '../../domain/failover/outcome/protection.ts'
import { exitCodeOf } from '../../report/check.ts'
import { type AgentFacts, roomLosses } from '../../report/conditions/agent-facts.ts'
import { checkAll } from '../../report/conditions/catalogue.ts'
import { unfencedLoss } from '../../report/conditions/unfenced-loss.ts'
import { problem } from '../../report/room-loss/problems.ts'
import { replyTo } from '../agent/requests/judge-request.ts'
import { checkedText } from './check.ts'
import { drillExitCode, drillText } from './drill.ts'
import { stepWithAgents } from './install-step.ts'
import { partsOf } from './page/parts.ts'
import { statusText } from './status.ts'

type Witness = 'none' | 'silent' | 'answering'

/** A new installation: no watchdog is open, no witness has a seat, and no volume has freeze mode. */
function inDryRun(witness: Witness, heard = ['a2', 'b1', 'b2'], nowMs = AT_MS): AgentFacts {
  const membership = { ...first, witness: null }
  const made = agent('a1', { durable: { membership }, isDryRun: true })
  for (const node of ['a2', 'b1', 'b2'])
    made.hear(node, heartbeat(membership, 1, { isDryRun: true, watchdogMs: undefined }), heard.includes(node) ? nowMs : AT_MS)
  const { state } = made
  Object.assign(state.process, { isApiReachable: true, watchdogMs: undefined })
  Object.assign(state.process.witness, { isConfigured: witness !== 'none', answeredAtMs: witness === 'answering' ? nowMs : -Infinity })
  state.epoch.carriedUntilMs = nowMs + 5_000
  const { known } = healthy()
  const db = { namespace: 'shop', name: 'db', node: 'b1', state: 'protected', proof: 'timed', seconds: 49 } as const
  return {
    ...known,
    state,
    nowMs,
    isArmed: false,
    configured: { ...known.configured, hasWitness: witness !== 'none' },
    storage: { ...known.storage, volumes: [{ ...volume, hasFreezeMode: false }] },
    inventory: inventoryOf({ db: 'b1' }),
    count: counted({ protection: protectionOf(new Map([['b', [db]]]), '') }),
  }
}

const statusOf = (known: AgentFacts) => statusIn(known.state, known.nowMs, known)

test('the text names the dry run once and answers as if armed, while the JSON still says "not protected"', () => {
  const status = statusOf(inDryRun('answering'))
  const text = statusText(status, false)
  expect(text.match(/dry run/gi)).toHaveLength(1)
  expect(text).toMatch(/May room a be lost now\? NO\. If armed: Yes\.\nMay room b be lost now\? NO\. If armed: Yes\.[^]*: 1 protected/)
  expect([status.roomLosses.map(({ verdict }) => verdict), status.protection?.rooms[0]?.counts.unprotected]).toEqual([['no', 'no'], 1])
  const parts = partsOf(status.overview, '')
  expect(parts.answer).toMatch(/answer warn.*Running, but not protected/)
  expect(
    Object.values(parts)
      .join()
      .match(/dry(?: |<\/span> <span>)run/gi),
  ).toHaveLength(1)
})

test.each([
  ['none', 'NoWitness', '5. Set up the witness'],
  ['silent', 'WitnessSilent', 'fix each line that fails'],
  ['answering', undefined, '6. Arm'],
] as const)('with a witness that is %s, check fails, and names the next step', (witness, obstacle, step) => {
  const known = inDryRun(witness)
  const results = checkAll(known)
  const text = checkedText({ results, step: stepWithAgents(statusOf(known)) })
  expect([roomLosses(known)[0]?.ifArmed?.obstacles[0]?.code, exitCodeOf(results)]).toEqual([obstacle, 1])
  expect(text).toContain('- the watchdog is open: not checked')
  expect(text).toContain(step)
})

test('a drill shows the armed forecast, and exits with 1', async () => {
  const drill = await drillOf(vmOf('db'), { known: ({ storage, arrays }) => ({ ...inDryRun('answering'), storage, arrays }) })
  expect([drillExitCode(drill), drill.vms[0]?.state]).toEqual([1, 'unprotected'])
  expect(drillText(drill, false)).toMatch(/^DRY RUN[^]*Protected VMs:\n.*vms\/db[^]*Not checked:\n.*watchdogs/)
})

test('a lost room gives an incident at once, and nothing advises to wait or to arm', () => {
  const before = inDryRun('answering')
  const known = inDryRun('answering', ['a2'], AT_MS + 8_000)
  const loss = unfencedLoss(known, { losses: roomLosses(before), protection: before.count?.protection }, 60_000)
  const status = statusOf({ ...known, outages: followOutages([], { loss, stalls: [] }, 60_000) })
  const text = statusText(status, false)
  expect(status.overview.answer).toBe('act')
  expect(text).toContain(
    '1 VM will not restart. If armed, roomfence would have fenced it after about 7 s, and ordered the restart of 1 VM within 49 s.',
  )
  expect(text).toMatch(/^NOW: b has been silent[^]*as you would without roomfence/)
  expect(checkedText({ results: checkAll(known), step: stepWithAgents(status) })).not.toMatch(/Next step|isDryRun|finish the installation:/)
  expect(text).not.toMatch(/Nothing to do|confirm-dead|before arming|installation/)
  const request = { kind: 'confirm-dead', rooms: ['b'], nodes: [], by: 'ada' }
  expect(replyTo(known.state, request, known.nowMs, () => undefined)).toMatchObject({
    isAccepted: false,
    reason: expect.stringContaining('dry run'),
  })
})

test('a room that is lost has no forecast that could contradict its incident', async () => {
  const lost = inDryRun('answering', ['a2'], AT_MS + 8_000)
  const known = { ...lost, count: counted({ problems: { a: [], b: [problem('VmsStayDown', ['shop/db'], 1, 'no replica', 'b')] } }) }
  const checked = checkedText({ results: checkAll(known), step: undefined })
  const drill = await drillOf(vmOf('db'), { known: ({ storage, arrays }) => ({ ...lost, storage, arrays }) })
  for (const text of [checked, drillText(drill, false)]) {
    expect(text).toMatch(/room b is lost already[^]*roomfence explain/)
    expect(text).not.toMatch(/stays? down/)
  }
  expect([roomLosses(known)[1]?.verdict, drillExitCode(drill)]).toEqual(['no', 1])
})

test('after the room has returned, status names a VM that the loss ended and that stays off', () => {
  const before = inDryRun('answering')
  const loss = unfencedLoss(inDryRun('answering', ['a2'], AT_MS + 8_000), undefined, 60_000)
  const outages = followOutages(followOutages([], { loss, stalls: [] }, 60_000), { loss: undefined, stalls: [] }, 90_000)
  const summaryWith = (phase: string, createdMs: number): string => {
    const inventory = inventoryOf({ db: 'b1' })
    const createdAt = new Date(createdMs).toISOString()
    const instances = new Map([...inventory.instances].map(([name, one]) => [name, { ...one, phase, createdAt }]))
    return statusOf({ ...before, outages, inventory: { ...inventory, instances } }).overview.summary.join(' ')
  }
  expect(summaryWith('Failed', 0)).toContain('1 off. shop/db ran before the loss of b, and has not restarted.')
  expect(summaryWith('Failed', 0)).toContain('virtctl start -n shop db')
  for (const text of [summaryWith('Running', 0), summaryWith('Failed', 100_000)]) expect(text).not.toContain('shop/db')
})

test('the VMs of a room that is lost already get no forecast either', () => {
  const status = statusOf(inDryRun('answering', ['a2'], AT_MS + 30_000))
  expect(statusText(status, true)).toContain('is lost already')
  expect([status.protectionIfArmed?.vms, status.protection?.vms.map(({ state }) => state)]).toEqual([[], ['unprotected']])
})
