/** Conditions that would keep VMs down after the loss of a room. Pure. */
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import type { VmReason } from '../../../domain/failover/fence/fence.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import type { Losses } from '../../../domain/failover/outcome/losses.ts'
import type { VmOutcome } from '../../../domain/failover/outcome/vm-outcome.ts'
import { fail, type Findings, warn } from '../../check.ts'
import type { RoomLoss } from '../../room-loss/assess.ts'
import { DRY_RUN, unlistedDrivers } from '../../room-loss/problems.ts'
import { asRehearsed, protectionIn } from '../../room-loss/vms.ts'
import { type AgentFacts, roomLosses, vmProtection } from '../agent-facts.ts'
import type { ConditionType } from '../condition.ts'
import { siteOf } from '../site.ts'
import { plural } from '../vm-lines.ts'

/** A dry run is reported once, followed by what the armed site would find. The witness is a later step of the installation. */
function roomFindings(losses: readonly RoomLoss[]): Findings {
  const inDryRun = losses.flatMap(({ room, ifArmed }) => (ifArmed ? [room] : []))
  const prefix = inDryRun.length > 0 ? 'if armed, ' : ''
  return [
    inDryRun.length > 0 && { ...fail(DRY_RUN.reason, DRY_RUN.next), subject: inDryRun },
    asRehearsed(losses).map(({ room, verdict, obstacles, unknowns }) =>
      (verdict === 'no' ? obstacles : [...obstacles, ...unknowns]).map(({ code, reason, next }) => ({
        ...(verdict === 'no'
          ? (inDryRun.length > 0 && code === 'NoWitness' ? warn : fail)(`${prefix}${room} may not be lost now: ${reason}`, next)
          : warn(`${prefix}it is unknown whether ${room} may be lost now: ${reason}`, next)),
        subject: [room],
      })),
    ),
  ]
}

export const roomConditions: readonly ConditionType[] = [
  {
    id: 'NodeUnguarded',
    summary: 'runs VMs and is not a member',
    check: { group: 'rooms', claim: 'every node that runs VMs is a member' },
    whyNotChecked: ({ count }) => count === undefined && 'the pods have not been counted yet',
    alert: 'RoomfenceNodeUnguarded',
    findings: ({ count: { unguarded = [] } = {} }) =>
      unguarded.length > 0 && {
        ...fail(
          `${unguarded.join(', ')}: not a member, so it is never fenced and its VMs never restart elsewhere`,
          'give it a room label; its agent then joins automatically',
        ),
        subject: unguarded,
      },
  },
  {
    id: 'DrbdDriverUnlisted',
    summary: 'has DRBD volumes of a CSI driver that roomfence does not take for DRBD',
    check: { group: 'storage', claim: 'every CSI driver with DRBD volumes is listed' },
    isInUse: () => false,
    findings: ({ count }) => unlistedDrivers(Object.values(count?.problems ?? {})).map(({ reason, next }) => warn(reason, next)),
  },
  {
    id: 'RoomNotSurvivable',
    summary: 'must not be lost now',
    check: { group: 'rooms', claim: 'each room may be lost now' },
    alert: 'RoomfenceRoomNotSurvivable',
    findings: (known) => roomFindings(roomLosses(known)),
  },
]

// Conditions of single VMs. Pure.

const NEXT_STEPS: Partial<Record<VmReason['code'], string>> = {
  AwaitingProof: 'roomfence explain says what it waits for',
  Blocked: 'docs/runbook.md, "A workload is blocked"',
  Unschedulable: 'if it or a volume is tied to the lost room, bring that back or change the rule; otherwise free capacity',
  NoVirtualMachine: 'it has no VirtualMachine, so create it again; or: kubectl delete vmi NAME',
  IOError: 'repair its storage; then virtctl unpause vm NAME',
}

export function nextStep({ namespace, name, reason }: VmOutcome): string {
  const step =
    (reason && NEXT_STEPS[reason.code]) ?? 'remove the cause that kubectl describe vm NAME shows; or stop the VM if it is not needed'
  return step.replace('NAME', `-n ${namespace} ${name}`)
}

/** One finding for each kind of cause, so that their number stays small. */
function downFindings({ vms, counts }: Losses): Findings {
  const down = vms.filter(({ state }) => state === 'down')
  const groups = [...Map.groupBy(down, ({ reason }) => reason?.code).values()]
  return groups.flatMap((group, index) => {
    const [first] = group
    if (!first) return []
    const unlisted = index === groups.length - 1 && counts.down > down.length ? `; ${counts.down} VMs are down in all` : ''
    const names = `${firstNames(group.map(fullName))} ${group.length === 1 ? 'is' : 'are'} down since ${first.fence}`
    return { ...fail(`${names}: ${first.reason?.message ?? ''}${unlisted}`, nextStep(first)), subject: [fullName(first)] }
  })
}

function whyVmsAreUnchecked(known: AgentFacts): string | false {
  if (known.state.brakes.isDryRun) return 'roomfence status forecasts it for the armed site'
  const rooms = vmProtection(known)?.rooms ?? []
  if (rooms.some(({ counts }) => counts.unknown + counts.unprotected > 0))
    return 'roomfence status names the VMs whose restart is uncertain'
  return rooms.every(({ counts }) => counts.protected === 0) && 'no VM that should restart was found'
}

export const vmConditions: readonly ConditionType[] = [
  {
    id: 'VmDown',
    summary: 'ran before a fence and does not run now',
    check: { group: 'rooms', claim: 'every VM that a fence stopped runs again, or is off on purpose' },
    isInUse: ({ losses }) => losses !== undefined && losses.fences.length > 0,
    alert: 'RoomfenceVmDown',
    isUrgent: true,
    findings: ({ losses }) => losses && downFindings(losses),
  },
  {
    id: 'VmUnprotected',
    summary: 'has VMs that would stay down if it were lost',
    check: { group: 'rooms', claim: 'every VM would restart if its room were lost' },
    // Without a count, RoomNotSurvivable warns.
    isInUse: ({ count }) => count?.protection !== undefined,
    whyNotChecked: whyVmsAreUnchecked,
    alert: 'RoomfenceVmUnprotected',
    findings: (known) =>
      (protectionIn(known.count?.protection, asRehearsed(roomLosses(known)))?.rooms ?? []).flatMap(({ room, counts: { unprotected } }) => {
        const reason = `${plural(unprotected, 'VM', 'VMs')} would stay down if ${room} were lost`
        // A silent room may be lost already, and its incident says what happens to its VMs.
        if (unprotected === 0 || siteOf(known).rooms.some((one) => one.room === room && one.state === 'silent')) return []
        return [{ ...warn(reason, `roomfence drill ${room} names them and the reasons`), subject: [room] }]
      }),
  },
]
