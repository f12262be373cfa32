/** Applies a schedule's faults, and the adversary's strikes at critical moments of the protocol. */
import { askRelease } from '../node/datastore.ts'
import { migrate } from '../node/migration.ts'
import { startTwin } from '../node/twin.ts'
import type { Fault, Moment, Strike } from '../schedule/schedule.ts'
import { removePod } from '../world/api.ts'
import type { SimNode, World } from '../world/world.ts'
import { changeHost } from './hosts.ts'
import { changeLinks } from './links.ts'
import { changeNode, slowSaves } from './nodes.ts'
import { actAsOperator } from './operators.ts'
import { repair } from './repair.ts'
import { apiFault, witnessFault } from './services.ts'
import { changeStorage, rebuildReplicas } from './storage.ts'
import { targetNodes } from './targets.ts'

export function strikeAt(world: World, moment: Moment, nth: number, at: SimNode): void {
  for (const strike of world.schedule.strikes)
    if (strike.moment === moment && countFor(world, strike, nth) === strike.nth) {
      world.note(`strike at ${moment} ${nth} on ${at.name}`)
      world.count('strikes')
      applyFault(world, strike.fault, at)
    }
}

function countFor(world: World, strike: Strike, nth: number): number {
  if (strike.fromMs === undefined) return nth
  const count = (world.strikeCounts.get(strike) ?? 0) + (world.timeline.nowMs >= strike.fromMs ? 1 : 0)
  world.strikeCounts.set(strike, count)
  return world.timeline.nowMs >= strike.fromMs ? count : -1
}

export function applyFault(world: World, fault: Fault, at: SimNode | undefined): void {
  if (world.isRepaired && fault.kind !== 'repair') return
  if (world.log && !(fault.kind === 'unfence' && world.timeline.nowMs > world.schedule.untilMs))
    world.note(`fault ${JSON.stringify(fault)}`)
  world.count(`fault ${fault.kind}`)
  switch (fault.kind) {
    case 'cut':
    case 'degrade':
    case 'filter':
    case 'flap':
    case 'heal':
      return changeLinks(world, fault, at)
    case 'power-off':
    case 'power-on':
    case 'crash':
    case 'leave':
    case 'install':
    case 'renumber':
    case 'move':
    case 'shutdown':
    case 'stop':
    case 'stall':
    case 'brink':
    case 'clock':
    case 'disk':
    case 'stuck':
    case 'overrun':
    case 'inert':
      for (const node of targetNodes(world, fault.target, at)) changeNode(world, node, fault)
      return
    case 'copy': {
      const [host] = targetNodes(world, fault.at, at)
      for (const node of targetNodes(world, fault.target, at)) if (host) startTwin(world, node, host, fault.forMs)
      return
    }
    case 'host':
      for (const node of targetNodes(world, fault.target, at)) changeHost(world, node, fault)
      return
    case 'storage':
      for (const node of targetNodes(world, fault.target, at)) changeStorage(world, node, fault)
      return
    case 'datastore':
      for (const instance of world.datastore?.instances ?? [])
        if (targetNodes(world, fault.target, at).some(({ index }) => index === instance.node)) {
          instance.downUntilMs = world.timeline.nowMs + fault.forMs
          instance.waiting.clear()
        }
      return
    case 'release-datastore':
      return askRelease(world, targetNodes(world, fault.target, at), fault.forMs)
    case 'slow-saves':
      return slowSaves(world, fault, at)
    case 'witness':
      return witnessFault(world, fault.how)
    case 'api':
      return apiFault(world, fault.how)
    case 'refuse-deletes':
      world.api.refusesDeletesUntilMs = world.timeline.nowMs + fault.forMs
      return
    case 'hang-watches':
      world.api.watchesHangUntilMs = world.timeline.nowMs + fault.forMs
      return
    case 'force-delete':
      return removePod(world, fault.vm)
    case 'unfence':
    case 'suspension':
    case 'raise-format':
    case 'maintenance':
    case 'confirm-dead':
    case 'type-confirm-dead':
      return actAsOperator(world, fault, at)
    case 'migrate':
      return migrate(world, fault.vm, fault.to === undefined ? undefined : targetNodes(world, fault.to, at)[0], fault.forMs)
    case 'rebuild':
      for (const node of targetNodes(world, fault.target, at)) rebuildReplicas(world, node, fault)
      return
    case 'repair':
      return repair(world)
  }
}
