/** Injected into the bundles: the parts of ES2024 that the sources use and Node 20 lacks. */
function groupBy<T, K>(items: Iterable<T>, keyOf: (item: T, index: number) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  let index = 0
  for (const item of items) {
    const key = keyOf(item, index++)
    const group = groups.get(key)
    if (group) group.push(item)
    else groups.set(key, [item])
  }
  return groups
}

if (!Object.hasOwn(Map, 'groupBy')) Map.groupBy = groupBy
Object.groupBy ??= <K extends PropertyKey, T>(items: Iterable<T>, keyOf: (item: T, index: number) => K) =>
  Object.fromEntries(groupBy(items, keyOf)) as Partial<Record<K, T[]>>
if (!Object.hasOwn(Promise, 'withResolvers'))
  Promise.withResolvers = <T>() => {
    const resolvers = {} as PromiseWithResolvers<T>
    resolvers.promise = new Promise<T>((resolve, reject) => void Object.assign(resolvers, { resolve, reject }))
    return resolvers
  }
