/** The format of `test/scenarios/<name>/scenario.yaml`: a failure, its steps and expectations. The simulator and the demo run the same files. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { parse } from 'yaml'
import * as z from 'zod/mini'
import { SPOKEN } from '../../consensus/protocol/formats.ts'

/** A room (`a`), a node (`a1`), `witness` or `api`. */
const target = z.string().check(z.minLength(1))
const nodeList = z.array(target).check(z.minLength(1))
const vmNumber = z.int().check(z.minimum(0))
const duration = z.number().check(z.positive())
const moment = z.number().check(z.minimum(0))
const share = z.number().check(z.minimum(0), z.maximum(1))
const between = (min: number, max: number) => z.int().check(z.minimum(min), z.maximum(max))
/** The first release also accepted null for all paths. */
const onPath = z.optional(
  z.pipe(
    z.nullable(z.int()),
    z.transform((path) => path ?? undefined),
  ),
)
/** The newest format that an agent supports. */
const format = between(SPOKEN.least, SPOKEN.most)
const fault = z.discriminatedUnion('kind', [
  z.strictObject({
    kind: z.literal('cut'),
    from: target,
    to: target,
    isOneWay: z._default(z.boolean(), false),
    path: onPath,
  }),
  z.strictObject({
    kind: z.literal('degrade'),
    from: target,
    to: target,
    path: onPath,
    loss: z._default(share, 0),
    delayMs: z._default(moment, 0.3),
    jitterMs: z._default(moment, 0.5),
    duplicate: z._default(share, 0),
  }),
  z.strictObject({ kind: z.literal('flap'), from: target, to: target, everyMs: duration, times: z.int().check(z.positive()) }),
  z.strictObject({ kind: z.literal('heal'), between: z.optional(z.tuple([target, target])) }),
  z.strictObject({ kind: z.literal('power-off'), target }),
  z.strictObject({ kind: z.literal('power-on'), target }),
  z.strictObject({ kind: z.literal('crash'), target, backMs: duration }),
  z.strictObject({ kind: z.literal('stop'), target, forMs: duration }),
  z.strictObject({ kind: z.literal('stall'), target, forMs: duration, thenMs: duration }),
  z.strictObject({ kind: z.literal('clock'), target, rate: duration }),
  z.strictObject({ kind: z.literal('disk'), target, how: z.enum(['slow', 'full', 'good', 'dead']) }),
  z.strictObject({ kind: z.literal('stuck'), target, forMs: duration }),
  z.strictObject({ kind: z.literal('witness'), how: z.enum(['down', 'up', 'slow', 'quick', 'restore', 'empty']) }),
  z.strictObject({ kind: z.literal('api'), how: z.enum(['down', 'up', 'rollback']) }),
  z.strictObject({ kind: z.literal('refuse-deletes'), forMs: duration }),
  z.strictObject({ kind: z.literal('hang-watches'), forMs: duration }),
  z.strictObject({ kind: z.literal('force-delete'), vm: vmNumber }),
  z.strictObject({ kind: z.literal('unfence'), target, isChecked: z.optional(z.boolean()) }),
  z.strictObject({ kind: z.literal('confirm-dead'), target }),
  z.strictObject({ kind: z.literal('type-confirm-dead'), target, at: target }),
  z.strictObject({ kind: z.literal('slow-saves'), target, saveMs: duration }),
  z.strictObject({ kind: z.literal('inert'), target }),
  z.strictObject({ kind: z.literal('suspension'), isSuspended: z.boolean() }),
  // Its name in the first release.
  z.pipe(
    z.strictObject({ kind: z.literal('brake'), isPaused: z.boolean() }),
    z.transform(({ isPaused }) => ({ kind: 'suspension' as const, isSuspended: isPaused })),
  ),
  z.strictObject({ kind: z.literal('maintenance'), target, isOn: z.boolean() }),
  z.strictObject({ kind: z.literal('leave'), target, backMs: duration }),
  z.strictObject({ kind: z.literal('shutdown'), target, backMs: duration }),
  z.strictObject({
    kind: z.literal('install'),
    target,
    timings: z.optional(z.strictObject({ permitMs: duration })),
    newestFormat: z.optional(format),
    backMs: duration,
  }),
  z.strictObject({ kind: z.literal('raise-format') }),
  z.strictObject({ kind: z.literal('move'), target, room: target, backMs: duration }),
  z.strictObject({ kind: z.literal('renumber'), target, backMs: duration }),
  z.strictObject({ kind: z.literal('migrate'), vm: vmNumber, to: z.optional(target) }),
  z.strictObject({ kind: z.literal('rebuild'), target, isNodeLost: z.optional(z.boolean()) }),
  z.strictObject({
    kind: z.literal('storage'),
    target,
    how: z.enum([
      'disk-fails',
      'last-disk-fails',
      'disk-replaced',
      'adjust',
      'dont-care',
      'evict',
      'skip',
      'hang',
      'use',
      'delete',
      'snapshot',
    ]),
    vm: z.optional(vmNumber),
    forMs: z.optional(duration),
  }),
])

