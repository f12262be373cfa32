/** `roomfence init`: creates epoch 0, unless the agents already belong to a cluster (docs/protocol/membership.md, "Genesis"). */
import { randomUUID } from 'node:crypto'
import { isMember } from '../../../consensus/protocol/contact.ts'
import { clusterId, nodeId, room } from '../../../consensus/protocol/ids.ts'
import { digestOf, genesis, type GenesisNode, type Membership } from '../../../consensus/protocol/membership.ts'
import { firstNames, roomText } from '../../../consensus/protocol/reasons.ts'
import { type AgreedTimes, differingTimes } from '../../../consensus/protocol/timings.ts'
import { parseMembership } from '../../../consensus/wire/membership-schema.ts'
import type { HttpWitness } from '../../../consensus/witness/http-client.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { AGENT_ANNOTATION, listNodes } from '../../../lib/kubernetes/node.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { formatAdvice, messageOf } from '../../../lib/problem.ts'
import { nowMs, sleep } from '../../../lib/time/clock.ts'
import { runChecks } from '../../../report/check.ts'
import { nodeChecks } from '../../../report/preflight/checks.ts'
import { readNodes } from '../../../report/preflight/read-cluster.ts'
import {
  type AgentIdentity,
  agentsOn,
  doAllHear,
  GENESIS_NAME,
  genesisPath,
  type Hearing,
  type NodeAgent,
  parseIdentity,
  readGenesis,
  unheardTable,
} from '../state/membership-source.ts'
import { callRoll } from './roll-call.ts'
import { mismatches, readLeftoverBootGuards, readRegister, readStored } from './stored-state.ts'

export interface InitOptions {
  readonly client: KubeClient
  readonly witness: Pick<HttpWitness, 'request'> | undefined
  readonly namespace: string
  readonly roomLabel: string
  readonly preferredRoom: string
  /** Defaults to every node with the room label. */
  readonly nodes?: readonly string[]
  /** The failed checks that an operator accepts. They are recorded with the operator's name. */
  readonly accepted?: { readonly lines: readonly string[]; readonly by: string }
  readonly print: (line: string) => void
  /** How long to wait for the agents to hear each other. */
  readonly hearTimeoutMs?: number
}

class InitError extends Error {
  readonly code: 'nodes' | 'times' | 'rooms' | 'unheard' | 'exists' | 'witness' | 'checks'
  constructor(code: InitError['code'], message: string) {
    super(message)
    this.name = 'InitError'
    this.code = code
  }
}

const WITNESS_INCARNATION = 'w0'
/** An agent polls for the roll call once a second, and listens for `detectMs` before it reports a missing peer. */
const HEAR_TIMEOUT_MS = 30_000

/**
 * In a running cluster it only reads, so it may run at every GitOps sync.
 *
 * @throws InitError with every node that is not ready, KubeError if the API server refuses.
 */
export async function initialise(options: InitOptions): Promise<Pick<RunningCluster, 'clusterId' | 'epoch'>> {
  const { client, namespace, witness, print } = options
  const before = await readGenesis(client, namespace)
  const running = await awaitRunningCluster(options, before)
  if (running)
    print(`cluster ${running.clusterId} exists already, and its agents last reported epoch ${running.epoch}: nothing was changed`)
  const cluster = running ?? (await createCluster(options, before))
  const stored = (await Promise.all([readStored(client, namespace), readRegister(witness)])).flat()
  const leftovers = [...mismatches(stored, cluster, namespace), ...(await readLeftoverBootGuards(client))]
  for (const leftover of leftovers) print(`warning: ${formatAdvice(leftover)}`)
  return cluster
}

