/** Rules between fields. Each error names the fields and gives the reason. Pure. */
import { type Problem, problemText } from './errors.ts'
import { isDeprecated, isHost, isNodeName, meaningOf } from './fields.ts'
import { powerProblems, powerWarnings } from './power-schema.ts'
import { type Configuration, type ConfigurationFile, configurationSchema } from './schema.ts'
import { leavesOf, valueAt } from './shape.ts'

type Timings = Configuration['timings']

interface TimingRule {
  readonly field: keyof Timings
  readonly holds: (timings: Timings) => boolean
  readonly allowed: (timings: Timings) => string
}

const TIMING_RULES: readonly TimingRule[] = [
  {
    field: 'permitMs',
    holds: (t) => t.permitMs >= 4 * t.heartbeatMs,
    allowed: (t) => `at least 4 * timings.heartbeatMs = ${4 * t.heartbeatMs}: a few lost heartbeats must not pause a node`,
  },
  {
    field: 'detectMs',
    holds: (t) => t.detectMs >= 3 * t.heartbeatMs,
    allowed: (t) => `at least 3 * timings.heartbeatMs = ${3 * t.heartbeatMs}: one or two lost heartbeats must not cause a fence`,
  },
  {
    field: 'detectMs',
    holds: (t) => t.detectMs < t.permitMs,
    allowed: (t) => `less than timings.permitMs = ${t.permitMs}: the room that is cut off must be suspected before its permit ends anyway`,
  },
  {
    field: 'detectNodeMs',
    holds: (t) => t.detectNodeMs >= t.detectMs,
    allowed: (t) => `at least timings.detectMs = ${t.detectMs}: a single node is suspected later than a room`,
  },
  {
    field: 'detectHostMs',
    holds: ({ detectHostMs, permitMs, detectNodeMs }) =>
      detectHostMs === undefined || (detectHostMs >= permitMs && detectHostMs <= detectNodeMs),
    allowed: (t) =>
      `from timings.permitMs = ${t.permitMs} to timings.detectNodeMs = ${t.detectNodeMs}: a node that is cut off runs its VMs until its permit ends`,
  },
  {
    field: 'arbitrationDelayMs',
    holds: (t) => t.arbitrationDelayMs < t.permitMs,
    allowed: (t) => `less than timings.permitMs = ${t.permitMs}: a room that waits longer loses its permit before it asks the witness`,
  },
  {
    field: 'lingerMs',
    holds: (t) => t.lingerMs >= 2 * t.heartbeatMs,
    allowed: (t) => `at least 2 * timings.heartbeatMs = ${2 * t.heartbeatMs}: a change in progress needs that long`,
  },
  {
    field: 'lateMs',
    holds: (t) => t.lateMs < t.detectMs,
    allowed: (t) => `less than timings.detectMs = ${t.detectMs}: an agent that slept through the silence must notice`,
  },
  {
    field: 'witnessRecentMs',
    holds: (t) => t.witnessRecentMs < t.witnessShiftMs,
    allowed: (t) => `less than timings.witnessShiftMs = ${t.witnessShiftMs}: else a vote shift is always vetoed`,
  },
  {
    field: 'witnessRecentMs',
    holds: (t) => t.witnessRecentMs >= 2 * t.witnessReadMs,
    allowed: (t) => `at least 2 * timings.witnessReadMs = ${2 * t.witnessReadMs}: one lost read must not move votes`,
  },
]

const WILDCARDS = new Set(['0.0.0.0', '::', '[::]'])

/** Undefined for a name. */
function familyOf(host: string): 'IPv4' | 'IPv6' | undefined {
  if (host.includes(':')) return 'IPv6'
  return /^[\d.]+$/.test(host) ? 'IPv4' : undefined
}

function repeated(values: readonly string[]): readonly number[] {
  return values.flatMap((value, index) => (values.indexOf(value) < index ? [index] : []))
}

