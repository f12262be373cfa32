/** Takes the command that `status` prints on a simulated node, types it there through the real parser and request handler, and checks that it works. */
import { readFileSync } from 'node:fs'
import { Command } from 'commander'
import { expect, it } from 'vitest'
import { handleRequest } from '../../src/app/agent/requests/control.ts'
import { OpenRequests } from '../../src/app/agent/requests/open-requests.ts'
import { replyText } from '../../src/app/agent/requests/request.ts'
import { addRequestCommands } from '../../src/app/cli/requests.ts'
import { createLog } from '../../src/lib/observe/log.ts'
import type { Input } from '../../src/consensus/protocol/state.ts'
import { findingsOf } from '../../src/report/check.ts'
import { conditionTypes } from '../../src/report/conditions/catalogue.ts'
import { applyFault } from '../../src/testbed/sim/faults/faults.ts'
import { localMs } from '../../src/testbed/sim/node/process.ts'
import { createWorld } from '../../src/testbed/sim/run/make-world.ts'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import type { Fault, WorldOptions } from '../../src/testbed/sim/schedule/schedule.ts'
import type { World } from '../../src/testbed/sim/world/world.ts'
import { Site } from '../bench/site-life/site.ts'
import { healthy } from '../support/known.ts'

const off = (target: string): Fault => ({ kind: 'power-off', target })
const on = (target: string): Fault => ({ kind: 'power-on', target })
const cut = (from: string, ...ends: readonly string[]): Fault[] => ends.map((to) => ({ kind: 'cut', from, to, isOneWay: false }))
const maintenance = (target: string): Fault => ({ kind: 'maintenance', target, isOn: true })

/** Each group of faults is followed by 35 s. */
async function worldAfter(stages: readonly (readonly Fault[])[], options: Partial<WorldOptions> = {}): Promise<World> {
  const { schedule } = findScenario('false-confirmation')[0] ?? expect.fail('no such scenario')
  const world = createWorld({ ...schedule, planned: [], options: { ...schedule.options, ...options } }, false)
  await world.timeline.runUntil(5_000)
  for (const faults of stages) {
    for (const fault of faults) applyFault(world, fault, undefined)
    await world.timeline.runUntil(world.timeline.nowMs + 35_000)
  }
  return world
}

function agentOn(world: World, name: string) {
  const node = world.nodeByName.get(name) ?? expect.fail(`no node ${name}`)
  const state = node.state ?? expect.fail(`${name} has no agent`)
  const { runtime } = node.storage ?? expect.fail(`${name} has no storage runtime`)
  return { state: () => state, nowMs: () => localMs(world, node), feed: (input: Input) => world.feed(node, input), runtime }
}

function printed(world: World, name: string, id?: string): string {
  const { state, nowMs, runtime } = agentOn(world, name)
  const known = { ...healthy().known, state: state(), nowMs: nowMs(), storage: { ...healthy().known.storage, cut: runtime.status().cut } }
  return conditionTypes
    .filter((type) => id === undefined || type.id === id)
    .flatMap((type) => findingsOf(type, known))
    .map(({ reason, next }) => `${reason}; ${next}`)
    .join('\n')
}

/** @returns the outcome, or the last reply if there is none */
async function typeOn(world: World, name: string, line: string): Promise<string> {
  const agent = agentOn(world, name)
  const parts = { ...agent, storage: agent.runtime, reported: agent.runtime.reported, configuration: {}, log: createLog('fatal', name) }
  const options = { ...parts, open: new OpenRequests(parts as never) }
  let answer = ''
  const program = new Command().exitOverride()
  addRequestCommands(program, async ({ request }) => {
    for (let tries = 0; tries < 15; tries++) {
      const reply = handleRequest(request, options as never)
      answer = reply.isAccepted && reply.outcome !== undefined ? `done: ${reply.outcome}` : replyText(reply)
      if (!reply.isAccepted || reply.outcome !== undefined) return
      await world.timeline.runUntil(world.timeline.nowMs + 2_000)
    }
  })
  await program.parseAsync(line.split(' '), { from: 'user' })
  return answer
}

const COMMAND = /(?:on (\w+): )?roomfence ([a-z-]+(?: --[a-z]+ [\w,]+)*)$/m
const suspended: Fault = { kind: 'suspension', isSuspended: true }

