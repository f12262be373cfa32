/** Replays recordings of a real DRBD against the simulator's model, on which the safety properties rest. A difference that is not listed with its reason fails. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import type { DrbdCommand } from '../../src/domain/drbd/commands.ts'
import { readDrbd } from '../../src/testbed/sim/node/drbd-reading.ts'
import { createWorld } from '../../src/testbed/sim/run/make-world.ts'
import { closeMesh, meshSideOn, writeToMesh } from '../../src/testbed/sim/world/mesh.ts'
import { failDisk, rebootMesh, runMeshCommand } from '../../src/testbed/sim/world/mesh-changes.ts'
import { turnMesh } from '../../src/testbed/sim/world/mesh-kernel.ts'
import { scheduleOf } from './directed-schedules.ts'

type States = Readonly<Record<string, string>>

interface Recording {
  readonly name: string
  readonly isFreezeMode: boolean
  readonly tieBreaker?: string
  readonly steps: readonly (string | { readonly real: States; readonly simulator?: { readonly because: string } & States })[]
}

const file = new URL('../../src/testbed/stand-ins/storage/recorded-states.yaml', import.meta.url)
const recordings = parse(readFileSync(file, 'utf8')) as readonly Recording[]

const TURN_MS = 250
const MAX_TURNS = 20
const ignore = (): void => undefined

/** The commands that the model has, by their line without the resource and the peer. */
const commands: Readonly<Record<string, object>> = {
  'resume-io': { kind: 'resume-io' },
  'net-options --fencing=dont-care': { kind: 'unlock' },
  'resource-options --quorum=off': { kind: 'quorum-off' },
  'secondary --force': { kind: 'secondary-force' },
  connect: { kind: 'connect' },
  'connect --discard-my-data': { kind: 'connect', isGivingUp: true },
  disconnect: { kind: 'disconnect' },
  'disconnect --force': { kind: 'disconnect-force' },
}
/** The agent never runs the first two. The adapter refuses the third for an open device. */
const NOT_MODELLED = new Set(['primary --force', 'outdate', 'secondary'])

/** One volume on a1 and b1. The world's timeline never runs, so no agent acts. */
function startModel({ isFreezeMode, tieBreaker }: Recording) {
  const volume = { home: 'a1', replicas: ['a1', 'b1'], ...(tieBreaker && { tieBreaker }) }
  const storage = { volumes: [volume], hasQuorum: tieBreaker !== undefined, upMs: [0, 0] as const }
  const world = createWorld(scheduleOf(1, { options: { isFreezeMode, storage }, planned: [], untilMs: 0 }), false)
  const mesh = world.volumes[0] ?? expect.fail('no volume')
  closeMesh(mesh, mesh.home)
  const network = { isCut: false, isolated: new Set<number>() }
  const passes = (a: number, b: number): boolean =>
    !network.isolated.has(a) && !network.isolated.has(b) && (!network.isCut || world.nodes[a]?.room === world.nodes[b]?.room)
  const kernels = {
    nowMs: 0,
    pingTimeoutMs: 600,
    passes,
    isAwake: () => true,
    resyncMs: () => 500,
    isRaceLost: () => false,
    isConnectDue: () => true,
    isWriteMissed: () => false,
    isGenerationLate: () => false,
  }
  const turn = (): void => {
    kernels.nowMs += TURN_MS
    turnMesh(mesh, { ...kernels, split: ignore, givenUp: ignore, lost: ignore, staleRead: ignore, erased: ignore, frozen: ignore })
  }
  const nodeOf = (name: string) => world.nodeByName.get(name) ?? expect.fail(`no node ${name}`)
  const stateOf = (name: string): string => {
    const snapshot = readDrbd(world, nodeOf(name), { kind: 'unknown', reason: 'not read yet' }, 0)
    return (snapshot.kind === 'known' ? snapshot.resources : [])
      .flatMap(({ role, volumes: [disk], suspended, connections }) => [
        role,
        disk?.diskState,
        suspended.fencing && 'frozen',
        disk?.hasQuorum === false && 'no-quorum',
        ...connections.map((one) => `${one.peer}:${one.connectionState}/${one.peerRole}/${one.volumes[0]?.peerDiskState}`).toSorted(),
      ])
      .filter(Boolean)
      .join(' ')
  }
  return { mesh, network, kernels, turn, stateOf, indexOf: (name: string) => nodeOf(name).index }
}

function run({ mesh, network, kernels, turn, indexOf }: ReturnType<typeof startModel>, line: string): void {
  const [first = '', ...rest] = line.split(' ')
  const name = /^[ab]\d$/.test(first) ? first : (rest[0] ?? 'a1')
  const side = meshSideOn(mesh, indexOf(name)) ?? expect.fail(`no replica on ${name}`)
  const command = (fields: object): boolean =>
    runMeshCommand(mesh, side, { peerNodeId: indexOf(name === 'a1' ? 'b1' : 'a1'), ...fields } as DrbdCommand, kernels.nowMs)
  const write = (): boolean => writeToMesh(mesh, side.node, { ...kernels, isLostFor: () => false })
  const settle = (): void => {
    for (let turns = 0; turns < MAX_TURNS; turns++) turn()
  }
  const actions: Readonly<Record<string, () => unknown>> = {
    // Opening waits for the timeouts of the peers.
    open: () => [settle(), command({ kind: 'take' }) && write(), turn()],
    write: () => [settle(), write()],
    close: () => closeMesh(mesh, side.node),
    cut: () => (network.isCut = true),
    heal: () => (network.isCut = false),
    isolate: () => network.isolated.add(side.node),
    restore: () => network.isolated.delete(side.node),
    reboot: () => [rebootMesh(mesh, side.node), (side.isUp = true)],
    frozen: settle,
    detach: () => failDisk(mesh, side.node),
  }
  const verb = name === first ? rest.filter((word) => !/^(pvc-)?\d+$/.test(word)).join(' ') : first
  if (actions[verb]) actions[verb]()
  else if (!NOT_MODELLED.has(verb)) command(commands[verb] ?? expect.fail(`the model has no command for: ${line}`))
}

test.each(recordings)('$name', (recording) => {
  const model = startModel(recording)
  for (const [index, step] of recording.steps.entries()) {
    if (typeof step === 'string') {
      run(model, step)
      continue
    }
    const { because, ...differences } = step.simulator ?? { because: undefined }
    expect(because === undefined).toBe(step.simulator === undefined)
    // The model closes a device when it is demoted by force, so no I/O is left to fail.
    const expected = Object.entries({ ...step.real, ...differences }).map(([node, state]) => `${node}: ${state.replace(' io-fails', '')}`)
    const states = (): readonly string[] => Object.keys(step.real).map((node) => `${node}: ${model.stateOf(node)}`)
    for (let turns = 0; turns < MAX_TURNS && states().join() !== expected.join(); turns++) model.turn()
    expect.soft(states(), `step ${index + 1}`).toEqual(expected)
  }
})
