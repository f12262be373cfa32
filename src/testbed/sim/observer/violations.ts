/** Records property violations. */
import type { Property } from '../world/observations.ts'
import type { World } from '../world/world.ts'

/** What a false confirmation may cause (docs/limits.md): VMs run on both sides, and one side's writes are lost. */
const HARM_OF_A_MISTAKE: ReadonlySet<Property> = new Set<Property>(['P1 single writer', 'P4 no stale start', 'lost-write'])

export function violate(world: World, property: Property, text: string): void {
  const { violations } = world.observer
  if (world.observer.isOperatorMistaken && HARM_OF_A_MISTAKE.has(property)) return world.count(`after a false confirmation: ${property}`)
  if (violations.length > 20) return
  violations.push({ property, text, atMs: world.timeline.nowMs })
  world.note(`VIOLATION ${property}: ${text}`)
}