/** An agent without a membership either joins within seconds, or the other Nodes' annotations are left over and about to be replaced. */
async function awaitRunningCluster(options: InitOptions, before: Membership | undefined): Promise<RunningCluster | undefined> {
  const untilMs = nowMs() + (options.hearTimeoutMs ?? HEAR_TIMEOUT_MS)
  let running = await findRunningCluster(options.client, before)
  if (running?.waiting.length) options.print(`waiting for ${firstNames(running.waiting)} to join cluster ${running.clusterId}`)
  while (running?.waiting.length) {
    if (nowMs() > untilMs)
      throw new InitError(
        'unheard',
        `nothing was changed: ${firstNames(running.waiting)} cannot join cluster ${running.clusterId}, because ${firstNames(running.members)} did not answer. Start those agents, and check the firewall and the key. If that cluster no longer exists: kubectl annotate node ${running.members.join(' ')} ${AGENT_ANNOTATION}-`,
      )
    await sleep(1_000)
    running = await findRunningCluster(options.client, before)
  }
  return running
}

/** Only agents without a membership answer the roll call, so it also proves that `before` is left over. */
async function createCluster(options: InitOptions, before: Membership | undefined): Promise<Membership> {
  const { client, namespace, print } = options
  const nodes = await readyNodes(options)
  const rooms = [...new Set(nodes.map((node) => String(node.room)))].sort()
  if (rooms.length < 2)
    throw new InitError(
      'rooms',
      `all nodes are in ${roomText(rooms.join())}: label ${options.roomLabel} must tell at least two rooms apart`,
    )
  if (!rooms.includes(options.preferredRoom))
    throw new InitError('rooms', `--preferred-room: saw "${options.preferredRoom}"; allowed: ${rooms.join(', ')}`)
  const witness = options.witness ? WITNESS_INCARNATION : undefined
  const wanted = readable(genesis(clusterId(randomUUID()), nodes, room(options.preferredRoom), witness, agreedBy(nodes)))
  await requireChecks(options, await requireHearing(options, nodes))
  // Write to the witness first, or genesis could name a voter that does not exist.
  const made = await giveToWitness(options, wanted)
  if (before) await removeGenesis(options, before)
  try {
    await client.create(paths.configMaps(namespace), {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: GENESIS_NAME, namespace },
      immutable: true,
      data: {
        membership: JSON.stringify(made),
        ...(before && { replaced: JSON.stringify(before) }),
        ...(options.accepted && { accepted: JSON.stringify(options.accepted) }),
      },
    })
  } catch (error) {
    if (isKubeError(error, 'already-exists') || isKubeError(error, 'conflict'))
      throw new InitError(
        'exists',
        `ConfigMap ${namespace}/${GENESIS_NAME} was created by another client at the same moment: run init again to see it`,
      )
    throw error
  }
  for (const line of rooms)
    print(
      `${roomText(line)}: ${nodes
        .filter((node) => node.room === line)
        .map(({ node }) => node)
        .join(', ')}`,
    )
  print(
    `epoch 0 of cluster ${made.clusterId} is made; ${roomText(options.preferredRoom)} is preferred, ${options.witness ? 'with' : 'without'} a witness`,
  )
  print(`an array that mirrors volumes over both rooms must prefer ${options.preferredRoom}, too: docs/integrations/storage-hooks.md`)
  return made
}

async function removeGenesis({ client, namespace, print }: InitOptions, before: Membership): Promise<void> {
  const object = await client.get(genesisPath(namespace))
  // Another init may have replaced it meanwhile.
  if (!textAt(object, 'data', 'membership').includes(before.clusterId)) return
  await client.delete(genesisPath(namespace), { uid: textAt(object, 'metadata', 'uid') })
  print(`no agent belongs to cluster ${before.clusterId} any more: its genesis is set aside in the field "replaced" of the new one`)
}

type ReadyNode = GenesisNode & Pick<AgentIdentity, 'setup'>

