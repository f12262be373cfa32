/** Runs a scenario file with real processes, and reports an unexpected fence at once. */
import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { DemoOptions, ScenarioFile } from '../../scenario/file.ts'
import { API_SITE } from '../../stand-ins/nodes/rooms.ts'
import { standstills } from '../../stand-ins/observer/standstill.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { moveNode, PATHS, setPermit, WITNESS_SITE } from './agent-configurations.ts'
import { type Controls, type Scenario, switchHosts } from './controls.ts'
import { PARTED_MOMENT } from './lost-writes.ts'
import { hasFenceTaint, safeToUnfence, vmsOn } from './outcomes.ts'
import { installVersion } from './program.ts'
import { stretch } from './setup-options.ts'
import { type Act, commandLine, demoOptionsOf, type NodeExpectation, type TimedAct, translate, untouchedIn } from './translate.ts'

/** How much later than in the simulator an expectation may be met, since forty processes share the machine. Later steps wait for it. */
const EXPECTATION_TIMEOUT_MS = 60_000
/** How long an expectation must hold. */
const STEADY_MS = 1_000

export function runnable(file: ScenarioFile): Scenario {
  const acts = translate(file)
  // The forwarders cannot follow a node that changes its address.
  const isDirect = acts.some(({ act }) => act.kind === 'renumber')
  const hasVersionBefore = file.newestFormat === 1
  const untouched = untouchedIn(file)
  const run = async (controls: Controls): Promise<void> => {
    const finishChecks = startChecks(controls, demoOptionsOf(file), untouched)
    await perform(controls, acts)
    finishChecks()
  }
  return { description: file.title, layout: file.layout, isDirect, hasVersionBefore, untouched: () => untouched, run }
}

/** Starts the checks that span a whole run. @returns a function that finishes them */
export function startChecks(
  controls: Controls,
  { maxStallMs, isByConsent }: Pick<DemoOptions, 'maxStallMs' | 'isByConsent'>,
  untouched: readonly string[],
): () => void {
  const { rooms, options } = controls.demo
  const writing = controls.writing()
  const vms = [...vmsOn(controls, new Set(untouched))].filter((vm) => writing.has(vm))
  const fromMs = monotonicMs()
  const listeners = (isByConsent ? rooms.nodesOf() : []).map((node) =>
    node.onEvent((event) => {
      if (event.type === 'down' && event.cause !== 'power') controls.wrong(`${node.name} was reset: ${event.cause}`)
    }),
  )
  return () => {
    for (const stop of listeners) stop()
    const waited = controls.progress.logged().filter(({ line }) => line['event'] === 'vm-ordered' && line['proof'] === 'timed')
    if (isByConsent && waited.length > 0)
      controls.wrong(`${waited.length} VMs waited for the timed proof, although their nodes had consented`)
    if (maxStallMs === undefined) return
    const stalls = standstills(rooms.observer.events(), { vms, fromMs, toMs: monotonicMs() })
    const maxMs = Math.max(0, ...stalls.map(({ ms }) => ms))
    controls.show(`${vms.length} VMs on other nodes kept writing; the longest stall was ${Math.round(maxMs)} ms`)
    for (const { vm, ms } of stalls)
      if (ms > stretch(options, maxStallMs)) controls.wrong(`${vm} stalled for ${Math.round(ms)} ms, although its node was not affected`)
  }
}

async function perform(controls: Controls, acts: readonly TimedAct[]): Promise<void> {
  const start: Start = { instances: controls.instances(), homes: homesOf(controls), writing: controls.writing() }
  const fenced = new Set(acts.flatMap(({ act }) => (act.kind === 'expect' ? act.expectation.fenced : [])))
  const lost: Lost = {
    fenced,
    powerless: new Set(acts.flatMap(({ act }) => (act.kind === 'power-off' || act.kind === 'shutdown' ? act.nodes : []))),
  }
  const ended = new AbortController()
  const watching = watchFences(controls, fenced, ended.signal)
  const wasWrong = controls.wrongs.length
  // A late expectation delays all later steps.
  let zeroMs = monotonicMs()
  const { options } = controls.demo
  for (const { text, ...step } of acts) {
    const atMs = stretch(options, step.atMs)
    const act = 'forMs' in step.act && step.act.forMs !== undefined ? { ...step.act, forMs: stretch(options, step.act.forMs) } : step.act
    const waitMs = zeroMs + atMs - monotonicMs()
    if (waitMs > 0) await sleep(waitMs)
    if (act.kind !== 'expect') {
      controls.show(`*** ${text}`)
      if (act.kind === 'cut' && isReplicationCut(act) && !controls.moments.has(PARTED_MOMENT))
        controls.moments.set(PARTED_MOMENT, monotonicMs())
      if (!controls.moments.has('power loss')) controls.moments.set('power loss', monotonicMs())
      await execute(controls, act, ended.signal)
    } else {
      const unmet = (): readonly string[] => unmetNow(controls, act.expectation, start, lost)
      if (!(await isSteady(controls, text, unmet))) break
    }
    zeroMs = Math.max(zeroMs, monotonicMs() - atMs)
    if (controls.wrongs.length > wasWrong) break
  }
  ended.abort()
  await watching
}

