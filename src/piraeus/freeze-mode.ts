/** Freeze mode in the LinstorCluster (docs/install.md, "Turn on freeze mode"). Nothing here turns it off. Pure. */
import { at, listAt, textAt } from '../lib/kubernetes/reading.ts'
import { type ApiObject, type Piraeus, usesHostNetwork, withField, workloadsOf } from './objects.ts'

const FENCING = { name: 'DrbdOptions/Net/fencing', value: 'resource-and-stonith' }
const PROPERTIES = [FENCING, { name: 'DrbdOptions/Net/ping-int', value: '1' }, { name: 'DrbdOptions/Resource/quorum', value: 'off' }]
const HA_CONTROLLER = ['spec', 'highAvailabilityController', 'enabled']

const propertiesOf = (cluster: ApiObject): readonly unknown[] => listAt(cluster, 'spec', 'properties')

const hasProperty = (cluster: ApiObject, { name, value }: typeof FENCING): boolean =>
  textAt(
    propertiesOf(cluster).findLast((property) => textAt(property, 'name') === name),
    'value',
  ) === value

/** Whether DRBD freezes a writer that loses its peer. */
export const freezesWriters = (cluster: ApiObject): boolean => hasProperty(cluster, FENCING)

export const hasFreezeMode = (cluster: ApiObject): boolean =>
  PROPERTIES.every((property) => hasProperty(cluster, property)) && at(cluster, ...HA_CONTROLLER) === false

export function withFreezeMode(cluster: ApiObject): ApiObject {
  const own = propertiesOf(cluster)
  const properties = [
    ...own.map((property) => PROPERTIES.find(({ name }) => name === textAt(property, 'name')) ?? property),
    ...PROPERTIES.filter(({ name }) => !own.some((property) => textAt(property, 'name') === name)),
  ]
  return withField(withField(cluster, ['spec', 'properties'], properties), HA_CONTROLLER, false)
}

/** Undefined if every satellite uses the host network. Otherwise each restart of a satellite would freeze the writers. */
export function networkObstacle(piraeus: Piraeus): string | undefined {
  const daemonSets = workloadsOf(piraeus, 'linstor-satellite')
  if (daemonSets.length === 0 || daemonSets.length < piraeus.satellites.length) return 'not every satellite has been created yet'
  const isDone = daemonSets.every(usesHostNetwork) && piraeus.satellitePods.every(({ isInHostNetwork }) => isInHostNetwork)
  return isDone ? undefined : 'not every satellite uses the host network yet'
}
