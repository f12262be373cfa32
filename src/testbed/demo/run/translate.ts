/** Translates a scenario file into actions on the demo's links, nodes and servers. Times are multiplied by the file's scale. */
import { type DemoOptions, type Expectation, nodesOf, type ScenarioFault, type ScenarioFile } from '../../scenario/file.ts'
import { API_SITE } from '../../stand-ins/nodes/rooms.ts'
import { PATHS, WITNESS_SITE } from './agent-configurations.ts'
import type { Version } from './program.ts'

export type Act =
  | { readonly kind: 'cut'; readonly from: string; readonly to: string; readonly isOneWay: boolean; readonly path: string | undefined }
  | { readonly kind: 'heal'; readonly from: string; readonly to: string }
  | { readonly kind: 'heal-all' }
  | {
      readonly kind: 'degrade'
      readonly from: string
      readonly to: string
      readonly path: string | undefined
      readonly lossPercent: number
      readonly delayMs: number
      readonly jitterMs: number
      readonly duplicatePercent: number
    }
  | { readonly kind: 'power-off' | 'power-on' | 'unfence'; readonly nodes: readonly string[] }
  /** An operator's command, given to the agent of a node with power that it does not name. */
  | {
      readonly kind: 'command'
      readonly command: 'confirm-dead' | 'maintenance' | 'end-maintenance' | 'suspend' | 'resume' | 'raise-format'
      readonly nodes: readonly string[]
    }
  /** A signal ends the agent, which restarts after `forMs`. With `renumber`, its node gets new addresses. */
  | { readonly kind: 'crash' | 'leave' | 'renumber'; readonly nodes: readonly string[]; readonly forMs: number }
  /** Stops the agent's process for a while. */
  | { readonly kind: 'stop'; readonly nodes: readonly string[]; readonly forMs: number }
  /** The agent ends in order, and starts with another permit in its configuration, or as another version. */
  | {
      readonly kind: 'install'
      readonly nodes: readonly string[]
      readonly forMs: number
      readonly permitMs: number | undefined
      readonly version: Version | undefined
    }
  /** Deletes the state directory of a node that is off. */
  | { readonly kind: 'lose-state'; readonly nodes: readonly string[] }
  /** An orderly shutdown. With `forMs`, the host boots after that time. */
  | { readonly kind: 'shutdown'; readonly nodes: readonly string[]; readonly forMs?: number }
  | { readonly kind: 'witness'; readonly isUp: boolean }
  | { readonly kind: 'api'; readonly isUp: boolean }
  | { readonly kind: 'expect'; readonly expectation: NodeExpectation }

/** An expectation with nodes in place of rooms. */
export interface NodeExpectation {
  readonly fenced: readonly string[]
  readonly run: readonly string[]
  readonly down: readonly string[]
  readonly sameCopies: boolean
  readonly witnessVotes: boolean | undefined
  readonly observing: readonly string[] | undefined
}

export interface TimedAct {
  readonly atMs: number
  readonly act: Act
  /** What an operator reads when it is done. */
  readonly text: string
}

/** The demo's name of a room, a node, the witness or the API server. */
function siteOf(place: string): string {
  if (place === 'witness') return WITNESS_SITE
  if (place === 'api') return API_SITE
  return place.length === 1 ? `room-${place}` : place
}

/** @throws if real processes cannot run the scenario. */
export function demoOptionsOf(file: ScenarioFile): DemoOptions {
  if (typeof file.demo === 'string')
    throw new Error(
      `${file.name}: real processes cannot run this: ${file.demo}; the simulator does: npm run simulate -- --scenario ${file.name}`,
    )
  return file.demo
}

/** @throws if real processes cannot run the scenario. */
export function translate(file: ScenarioFile): readonly TimedAct[] {
  const { scale } = demoOptionsOf(file)
  if (file.rooms.length !== 2) throw new Error(`${file.name}: saw ${file.rooms.length} rooms; the demo has two`)
  const [first, second] = file.rooms
  if (first !== second) throw new Error(`${file.name}: saw rooms of ${first} and ${second} nodes; the demo's rooms are of one size`)
  // `--small` leaves nodes out.
  const present = file.steps.filter(({ fault }) => !('target' in fault) || nodesOf(file, [fault.target]).length > 0)
  const steps = present.flatMap(({ atMs, fault }) =>
    actsOf(file, fault, scale).map(({ afterMs, act }): TimedAct => ({ atMs: atMs * scale + afterMs, act, text: describe(act) })),
  )
  const expectations = file.expect.map((one): TimedAct => {
    const act: Act = { kind: 'expect', expectation: nodeExpectation(file, one) }
    return { atMs: one.atMs * scale, act, text: describe(act) }
  })
  // At equal times, actions precede expectations, as in the simulator.
  return [...steps, ...expectations].toSorted((a, b) => a.atMs - b.atMs)
}