/** Nodes that the run fences, or takes the power from, sooner or later. */
interface Lost {
  readonly fenced: ReadonlySet<string>
  readonly powerless: ReadonlySet<string>
}

interface Start {
  readonly instances: ReadonlyMap<string, string>
  readonly homes: ReadonlyMap<string, string>
  readonly writing: ReadonlySet<string>
}

const homesOf = ({ demo }: Controls): ReadonlyMap<string, string> =>
  new Map([...demo.rooms.observer.progress().values()].map(({ vm, node }) => [vm, node]))

async function isSteady(controls: Controls, text: string, unmet: () => readonly string[]): Promise<boolean> {
  const untilMs = monotonicMs() + stretch(controls.demo.options, EXPECTATION_TIMEOUT_MS)
  for (let sinceMs: number | undefined; ; ) {
    const wrong = unmet()
    const nowMs = monotonicMs()
    sinceMs = wrong.length > 0 ? undefined : (sinceMs ?? nowMs)
    if (sinceMs !== undefined && nowMs - sinceMs >= STEADY_MS) {
      controls.show(`as expected: ${text}`)
      return true
    }
    if (nowMs > untilMs) {
      controls.wrong(`waited ${EXPECTATION_TIMEOUT_MS / 1000} s in vain for: ${text}: ${wrong.join('; ')}`)
      return false
    }
    await controls.sleep(100)
  }
}

/** Only nodes that an expectation names may be fenced. Also records the un-fence for the timeline. */
async function watchFences(controls: Controls, mayBeFenced: ReadonlySet<string>, ended: AbortSignal): Promise<void> {
  const reported = new Set<string>()
  let wasFenced = false
  while (!ended.aborted) {
    const fenced = controls.fenced()
    if (fenced.size === 0 && wasFenced) controls.moments.set('un-fenced', monotonicMs())
    wasFenced = fenced.size > 0
    for (const node of fenced)
      if (!mayBeFenced.has(node) && !reported.has(node)) {
        reported.add(node)
        controls.wrong(`${node} is fenced, which must not happen here`)
      }
    await controls.sleep(200)
  }
}

function unmetNow(
  controls: Controls,
  { fenced, run, down, sameCopies, witnessVotes, observing }: NodeExpectation,
  start: Start,
  lost: Lost,
): readonly string[] {
  const wrong: string[] = []
  const seen = [...controls.fenced()].toSorted()
  if (seen.join() !== fenced.toSorted().join()) wrong.push(`fenced are ${seen.join(', ') || 'none'}`)
  const writing = controls.writing()
  const where = homesOf(controls)
  for (const vm of start.writing) {
    const home = start.homes.get(vm) ?? ''
    const isDown = run.length === 0 || down.includes(home)
    if (isDown && writing.has(vm)) wrong.push(`${vm} writes on ${where.get(vm)}`)
    if (isDown || isLeftEnded(controls, vm, home, lost)) continue
    if (!writing.has(vm)) wrong.push(`${vm} does not write`)
    else if (!run.includes(where.get(vm) ?? '')) wrong.push(`${vm} writes on ${where.get(vm)}`)
  }
  const now = controls.instances()
  if (sameCopies) for (const [vm, instance] of start.instances) if (now.get(vm) !== instance) wrong.push(`${vm} is another copy`)
  if (witnessVotes !== undefined) {
    const votes = [...controls.progress.statuses().values()].some(({ witness }) => witness.seat?.isVoting === true)
    if (votes !== witnessVotes) wrong.push(`the witness ${votes ? 'votes' : 'has no vote'}`)
  }
  if (observing !== undefined) {
    const withoutVote = [...controls.withStanding('observing')].toSorted()
    if (withoutVote.join() !== observing.toSorted().join()) wrong.push(`without a vote are ${withoutVote.join(', ') || 'none'}`)
    for (const node of controls.withStanding('voting')) if (hasFenceTaint(controls, node)) wrong.push(`${node} is still tainted`)
  }
  return wrong
}