const expectation = z.strictObject({
  atMs: moment,
  /** Exactly these rooms and nodes are fenced in the newest epoch. */
  fenced: z.array(target),
  /** Every VM writes on one of these. An empty list means that none writes. A frozen VM does not write. */
  run: z.array(target),
  /** The exception: VMs that first started here do not write. */
  down: z._default(z.array(target), []),
  /** Every pod on the array writes on one of these, and none if the list is empty. Not checked if absent. */
  runOnArray: z.optional(z.array(target)),
  /** No VM was stopped, moved or restarted. */
  sameCopies: z._default(z.boolean(), false),
  /** Whether the witness has its vote. Not checked if absent. */
  witnessVotes: z.optional(z.boolean()),
  /** Exactly these nodes run without a vote. Not checked if absent. */
  observing: z.optional(z.array(target)),
})

/** The demo multiplies a scenario's times by this, because its timings are shorter than the defaults. */
const DEFAULT_SCALE = 0.4
const demoOptions = z.strictObject({
  scale: z._default(z.number().check(z.positive(), z.maximum(1)), DEFAULT_SCALE),
  watchdogSeconds: z.optional(between(1, 60)),
  /** The demo's help names it. It runs in freeze mode by default, and `--small` leaves out the third node of each room. */
  isFeatured: z._default(z.boolean(), false),
  /** The longest stall of a VM on a node that the scenario does not affect. It is not scaled. */
  maxStallMs: z.optional(duration),
  /** Every fenced node consents: no VM waits for the timed proof, and no node is reset. */
  isByConsent: z._default(z.boolean(), false),
})
const demo = z.union([
  z.pipe(
    z.literal('yes'),
    z.transform(() => demoOptions.parse({})),
  ),
  demoOptions,
  z.pipe(
    z.string().check(z.regex(/^no, because \S/)),
    z.transform((text) => text.replace('no, because ', '')),
  ),
])

/** Restricts a scenario to one storage mode, with the reason: `yes, because ...`. */
const onlyMode = z.pipe(
  z.string().check(z.regex(/^(?:yes|no), because \S/)),
  z.transform((text) => ({ isOn: text.startsWith('yes'), why: text.replace(/^\w+, because /, '') })),
)