export function timingProblems(timings: Timings, witness: Configuration['witness']): readonly Problem[] {
  const problems: Problem[] = TIMING_RULES.filter((rule) => !rule.holds(timings)).map((rule) => ({
    path: `timings.${rule.field}`,
    seen: String(timings[rule.field]),
    allowed: rule.allowed(timings),
  }))
  if (witness.kind === 'http' && timings.witnessReadMs + witness.timeoutMs >= timings.permitMs)
    problems.push({
      path: 'witness.timeoutMs',
      seen: String(witness.timeoutMs),
      allowed: `less than timings.permitMs - timings.witnessReadMs = ${timings.permitMs - timings.witnessReadMs}: one slow read must not end a permit`,
    })
  return problems
}

/** Conflicts between fields that are each valid on their own. */
export function brokenRules(configuration: Configuration): readonly Problem[] {
  const { timings, witness, paths, peerAddresses, containment, keys, node } = configuration
  const problems = [...timingProblems(timings, witness), ...addressProblems(configuration).errors, ...powerProblems(configuration.power)]
  for (const index of repeated(paths.map((path) => path.name)))
    problems.push({
      path: `paths[${index}].name`,
      seen: JSON.stringify(paths[index]?.name),
      allowed: 'another name than the paths before it',
    })
  for (const index of repeated(paths.map((path) => `${path.listenHost} ${path.listenPort}`)))
    problems.push({
      path: `paths[${index}].listenPort`,
      seen: String(paths[index]?.listenPort),
      allowed: 'another address or port than the paths before it',
    })
  paths.forEach((path, index) => {
    const advertised = path.advertiseHost ?? path.listenHost
    if (WILDCARDS.has(advertised))
      problems.push({
        path: `paths[${index}].advertiseHost`,
        seen: path.advertiseHost === undefined ? 'nothing' : JSON.stringify(path.advertiseHost),
        allowed: `the address under which others reach this node, as listenHost ${path.listenHost} is a wildcard`,
      })
  })
  paths.forEach(({ listenHost, advertiseHost = listenHost }, index) => {
    if (listenHost === '::' || familyOf(listenHost) === undefined || familyOf(advertiseHost) === undefined) return
    if (familyOf(listenHost) !== familyOf(advertiseHost))
      problems.push({
        path: `paths[${index}].advertiseHost`,
        seen: JSON.stringify(advertiseHost),
        allowed: `an ${familyOf(listenHost)} address, as listenHost ${listenHost} is one; or listenHost "::", which is for both`,
      })
  })
  for (const [peer, addresses] of Object.entries(peerAddresses)) {
    if (!isNodeName(peer))
      problems.push({ path: 'peerAddresses', seen: JSON.stringify(peer), allowed: 'node names as Kubernetes has them' })
    if (peer === node) problems.push({ path: `peerAddresses.${peer}`, seen: 'this node itself', allowed: 'other nodes' })
    addresses.forEach((address, index) => {
      if (!paths.some((path) => path.name === address.path))
        problems.push({
          path: `peerAddresses.${peer}[${index}].path`,
          seen: JSON.stringify(address.path),
          allowed: `a path of this node: ${paths.map((path) => path.name).join(', ')}`,
        })
    })
  }
  problems.push(...brokenInstances(configuration), ...uselessHooks(configuration), ...uselessClasses(configuration))
  if (keys.previousFile === keys.file)
    problems.push({ path: 'keys.previousFile', seen: 'the same file as keys.file', allowed: 'another file, or nothing' })
  if (containment.rebootMethod === 'command' && containment.rebootCommand.length === 0)
    problems.push({
      path: 'containment.rebootCommand',
      seen: 'an empty list',
      allowed: 'a program and its arguments, as containment.rebootMethod is command',
    })
  return problems
}

/** Agents check DRBD volumes themselves, so a hook would never be called. */
const uselessHooks = ({ storageHooks, failover }: Configuration): readonly Problem[] =>
  Object.keys(storageHooks.byDriver)
    .filter((driver) => failover.drbdDrivers.includes(driver))
    .map((driver) => ({
      path: 'storageHooks.byDriver',
      seen: JSON.stringify(driver),
      allowed: 'a driver that is not in failover.drbdDrivers: this hook would never be called',
    }))

