/** Conditions of this node alone. Pure. */
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import { isCleared } from '../../../consensus/protocol/running.ts'
import { grantedGraceMs, LONG_GRACE_MS } from '../../../consensus/protocol/self-reset.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { fail, type Findings, info, warn } from '../../check.ts'
import type { AgentFacts } from '../agent-facts.ts'
import { secondsAgo } from '../columns.ts'
import type { ConditionType } from '../condition.ts'

function resetDelay(state: State): string {
  const { terms, watchdogMs } = state.process
  const graceMs = watchdogMs === undefined ? Math.max(state.timings.unmountGraceMs, terms.graceMs) : grantedGraceMs(state)
  return graceMs > 0
    ? `after a grace period of ${graceMs / 1000} s`
    : 'without a grace period (it needs format 3 and the acks of a majority)'
}

const untilArmed = ({ state }: AgentFacts): string | false => state.brakes.isDryRun && 'only arming shows that'

const withoutWatchdog = (facts: AgentFacts): string | false => untilArmed(facts) || (!facts.isArmed && 'no watchdog is open')

const withoutHost = ({ host }: AgentFacts): string | false => host === undefined && 'this agent does not contain pods by cgroups'

function watchdogFindings({ isArmed, state, configured, watchdog: { problem } }: AgentFacts): Findings {
  const effect = 'so after a fence, its VMs wait until it is known to have stopped'
  const next = 'ls /sys/class/watchdog; then watchdog in the configuration; in a virtual machine also watchdog.inGuest'
  if (state.brakes.isDryRun) return configured.watchdogMs() === undefined && warn(`this node has no usable watchdog, ${effect}`, next)
  const found = isArmed ? 'the watchdog is not known to work' : 'no watchdog is open'
  return (
    (!isArmed || state.process.watchdogMs === undefined) && warn(`${found}, ${effect}${problem === undefined ? '' : `: ${problem}`}`, next)
  )
}