const file = z
  .strictObject({
    rooms: z.array(between(1, 5)).check(z.minLength(2), z.maxLength(3)),
    witness: z._default(z.boolean(), true),
    paths: z._default(between(1, 2), 1),
    vms: z._default(between(0, 20), 4),
    /** The VMs with `runStrategy: Manual`. */
    manualVms: z.optional(z.array(vmNumber)),
    /** The VMs whose disks are ReadWriteOnce. */
    singleNodeVms: z.optional(z.array(vmNumber)),
    /** Pods with a volume on a storage array, by their first node. They alternate between ReadWriteMany and ReadWriteOnce. */
    array: z.optional(nodeList),
    /** Without `volumes`. `pairs`: one replica in each of two rooms. `linstor`: also a tie-breaker, and `quorum majority`. */
    layout: z._default(z.enum(['pairs', 'linstor']), 'pairs'),
    /** One per VM, in place of `layout`. */
    volumes: z.optional(
      z.array(
        z.strictObject({ home: target, replicas: nodeList, tieBreaker: z.optional(target), moreDisks: z.optional(z.array(nodeList)) }),
      ),
    ),
    /** DRBD's own quorum, as LINSTOR sets it. */
    quorum: z._default(z.boolean(), false),
    /** Which connections have freeze mode, with `volumes`. Default: everywhere. */
    fencing: z.optional(z.enum(['everywhere', 'between-rooms'])),
    /** With `volumes`: the scheduler ignores replicas, and picks the node with the fewest VMs. */
    spread: z.optional(z.boolean()),
    /** After the boot of a node, with `volumes`. */
    drbdUpAfterMs: z._default(moment, 0),
    /** Nodes that DRBD knows by another name, with `volumes`. */
    peerNames: z.optional(z.record(z.string(), z.string())),
    /** By default, the scenario runs in both storage modes. */
    freezeMode: z.optional(
      z.union([
        onlyMode,
        z.pipe(
          z.boolean(),
          z.transform((isOn) => ({ isOn, why: `the file sets freezeMode: ${isOn}` })),
        ),
      ]),
    ),
    /** The newest format of all agents at the start. The default is this program's. */
    newestFormat: z.optional(format),
    /** As `timings.detectHostMs`. */
    detectHostMs: z.optional(duration),
    /** null: no node has a watchdog. */
    watchdogMs: z.optional(z.nullable(duration)),
    steps: z.array(z.strictObject({ atMs: moment, fault })),
    expect: z.array(expectation).check(z.minLength(1)),
    demo,
    untilMs: duration,
    /** Whether everything is repaired and brought back at the end, as after a random schedule. */
    repair: z._default(z.boolean(), true),
  })
  .check(
    z.superRefine(({ rooms, steps, expect, untilMs, volumes = [], array = [], manualVms, singleNodeVms, demo: inDemo }, context) => {
      const known = new Set([...placesIn(rooms), 'witness', 'api'])
      const check = (name: string, path: (string | number)[]): void => {
        if (!known.has(name)) context.addIssue({ code: 'custom', path, message: `saw ${name}; allowed: ${[...known].join(', ')}` })
      }
      for (const [i, { home, replicas, tieBreaker, moreDisks = [] }] of volumes.entries())
        for (const name of [home, ...replicas, ...moreDisks.flat(), ...(tieBreaker === undefined ? [] : [tieBreaker])])
          check(name, ['volumes', i])
      for (const name of array) check(name, ['array'])
      if ((volumes.length > 0 || array.length > 0 || manualVms || singleNodeVms) && typeof inDemo !== 'string')
        context.addIssue({ code: 'custom', path: ['demo'], message: 'the demo has volumes of its own: say "no, because ..."' })
      for (const [i, step] of steps.entries())
        for (const [field, value] of Object.entries(step.fault))
          if (field === 'target' || field === 'from' || field === 'to' || field === 'room')
            check(String(value), ['steps', i, 'fault', field])
          else if (field === 'between') for (const name of value as string[]) check(name, ['steps', i, 'fault', field])
      for (const [i, one] of expect.entries()) {
        for (const field of ['fenced', 'run', 'down', 'runOnArray'] as const)
          for (const name of one[field] ?? []) check(name, ['expect', i, field])
        const beforeMs = expect[i - 1]?.atMs ?? -1
        if (one.atMs <= beforeMs) context.addIssue({ code: 'custom', path: ['expect', i, 'atMs'], message: `must be after ${beforeMs}` })
      }
      if (expect.at(-1)?.atMs !== untilMs)
        context.addIssue({ code: 'custom', path: ['expect'], message: `the last one must be at untilMs, ${untilMs}` })
    }),
  )

const ROOM_LETTERS = 'abc'

/** Rooms and their nodes: `a`, `a1`, `a2`, ... */
function placesIn(rooms: readonly number[]): readonly string[] {
  return rooms.flatMap((nodes, room) => {
    const letter = ROOM_LETTERS[room] ?? ''
    return [letter, ...Array.from({ length: nodes }, (_, i) => `${letter}${i + 1}`)]
  })
}

export type ScenarioFault = z.output<typeof fault>
export type DemoOptions = z.output<typeof demoOptions>
export type Expectation = z.output<typeof expectation>
export interface ScenarioFile extends z.output<typeof file> {
  readonly name: string
  /** The first line of its README. */
  readonly title: string
}

/** The names of the nodes that rooms and nodes stand for. */
export function nodesOf({ rooms }: Pick<ScenarioFile, 'rooms'>, places: readonly string[]): readonly string[] {
  const nodes = placesIn(rooms).filter((place) => place.length > 1)
  return nodes.filter((node) => places.some((place) => node === place || (place.length === 1 && node.startsWith(place))))
}

const scenarioFolder = new URL(import.meta.url.endsWith('.ts') ? '../../../test/scenarios/' : '../../test/scenarios/', import.meta.url)

/** Sorted. Empty if the folder does not exist. */
export function scenarioNames(): readonly string[] {
  if (!existsSync(scenarioFolder)) return []
  return readdirSync(scenarioFolder, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && existsSync(new URL(`${entry.name}/scenario.yaml`, scenarioFolder)))
    .map((entry) => entry.name)
    .sort()
}

/** @throws when it is not a scenario: the message names the file and the field. */
export function readScenario(name: string): ScenarioFile {
  const text = readFileSync(new URL(`${name}/scenario.yaml`, scenarioFolder), 'utf8')
  const title = /^# (.*)$/m.exec(readFileSync(new URL(`${name}/README.md`, scenarioFolder), 'utf8'))?.[1] ?? name
  return { ...parseScenario(text, `test/scenarios/${name}/scenario.yaml`), name, title }
}

/** @throws with the field, what was seen and what is allowed. */
export function parseScenario(text: string, where: string): Omit<ScenarioFile, 'name' | 'title'> {
  const read = file.safeParse(parse(text), { error: z.locales.en().localeError })
  if (!read.success) throw new Error(`${where}: ${z.prettifyError(read.error)}`)
  return read.data
}