/** Once VMs stay down, and so do Manual VMs that stopped without a fence. */
function isLeftEnded({ demo }: Controls, vm: string, home: string, lost: Lost): boolean {
  const strategy = demo.vms.find(({ name }) => name === vm)?.runStrategy
  if (lost.fenced.has(home)) return strategy === 'Once'
  return lost.powerless.has(home) && (strategy === 'Once' || strategy === 'Manual')
}

const isReplicationCut = ({ from, to, path }: Extract<Act, { readonly kind: 'cut' }>): boolean =>
  path !== PATHS[0] && ![from, to].some((site) => site === WITNESS_SITE || site === API_SITE)

async function restartAgent(
  demo: Controls['demo'],
  node: string,
  act: Extract<Act, { readonly kind: 'install' | 'renumber' | 'crash' | 'leave' }>,
): Promise<void> {
  if (act.kind === 'install' && act.permitMs !== undefined) setPermit(demo, node, stretch(demo.options, act.permitMs))
  if (act.kind === 'install' && act.version !== undefined) installVersion(demo.options, node, act.version)
  if (act.kind === 'renumber') await moveNode(demo, node)
  await demo.rooms.nodes.get(node)?.endAgent(act.kind === 'crash' ? 'SIGKILL' : 'SIGTERM', act.forMs)
}

async function execute(controls: Controls, act: Exclude<Act, { kind: 'expect' }>, ended: AbortSignal): Promise<void> {
  const { network, rooms } = controls.demo
  const each = (nodes: readonly string[], what: (node: string) => Promise<void> | undefined): Promise<unknown> =>
    Promise.all(nodes.map(async (node) => what(node)))
  switch (act.kind) {
    case 'cut':
      return network.cut(act.from, act.to, {
        direction: act.isOneWay ? 'forward' : 'both',
        ...(act.path === undefined ? {} : { path: act.path }),
      })
    case 'heal':
      return network.heal(act.from, act.to)
    case 'heal-all':
      return network.healAll()
    case 'degrade': {
      const { lossPercent, delayMs, jitterMs, duplicatePercent, path } = act
      return network.setFaults(
        act.from,
        act.to,
        { lossPercent, delayMs, jitterMs, duplicatePercent },
        { direction: 'forward', ...(path === undefined ? {} : { path }) },
      )
    }
    case 'power-off':
    case 'power-on':
      await switchHosts(controls.demo, act.nodes, act.kind === 'power-off' ? 'powerOff' : 'powerOn')
      return undefined
    case 'lose-state':
      for (const node of act.nodes) rmSync(rooms.nodes.get(node)?.paths.agentState ?? '', { recursive: true, force: true })
      return undefined
    case 'install':
    case 'renumber':
    case 'crash':
    case 'leave':
      await each(act.nodes, async (node) => restartAgent(controls.demo, node, act))
      return undefined
    case 'shutdown': {
      await switchHosts(controls.demo, act.nodes, 'shutDown')
      if (act.forMs === undefined) return undefined
      const back = setTimeout(() => void switchHosts(controls.demo, act.nodes, 'powerOn'), act.forMs)
      ended.addEventListener('abort', () => clearTimeout(back))
      return undefined
    }
    case 'stop': {
      await each(act.nodes, (node) => rooms.nodes.get(node)?.signalAgent('SIGSTOP'))
      const goOn = setTimeout(() => void each(act.nodes, (node) => rooms.nodes.get(node)?.signalAgent('SIGCONT')), act.forMs)
      ended.addEventListener('abort', () => clearTimeout(goOn))
      return undefined
    }
    case 'witness':
      return act.isUp ? controls.demo.startWitness() : controls.demo.stopWitness()
    case 'api':
      return act.isUp ? network.restore(API_SITE) : network.isolate(API_SITE)
    case 'unfence': {
      const nodes = act.nodes.filter((node) => controls.fenced().has(node))
      if (nodes.length === 0) return undefined
      // Like an operator, check first.
      await safeToUnfence(controls, nodes)
      return controls.unfence(nodes)
    }
    case 'command': {
      const [asked] = rooms.nodesOf().filter((node) => node.isPowered() && !act.nodes.includes(node.name))
      const [, ...words] = commandLine(act).split(' ')
      return asked === undefined ? undefined : controls.command(asked.name, words)
    }
  }
}
