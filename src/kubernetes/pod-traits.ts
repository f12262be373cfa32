/** What ties a pod to its node: the node's devices, or its name. Pure. */
import { at, listAt, textAt } from './reading.ts'

const HOSTNAME = 'kubernetes.io/hostname'

export function hasDevices(object: unknown): boolean {
  const isOfDevices = (path: string): boolean => path === '/' || /^\/dev(?:\/|$)/.test(path)
  const containers = [...listAt(object, 'spec', 'containers'), ...listAt(object, 'spec', 'initContainers')]
  return (
    containers.some((container) => at(container, 'securityContext', 'privileged') === true) &&
    listAt(object, 'spec', 'volumes').some((volume) => isOfDevices(textAt(volume, 'hostPath', 'path')))
  )
}

/** The one node that a term of a node affinity names, if it names one. */
function nodeNamedBy(term: unknown): unknown {
  const rules = [
    ...listAt(term, 'matchExpressions').filter((rule) => textAt(rule, 'key') === HOSTNAME),
    ...listAt(term, 'matchFields').filter((rule) => textAt(rule, 'key') === 'metadata.name'),
  ]
  const rule = rules.find((one) => textAt(one, 'operator') === 'In' && listAt(one, 'values').length === 1)
  return listAt(rule, 'values')[0]
}

/** Whether a pod's selector or affinity admits only one node, by name. `spec.nodeName` shows nothing, because the scheduler sets it too. */
export function isPinnedByName(pod: unknown): boolean {
  if (textAt(pod, 'spec', 'nodeSelector', HOSTNAME) !== '') return true
  const required = at(pod, 'spec', 'affinity', 'nodeAffinity', 'requiredDuringSchedulingIgnoredDuringExecution')
  const named = new Set(listAt(required, 'nodeSelectorTerms').map(nodeNamedBy))
  return named.size === 1 && !named.has(undefined)
}