export const nodeConditions: readonly ConditionType[] = [
  {
    id: 'ContainmentBlind',
    summary: 'has an agent that cannot see its pods',
    check: { group: 'this node', claim: 'the agent sees the pods of its node' },
    alert: 'RoomfenceContainmentBlind',
    findings: ({ blindness = '', isOnHost }) =>
      blindness !== '' &&
      !isOnHost &&
      fail(
        `this agent cannot verify a pause or a kill: ${blindness}`,
        'set containment.kubeletDirectory and containment.cgroupRoot as the kubelet has them',
      ),
  },
  {
    id: 'NotPausable',
    summary: 'is reset when it loses its permit',
    check: { group: 'this node', claim: 'a pause stops all that is written here' },
    findings: ({ openVolumes, state }) =>
      openVolumes.length > 0 &&
      warn(
        `a pause does not stop the kernel's writes to open volumes, so ${resetDelay(state)} this node is reset when it loses its majority: ${firstNames(openVolumes)}`,
        'this is expected for shared storage other than DRBD; list the drivers of node-local volumes in containment.localDrivers',
      ),
  },
  {
    id: 'GraceTooLong',
    summary: 'may still write when Kubernetes evicts its pods',
    check: { group: 'this node', claim: 'the grace period ends before Kubernetes evicts pods' },
    findings: ({ state: { timings } }) =>
      timings.unmountGraceMs > LONG_GRACE_MS &&
      warn(
        `the grace period is ${timings.unmountGraceMs / 1000} s, so this node may not be reset when Kubernetes evicts its pods after about 340 s`,
        `set containment.unmountGraceMs to ${LONG_GRACE_MS} or less`,
      ),
  },
  {
    id: 'NoWatchdog',
    summary: 'has no open watchdog',
    check: {
      group: 'this node',
      claim: 'the watchdog is open',
      detail: ({ state, watchdog: { identity, options = 'not shown' } }) =>
        `it resets the node after ${(state.process.watchdogMs ?? 0) / 1000} s${identity === undefined ? '' : ` (${identity}, options ${options})`}`,
    },
    alert: 'RoomfenceNoWatchdog',
    whyNotChecked: untilArmed,
    findings: watchdogFindings,
  },
  {
    id: 'WatchdogTooShort',
    summary: 'has a watchdog timeout that is too short',
    check: { group: 'this node', claim: 'the watchdog leaves a slow agent enough time' },
    whyNotChecked: withoutWatchdog,
    findings: ({ watchdog: { tooShort } }) => tooShort !== undefined && warn(tooShort, 'watchdog.timeoutSeconds: 5'),
  },
  {
    id: 'WatchdogNoWayOut',
    summary: 'has a watchdog that cannot be closed',
    check: { group: 'this node', claim: 'the watchdog can be closed when the agent ends' },
    whyNotChecked: withoutWatchdog,
    findings: ({ watchdog: { mayDisarm } }) =>
      !mayDisarm &&
      warn(
        'the watchdog has nowayout: a node whose agent stops is reset, in an update, too',
        'load its driver with nowayout=0, or set updateStrategy: OnDelete (docs/upgrade.md)',
      ),
  },
  {
    id: 'ResetOnAgentExit',
    summary: 'is reset if its agent is replaced',
    check: { group: 'this node', claim: 'the agent can be replaced without a reset' },
    whyNotChecked: untilArmed,
    findings: ({ state, isArmed }) =>
      isArmed &&
      state.epoch.own?.standing === 'fenced' &&
      !isCleared(state) &&
      warn(
        `${state.self.node} is fenced and still has a workload or an open volume, so its watchdog stays armed when its agent exits`,
        `before an upgrade, un-fence it or remove the pods in: kubectl get pods -A --field-selector spec.nodeName=${state.self.node}`,
      ),
  },
  {
    id: 'WatchdogMayStop',
    summary: 'can stop together with its watchdog',
    check: { group: 'this node', claim: 'the watchdog cannot stop with the host' },
    whyNotChecked: (known) => withoutWatchdog(known) || withoutHost(known),
    findings: ({ host, watchdog }) => [
      host?.maySleep === true &&
        warn(
          'sleep.target is not known to be masked: a suspended host is taken for dead, and writes when it wakes',
          'set bootGuard.enabled=true, which masks it; otherwise run systemctl mask sleep.target on the host',
        ),
      watchdog.identity === 'Software Watchdog' &&
        host?.hasLockupPanic === false &&
        warn('softdog does not fire if its CPU locks up', 'set the sysctl kernel.hardlockup_panic=1 on the host'),
    ],
  },
  {
    id: 'NoBootGuard',
    summary: 'has no boot guard',
    check: {
      group: 'this node',
      claim: 'the boot guard is installed',
      detail: ({ host }) => `it ${host?.bootGuard === 'ran' ? 'ran' : 'has not run'} in this boot`,
    },
    whyNotChecked: (known) => untilArmed(known) || withoutHost(known),
    findings: ({ host }) =>
      host?.bootGuard === 'absent' &&
      warn(
        'after a reboot, pods write before the agent starts, although they may run elsewhere by then',
        'on a systemd host, set bootGuard.enabled=true and read the log of the init container boot-guard',
      ),
  },
  {
    id: 'VolumesStillOpen',
    summary: 'is contained, but still has open volumes',
    alert: { severity: 'warning', afterMs: 60_000 },
    findings: ({ state, openVolumes }) =>
      state.process.containment.isUnmounting &&
      warn(
        `this node does not count as stopped while these volumes are open: ${firstNames(openVolumes)}`,
        'wait for a majority, the unmount or the reset; in maintenance, delete the pods that still use them',
      ),
  },
  {
    id: 'KernelNotProved',
    summary: 'is proved stopped for DRBD only',
    findings: ({ state, nowMs }) =>
      [...state.epoch.fences.keys()]
        .filter(
          (node) => node !== state.self.node && nodeProof(state, node, nowMs).isProved && !nodeProof(state, node, nowMs, 'kernel').isProved,
        )
        .map((node) => ({
          ...info(
            `that ${node} has stopped is known only from an earlier version or boot, which does not count for shared storage other than DRBD`,
            `if its workloads wait, upgrade its agent, or switch it off and run roomfence confirm-dead --node ${node} --by NAME`,
          ),
          subject: [node],
        })),
  },
  {
    id: 'ClockStepped',
    summary: 'has a clock that jumped',
    check: { group: 'this node', claim: 'the clock is slewed, not stepped' },
    findings: ({ clockStep, nowMs }) =>
      clockStep &&
      warn(
        `the clock was set by ${(clockStep.byMs / 1000).toFixed(1)} s, ${secondsAgo(clockStep.atMs, nowMs)}: times in Leases and fences jump with it`,
        'allow makestep in chrony only for the first updates, and check what else sets the clock',
      ),
  },
  {
    id: 'StateNotSaved',
    summary: 'cannot save its state',
    check: { group: 'this node', claim: 'the state is written to disk' },
    alert: 'RoomfencePersistFailures',
    findings: ({ state, lastSave }) => {
      const failure = state.disk.failure ?? lastSave?.failure
      return failure !== undefined && fail(`cannot save the state: ${failure}`, 'df and mount, for the state directory')
    },
  },
  {
    id: 'InternalError',
    summary: 'has an agent that found an internal error',
    check: { group: 'this node', claim: 'the agent has found no error of its own' },
    alert: 'RoomfenceInvariantBroken',
    isUrgent: true,
    findings: ({ state: { process } }) =>
      process.broken !== undefined && fail(`internal error: ${process.broken.text}`, 'save the log of this agent, then delete its pod'),
  },
  {
    id: 'HostAgentRunning',
    summary: 'runs the host agent, because its pod has not started',
    findings: ({ isOnHost }) =>
      isOnHost && info("this is the host agent: no workload starts here until the pod's agent takes over", 'wait for an API server'),
  },
]