it.each<[string, string, string, Fault[][], Partial<WorldOptions>?]>([
  ['the preferred room is lost without a witness', 'NoPermit', 'b2', [[off('a')]], { hasWitness: false }],
  ['a room, a further node and the witness are lost', 'NoPermit', 'b2', [[off('a'), off('b1'), { kind: 'witness', how: 'down' }]]],
  ['one room returns from a blackout', 'NoPermit', 'a1', [[off('a'), off('b'), on('a')]]],
  ['the brake leaves a node out', 'SilentNotFenced', 'a1', [[off('b2'), off('b3')]]],
  ['a node dies while fencing is suspended', 'SilentNotFenced', 'a1', [[suspended], [off('b1')]]],
  ['fencing is suspended', 'FencingSuspended', 'b1', [[suspended]]],
  ['a fenced node has no watchdog', 'ProofPending', 'a1', [[off('b1')]], { watchdogMs: undefined }],
  ['this node is in maintenance', 'NotInService', 'b1', [[maintenance('b1')]]],
  ['the other room dies during a maintenance', 'NoPermit', 'b3', [[maintenance('b')], [off('a')]]],
  ['the other room dies while this one is fenced', 'NoPermit', 'b1', [[off('b')], [on('b')], [off('a')]]],
  [
    'the other room dies before this one votes again',
    'NoPermit',
    'b1',
    [[off('b')], [on('b1')], [{ kind: 'unfence', target: 'b1' }], [off('a')]],
  ],
])('when %s, the command of %s ends it on %s', async (_, id, name, stages, options) => {
  const world = await worldAfter(stages, options)
  const [, where = name, line = ''] = COMMAND.exec(printed(world, name, id)) ?? expect.fail(`no command in: ${printed(world, name, id)}`)
  const answer = await typeOn(world, where, line)
  expect(answer.endsWith('--recover') ? await typeOn(world, where, `${line} --recover`) : answer).toMatch(/^done/)
  await world.timeline.runUntil(world.timeline.nowMs + 50_000)
  expect([printed(world, name, id), world.observer.violations]).toEqual(['', []])
})

it.each([
  ['between the rooms', '--room b', [['a', 'b']]],
  [
    'at one node',
    '--node b1',
    [
      ['b1', 'a'],
      ['b1', 'b'],
    ],
  ],
] as const)('when the storage network fails %s, maintenance %s gets every VM running', async (_, options, pairs) => {
  const volumes = [
    { home: 'a1', replicas: ['a1', 'b1'] },
    { home: 'a2', replicas: ['a1', 'b1'], moreDisks: [['a2', 'b2']] },
    { home: 'b1', replicas: ['a2', 'b2'] },
    { home: 'b2', replicas: ['a2', 'b1'] },
  ]
  const site = new Site({ nodesOfRooms: [2, 2], volumes, paths: 2, isSpread: true })
  const { world } = site
  await site.wait(15_000)
  for (const [from, to] of pairs) site.apply({ kind: 'cut', from, to, isOneWay: false, path: 1 })
  // Longer than a statement of freeze mode counts.
  await site.wait(120_000)
  expect(site.harm([]).down).toBe(volumes.length)
  const lines = world.nodes.map(({ name }) => COMMAND.exec(printed(world, name, 'StorageNetworkCut'))?.[2])
  expect(new Set(lines)).toEqual(new Set([`maintenance ${options} --by NAME`]))
  expect(await typeOn(world, 'a1', lines[0] ?? '')).toMatch(/^done/)
  await site.wait(30_000)
  expect(site.harm([])).toMatchObject({ down: 0, violations: [] })
  expect(printed(world, 'a1', 'StorageNetworkCut')).toBe('')
})

it('an isolated room is advised to inspect the other one first, and to keep it off after a confirmation', async () => {
  const world = await worldAfter([cut('a', 'b', 'witness', 'api')])
  expect(printed(world, 'a1', 'NoPermit')).toMatch(/this room is probably the isolated one.*inspect room b first/)
  expect(await typeOn(world, 'a1', 'confirm-dead --room b --by ada')).toContain('keep them off')
})

it('the loser of a link cut gets no command while the witness hears the winner, and cannot recover', async () => {
  const world = await worldAfter([cut('a', 'b')])
  expect(printed(world, 'b1')).not.toContain('confirm-dead')
  expect(await typeOn(world, 'b1', 'confirm-dead --room a --by ada --recover')).toContain('still reaches the witness')
})

it.each([true, false])(
  'a node that hears the others, but is not heard, is not advised to confirm their death (freeze mode: %s)',
  async (isFreezeMode) => {
    const world = await worldAfter([[suspended], ['a', 'b', 'witness'].map((to) => ({ kind: 'cut', from: 'b1', to, isOneWay: true }))], {
      isFreezeMode,
    })
    expect(printed(world, 'b1', 'NoPermit')).toContain('the other nodes are alive')
    expect(printed(world, 'b1')).not.toContain('confirm-dead')
  },
)

const page = readFileSync(new URL('../../docs/emergency.md', import.meta.url), 'utf8').replaceAll('room-', '')

it.each([
  ['--node', 'a1', 'b1'],
  ['--room', 'b1', 'a'],
])('confirm-dead %s works as the emergency page prints it', async (option, name, dead) => {
  const [line = ''] = new RegExp(`confirm-dead ${option} [^\`\\n]+`).exec(page) ?? []
  expect(await typeOn(await worldAfter([[off(dead)]], { hasWitness: false, watchdogMs: undefined }), name, line)).toMatch(/^done/)
})
