/** Finds the resources whose inputs have changed, so that the results for all others can be reused. */
import type { Resource } from '../model.ts'
import { areIdentical } from './knowledge.ts'

type Inputs = readonly unknown[]

export class ResourceChanges {
  readonly #areSame: (a: Inputs, b: Inputs) => boolean
  readonly #inputs = new Map<string, Inputs>()
  #shared: Inputs = []

  constructor(areSame: (a: Inputs, b: Inputs) => boolean) {
    this.#areSame = areSame
  }

  /** The resources that changed since the last call. @param shared the inputs of all resources, compared by identity */
  take(resources: readonly Resource[], shared: Inputs, inputsOf: (resource: Resource) => Inputs): ReadonlySet<string> {
    if (!areIdentical(shared, this.#shared)) this.#inputs.clear()
    this.#shared = shared
    const changed = new Set<string>()
    for (const resource of resources) {
      const [before, inputs] = [this.#inputs.get(resource.name), inputsOf(resource)]
      if (before && this.#areSame(before, inputs)) continue
      this.#inputs.set(resource.name, inputs)
      changed.add(resource.name)
    }
    return changed
  }

  /** These resources, or all, count as changed at the next call. */
  invalidate(names?: readonly string[]): void {
    if (!names) return this.#inputs.clear()
    for (const name of names) this.#inputs.delete(name)
  }
}