/** DRBD volumes and local volumes need no network fence. */
const uselessClasses = ({ networkFence, failover, containment }: Configuration): readonly Problem[] =>
  Object.keys(networkFence.classes)
    .filter((driver) => [...failover.drbdDrivers, ...containment.localDrivers].includes(driver))
    .map((driver) => ({
      path: 'networkFence.classes',
      seen: JSON.stringify(driver),
      allowed: 'a driver that is neither in failover.drbdDrivers nor in containment.localDrivers',
    }))

function brokenInstances({ datastore }: Configuration): readonly Problem[] {
  if (datastore.kind === 'none') return []
  const nodes = Object.keys(datastore.instances)
  const names = new Set(Object.values(datastore.instances).map((name) => name.toLowerCase()))
  const isRight = nodes.length === 2 && names.size === 2 && nodes.every(isNodeName)
  return isRight
    ? []
    : [
        {
          path: 'datastore.instances',
          seen: JSON.stringify(datastore.instances),
          allowed: 'two nodes as Kubernetes names them, one in each room, each with a name of its own',
        },
      ]
}

/**
 * Whether the watchdog's real timeout goes together with the timings; the device is asked at start, so this cannot be checked in the file.
 *
 * @returns the problem in words; undefined when there is none.
 */
export function watchdogProblem(timings: Timings, timeoutMs: number): string | undefined {
  const leastMs = 2 * timings.heartbeatMs + timings.lateMs
  if (timeoutMs >= leastMs) return undefined
  return `the watchdog resets this node after ${timeoutMs} ms; allowed: at least 2 * timings.heartbeatMs + timings.lateMs = ${leastMs} ms, else a slow moment of the agent reboots a healthy node`
}

// Checks the addresses that a node advertises to its peers. Pure.

function adviceFor(host: string): string | undefined {
  if (host.includes('$')) return 'a variable that is set in the environment, written as ${NAME} or $(NAME)'
  if (/\/\d+$/.test(host)) return 'an address without a prefix length: remove the slash and the number after it'
  if (/^(?:[^:]+|\[.*\]):\d+$/.test(host)) return 'an address without a port: set the port in advertisePort'
  return isHost(host.replace(/\.$/, '')) ? undefined : 'an IP address or a host name'
}

/**
 * Released versions accepted any text here. A node that peers can still reach, on another path or through `peerAddresses`, must keep running after an
 * upgrade, so it only gets a warning.
 */
function addressProblems({ paths, peerAddresses }: Pick<ConfigurationFile, 'paths' | 'peerAddresses'>) {
  const problems = paths.flatMap(({ advertiseHost }, index): readonly Problem[] => {
    const allowed = advertiseHost === undefined ? undefined : adviceFor(advertiseHost)
    return allowed === undefined ? [] : [{ path: `paths[${index}].advertiseHost`, seen: JSON.stringify(advertiseHost), allowed }]
  })
  const isReachable = problems.length < paths.length || Object.keys(peerAddresses).length > 0
  return { errors: isReachable ? [] : problems, warnings: isReachable ? problems : [] }
}

// Settings that are accepted but should be changed. Pure.

export function warningsAbout(file: ConfigurationFile): readonly string[] {
  const { witness, watchdog } = file
  const warnings = leavesOf(configurationSchema)
    .filter(({ path, schema }) => isDeprecated(schema) && valueAt(file, path) !== undefined)
    .map(({ path, schema }) => `${path.join('.')} is deprecated. ${meaningOf(schema)?.text}`)
  if (watchdog.kind === 'device' && watchdog.device.endsWith('/dev/watchdog'))
    warnings.push(
      `watchdog.device is ${watchdog.device}, which can be any of the host's watchdogs. The agent opens the numbered device that watchdog.timeoutFile describes. Name that device, for example ${watchdog.device}0.`,
    )
  if (witness.kind === 'http' && !/^https:\/\/[^/]+:\d+(?:\/|$)/.test(witness.url))
    warnings.push('witness.url has no port, so port 443 is used. The witness listens on port 9811 by default.')
  return [...warnings, ...powerWarnings(file.power), ...addressProblems(file).warnings.map(problemText)]
}
