/** Records property violations. */
import type { Property } from '../world/observations.ts'
import { disksOf } from '../world/volumes.ts'
import type { World } from '../world/world.ts'
import { allow } from './exceptions.ts'

/** What a false confirmation may cause (docs/limits.md): VMs run on both sides, and one side's writes are lost. */
const HARM_OF_A_MISTAKE: ReadonlySet<Property> = new Set<Property>(['P1 single writer', 'P4 no stale start', 'lost-write'])

/** A false confirmation excuses nothing unless an agent has acted on it, and nothing once the cluster is whole again. */
function isMistakeInForce({ observer, nodes }: World): boolean {
  const isWrong = (node: string): boolean => observer.wronglyConfirmed.has(node)
  observer.isMistakeInForce ||=
    nodes.some(({ state }) => state?.durable.confirmedDeaths.some(({ node }) => isWrong(node))) ||
    [...observer.chosen.values()].some(({ fenceVotes }) => fenceVotes.some(({ confirmed }) => confirmed?.nodes.some(isWrong)))
  return observer.isMistakeInForce
}

export function violate(world: World, property: Property, text: string): void {
  if (HARM_OF_A_MISTAKE.has(property) && isMistakeInForce(world)) allow(world, 'falseConfirmation')
  else record(world, property, text)
}

function record(world: World, property: Property, text: string): void {
  const { violations } = world.observer
  if (violations.length > 20) return
  violations.push({ property, text, atMs: world.timeline.nowMs })
  world.note(`VIOLATION ${property}: ${text}`)
}

/** Whether a node that was wrongly confirmed dead has a part in one of the VM's volumes, or has run the VM. */
function isExposedToMistake(world: World, vm: number): boolean {
  const isWrong = ({ node }: { readonly node: number }): boolean => world.observer.wronglyConfirmed.has(world.nodes[node]?.name ?? '')
  return disksOf(world, vm).some(({ sides }) => sides.some(isWrong)) || world.copies.some((copy) => copy.vm === vm && isWrong(copy))
}

/** For P1, P4 and lost writes, where they concern one VM. */
export function violateFor(world: World, vm: number, property: Property, text: string): void {
  if (world.observer.thawedUnseen.has(vm)) allow(world, 'snapshotThaw')
  else if (isExposedToMistake(world, vm)) violate(world, property, text)
  else record(world, property, text)
}