/** The newest common format and the common timings. Undefined means format 1, in which each node uses its own timings. */
function agreedBy(nodes: readonly ReadyNode[]): { readonly format: number; readonly times: AgreedTimes } | undefined {
  const setups = nodes.flatMap(({ node, setup }) => (setup ? [{ node, ...setup }] : []))
  const [first] = setups
  if (!first || setups.length < nodes.length) return undefined
  const others = setups.flatMap(({ node, times }) =>
    differingTimes(times, first.times).map(
      (name) => `  timings.${name} is ${times[name]} on ${node}, and ${first.times[name]} on ${first.node}`,
    ),
  )
  if (others.length > 0)
    throw new InitError(
      'times',
      `nothing was created, because the configurations of the agents differ:\n${others.join('\n')}\ngive all the same, restart the agents, and run init again`,
    )
  const format = Math.min(...setups.map(({ formats }) => formats.most))
  return format > 1 ? { format, times: first.times } : undefined
}

/** Validates genesis with the agents' parser. It can never be changed, and parts of it come from Node annotations. */
function readable(made: Membership): Membership {
  try {
    return parseMembership(JSON.parse(JSON.stringify(made)))
  } catch (cause) {
    const reason = messageOf(cause)
    throw new InitError('nodes', `agents could not read this genesis (${reason}): look at ${AGENT_ANNOTATION} on the Nodes`)
  }
}

async function readyNodes({ client, roomLabel, nodes: only }: InitOptions): Promise<readonly ReadyNode[]> {
  const items = await listNodes(client)
  const wanted = items.filter(({ name, labels }) => (only ? only.includes(name) : labels[roomLabel] !== undefined))
  const problems: string[] = []
  for (const name of only ?? []) if (!wanted.some((node) => node.name === name)) problems.push(`${name}: there is no such node`)
  if (wanted.length === 0) problems.push(`no node has the label ${roomLabel}`)
  const ready: ReadyNode[] = []
  for (const { name, labels, annotations } of wanted) {
    const inRoom = labels[roomLabel]
    const identity = parseIdentity(annotations[AGENT_ANNOTATION])
    if (inRoom === undefined) problems.push(`${name}: it has no label ${roomLabel}`)
    else if (typeof identity === 'string') problems.push(`${name}: ${identity}`)
    else ready.push({ node: nodeId(name), room: room(inRoom), ...identity })
  }
  if (problems.length > 0)
    throw new InitError(
      'nodes',
      `init needs an agent on every node:\n${problems.map((problem) => `  ${problem}`).join('\n')}\nwait for them, or name the nodes with --nodes`,
    )
  return ready
}

/** After genesis, a node without a majority is paused and an unheard room is fenced. */
async function requireHearing(
  { client, namespace, print, hearTimeoutMs = HEAR_TIMEOUT_MS }: InitOptions,
  nodes: readonly GenesisNode[],
): Promise<readonly Hearing[]> {
  print(`asking ${nodes.length} agents which peers they hear`)
  const hearings = await callRoll(client, namespace, nodes, hearTimeoutMs)
  if (doAllHear(hearings)) {
    print('every agent hears every other one')
    return hearings
  }
  const ports = [...new Set(nodes.flatMap(({ addresses }) => addresses.map(({ port }) => port)))].sort((a, b) => a - b)
  throw new InitError(
    'unheard',
    `nothing was created, because not every agent hears every other one:
${unheardTable(hearings)}
open UDP ${ports.join(', ')} between all nodes in both directions (firewalls, security groups), see that all agents have the same key, and run init again`,
  )
}

const FIT = { id: 'NodeUnfit', claim: 'every node can do its part' }

/** Releases name a check by these sentences, so `--accept` takes them too. Never change them. */
const RELEASED_NAMES: Readonly<Record<string, string>> = {
  RoomLabelMissing: 'every node that takes VMs has its room label',
  NotTwoRooms: 'the labels name two rooms',
  NodeUnsupported: 'every node has a processor and a kernel that roomfence knows',
  NodeUnfit: 'every node can do its part',
}