const nodeExpectation = (file: ScenarioFile, { fenced, run, down, sameCopies, witnessVotes, observing }: Expectation): NodeExpectation => ({
  fenced: nodesOf(file, fenced),
  run: nodesOf(file, run),
  down: nodesOf(file, down),
  sameCopies,
  witnessVotes,
  observing: observing && nodesOf(file, observing),
})

const notRunnable = (file: ScenarioFile, fault: ScenarioFault): Error =>
  new Error(
    `${file.name}: real processes cannot run the step ${JSON.stringify(fault)}; say so in its scenario.yaml: "demo: no, because ..."`,
  )

const installOf = (
  file: ScenarioFile,
  { target, backMs, timings, newestFormat }: Extract<ScenarioFault, { readonly kind: 'install' }>,
  scale: number,
): Act => ({
  kind: 'install',
  nodes: nodesOf(file, [target]),
  forMs: backMs * scale,
  permitMs: timings && timings.permitMs * scale,
  version: newestFormat === undefined ? undefined : newestFormat === 1 ? 'before' : 'present',
})

function actsOf(file: ScenarioFile, fault: ScenarioFault, scale: number): readonly { readonly afterMs: number; readonly act: Act }[] {
  const now = (act: Act) => [{ afterMs: 0, act }]
  const pathOf = (path: number | undefined): string | undefined => (path === undefined || file.paths === 1 ? undefined : PATHS[path])
  switch (fault.kind) {
    case 'cut':
      return now({ kind: 'cut', from: siteOf(fault.from), to: siteOf(fault.to), isOneWay: fault.isOneWay, path: pathOf(fault.path) })
    case 'degrade':
      return now({
        kind: 'degrade',
        from: siteOf(fault.from),
        to: siteOf(fault.to),
        path: pathOf(fault.path),
        lossPercent: fault.loss * 100,
        delayMs: fault.delayMs,
        jitterMs: fault.jitterMs,
        duplicatePercent: fault.duplicate * 100,
      })
    case 'flap': {
      const [from, to] = [siteOf(fault.from), siteOf(fault.to)]
      return Array.from({ length: fault.times * 2 }, (_, i) => ({
        afterMs: i * fault.everyMs * scale,
        act: i % 2 === 0 ? { kind: 'cut', from, to, isOneWay: false, path: undefined } : { kind: 'heal', from, to },
      }))
    }
    case 'heal':
      return now(fault.between ? { kind: 'heal', from: siteOf(fault.between[0]), to: siteOf(fault.between[1]) } : { kind: 'heal-all' })
    case 'power-off':
    case 'power-on':
    case 'unfence':
      return now({ kind: fault.kind, nodes: nodesOf(file, [fault.target]) })
    case 'crash':
    case 'leave':
    case 'renumber':
      return now({ kind: fault.kind, nodes: nodesOf(file, [fault.target]), forMs: fault.backMs * scale })
    case 'shutdown':
      return now({
        kind: 'shutdown',
        nodes: nodesOf(file, [fault.target]),
        ...(fault.backMs < file.untilMs && { forMs: fault.backMs * scale }),
      })
    case 'install':
      return now(installOf(file, fault, scale))
    case 'raise-format':
      return now({ kind: 'command', command: 'raise-format', nodes: [] })
    case 'stop':
      return now({ kind: 'stop', nodes: nodesOf(file, [fault.target]), forMs: fault.forMs * scale })
    case 'confirm-dead':
      return now({ kind: 'command', command: 'confirm-dead', nodes: nodesOf(file, [fault.target]) })
    case 'maintenance':
      return now({ kind: 'command', command: fault.isOn ? 'maintenance' : 'end-maintenance', nodes: nodesOf(file, [fault.target]) })
    case 'suspension':
      return now({ kind: 'command', command: fault.isSuspended ? 'suspend' : 'resume', nodes: [] })
    case 'witness':
      if (fault.how === 'up' || fault.how === 'down') return now({ kind: 'witness', isUp: fault.how === 'up' })
      break
    case 'api':
      if (fault.how !== 'rollback') return now({ kind: 'api', isUp: fault.how === 'up' })
      break
    case 'disk':
      if (fault.how === 'dead') return now({ kind: 'lose-state', nodes: nodesOf(file, [fault.target]) })
      break
    case 'stall':
    case 'inert':
    case 'slow-saves':
    case 'type-confirm-dead':
    case 'clock':
    case 'stuck':
    case 'migrate':
    case 'rebuild':
    case 'force-delete':
    case 'hang-watches':
    case 'refuse-deletes':
    case 'move':
    case 'storage':
      break
  }
  throw notRunnable(file, fault)
}

