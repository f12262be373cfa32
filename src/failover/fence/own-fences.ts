/**
 * Hides the Fence objects of other cluster ids from an agent. They outlive an uninstallation, and the next installation numbers its epochs from 0 again. Where
 * one of them has the name `fence-7`, this cluster's object is called `fence-7-` plus the start of its id. Agents may not delete Fences, so the old one stays.
 */
import type { KubeClient } from '../../kubernetes/client.ts'
import { textAt } from '../../kubernetes/reading.ts'
import { paths } from '../../kubernetes/resources.ts'

const nameOf = (object: unknown): string => textAt(object, 'metadata', 'name')

/** @param clusterId undefined while no membership is known */
export function withOwnFences(client: KubeClient, clusterId: () => string | undefined): KubeClient {
  const taken = new Set<string>()
  const isOwn = (fence: unknown): boolean => {
    if ([undefined, textAt(fence, 'spec', 'clusterId')].includes(clusterId())) return true
    taken.add(nameOf(fence))
    return false
  }
  const ownName = (name: string): string => (taken.has(name) ? `${name}-${clusterId()?.slice(0, 8)}` : name)
  const isFence = (path: string): boolean => path.startsWith(`${paths.fences}/`)
  const ownPath = (path: string): string => (isFence(path) ? path.replace(/fence-[^/]+/, ownName) : path)
  return {
    ...client,
    async get(path, options) {
      const object = await client.get(ownPath(path), options)
      return isFence(path) && !isOwn(object) ? client.get(ownPath(path), options) : object
    },
    list: (path, options) =>
      client.list(
        path,
        path === paths.fences ? { ...options, project: (fence) => (isOwn(fence) ? options.project(fence) : undefined) } : options,
      ),
    create(path, body, options) {
      if (path !== paths.fences) return client.create(path, body, options)
      const fence = body as { readonly metadata: object }
      return client.create(path, { ...fence, metadata: { ...fence.metadata, name: ownName(nameOf(fence)) } }, options)
    },
    patchMerge: (path, body, options) => client.patchMerge(ownPath(path), body, options),
  }
}