/** These problems would otherwise appear only at the first failure. */
async function requireChecks({ client, roomLabel, accepted, print }: InitOptions, hearings: readonly Hearing[]): Promise<void> {
  const ofCluster = runChecks(nodeChecks, await readNodes(client, roomLabel)).flatMap(({ id, claim, findings }) =>
    findings.filter(({ level }) => level === 'fail').map((finding) => ({ id, claim, text: formatAdvice(finding) })),
  )
  const ofNodes = hearings.flatMap(({ node, failing = [] }) => failing.map((text) => ({ ...FIT, text: `${node}: ${text}` })))
  const found = [...ofCluster, ...ofNodes]
  const isAccepted = ({ id }: (typeof found)[number]): boolean =>
    accepted?.lines.some((name) => name === id || name === RELEASED_NAMES[id]) === true
  for (const one of found.filter(isAccepted)) print(`accepted by ${accepted?.by ?? ''}: ${one.claim}: ${one.text}`)
  const refused = found.filter((one) => !isAccepted(one))
  if (refused.length === 0) return
  const ids = [...new Set(refused.map(({ id }) => id))]
  throw new InitError(
    'checks',
    `nothing was created, because checks fail:
${refused.map(({ claim, text }) => `  × ${claim}\n      ${text}`).join('\n')}
fix that, or continue anyway, which is recorded: roomfence init ... --by NAME ${ids.map((id) => `--accept ${id}`).join(' ')}`,
  )
}

/** @returns the witness's genesis, which may come from an earlier, interrupted `init`. */
async function giveToWitness({ witness, print }: InitOptions, membership: Membership): Promise<Membership> {
  if (!witness) return membership
  const register = { incarnation: membership.witness?.incarnation ?? WITNESS_INCARNATION, membership, accepted: null }
  const answer = await witness.request({ kind: 'swap', id: 0, expectedVersion: 0, register })
  if (answer.kind === 'failed') throw new InitError('witness', `the witness did not take its register: ${answer.reason}`)
  if (answer.kind === 'swapped') {
    print('the witness has its register')
    return membership
  }
  const theirs = answer.register.membership
  const isSameButForItsName = digestOf({ ...membership, clusterId: theirs.clusterId }) === digestOf(theirs)
  if (theirs.clusterId !== membership.clusterId && !isSameButForItsName)
    throw new InitError(
      'witness',
      `the witness already serves cluster ${theirs.clusterId}: give this cluster a witness of its own, with an empty state directory`,
    )
  print('the witness has its register already')
  return isSameButForItsName ? theirs : membership
}

// Finds out for `roomfence init` whether a cluster exists. The agents decide that, because the genesis object may be missing or left over.

export interface RunningCluster {
  readonly clusterId: string
  /** The latest that an agent has reported. */
  readonly epoch: number
  readonly members: readonly string[]
  /** Nodes whose agents have no membership. */
  readonly waiting: readonly string[]
}

/** @returns the cluster that most agents belong to; undefined if no running agent has a membership. */
async function findRunningCluster(client: KubeClient, first: Membership | undefined): Promise<RunningCluster | undefined> {
  const items = await listNodes(client)
  const agents = agentsOn(items).filter(({ exitedIn = '' }) => exitedIn === '')
  // Earlier versions report neither field, and adopt any genesis.
  const clusterOf = ({ node, incarnation, cluster, exitedIn }: NodeAgent): string | undefined =>
    cluster?.id ?? (first && (exitedIn === undefined || isMember(first, node, incarnation)) ? first.clusterId : undefined)
  const groups = Map.groupBy(agents, clusterOf)
  const waiting = groups.get(undefined)?.map(({ node }) => node) ?? []
  groups.delete(undefined)
  const [id, members = []] = [...groups].toSorted(([, one], [, other]) => other.length - one.length)[0] ?? []
  if (id === undefined) return undefined
  return {
    clusterId: id,
    epoch: Math.max(...members.map(({ cluster }) => cluster?.epoch ?? 0)),
    members: members.map(({ node }) => node),
    waiting,
  }
}