type OnNodes = Extract<Act, { readonly nodes: readonly string[] }>

function describe(act: Act): string {
  if ('nodes' in act) return describeOnNodes(act)
  if (act.kind === 'expect') return describeExpectation(act.expectation)
  if (act.kind === 'witness') return act.isUp ? 'the witness is back' : 'the witness dies'
  if (act.kind === 'api') return act.isUp ? 'the API server is back' : 'no node reaches the API server'
  if (act.kind === 'heal-all') return 'all links are back'
  if (act.kind === 'heal') return `the link between ${act.from} and ${act.to} is back`
  const where = act.path === undefined ? '' : ` on the ${act.path} network`
  if (act.kind === 'degrade') return `from ${act.from} to ${act.to}${where}: ${act.lossPercent} % lost, ${act.delayMs} ms late`
  const what = act.isOneWay ? `nothing from ${act.from} arrives at ${act.to} any more` : `the link between ${act.from} and ${act.to} is cut`
  return `${what}${where}`
}

const happens: Readonly<Record<Exclude<OnNodes['kind'], 'command'>, string>> = {
  'power-off': 'the power goes',
  'power-on': 'the power is back',
  unfence: 'an operator wants to un-fence',
  crash: 'the agent crashes',
  leave: 'the agent is stopped on purpose',
  install: 'the agent gets another version or another permit, and is away',
  renumber: 'the node gets other addresses, and its agent is away',
  'lose-state': 'a new disk: what the agent remembered is gone',
  shutdown: 'the host is shut down in order',
  stop: 'the agent stands still',
}

/** The command line, without the options that all commands share. */
export const commandLine = ({ command, nodes }: Extract<Act, { readonly kind: 'command' }>): string =>
  ['roomfence', command, ...(nodes.length > 0 ? ['--node', nodes.join(',')] : [])].join(' ')

function describeOnNodes(act: OnNodes): string {
  if (act.kind === 'command') return `an operator: ${commandLine(act)}`
  const forHowLong = 'forMs' in act && act.forMs !== undefined ? ` for ${(act.forMs / 1000).toFixed(1)} s` : ''
  return `${happens[act.kind]}${forHowLong}: ${act.nodes.join(', ')}`
}

function describeExpectation({ fenced, run, down, sameCopies, witnessVotes, observing }: NodeExpectation): string {
  return [
    `fenced: ${fenced.length > 0 ? fenced.join(', ') : 'nobody'}`,
    run.length > 0 ? `all VMs run on ${run.filter((node) => !fenced.includes(node)).join(', ')}` : 'no VM writes',
    ...(down.length > 0 ? [`but those of ${down.join(', ')}, which do not run`] : []),
    ...(sameCopies ? ['none was ended or started again'] : []),
    ...(witnessVotes === undefined ? [] : [`the witness ${witnessVotes ? 'votes' : 'has no vote'}`]),
    ...(observing === undefined ? [] : [observing.length > 0 ? `no vote: ${observing.join(', ')}` : 'every unfenced node votes']),
  ].join('; ')
}

/** Nodes that the scenario neither affects nor fences. No VM may stop there. */
export function untouchedIn(file: ScenarioFile): readonly string[] {
  const acts = translate(file).map(({ act }) => act)
  const touched = new Set(acts.flatMap((act) => (act.kind === 'expect' ? act.expectation.fenced : 'nodes' in act ? act.nodes : [])))
  return nodesOf(file, ['a', 'b']).filter((node) => !touched.has(node))
}
