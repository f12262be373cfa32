/** Chooses the API servers that an agent uses when each room has its own. Pure. */
import type { Configuration } from '../config/schema.ts'
import type { Membership } from '../protocol/membership.ts'

export interface AgentPlace {
  /** Undefined until it is known, like the membership. */
  readonly room: string | undefined
  readonly membership: Membership | undefined
}

interface ApiConfiguration {
  readonly cluster: Pick<Configuration['cluster'], 'apiServers'>
  readonly datastore: Configuration['datastore']
}

/** Prefers this room's server. A server in a fenced room, or beside a fenced datastore instance, may serve old data and is a last resort. */
export function apiServersFor({ cluster, datastore }: ApiConfiguration, { room, membership }: AgentPlace): readonly string[] {
  const hasInstance = (node: string): boolean => datastore.kind !== 'none' && Object.hasOwn(datastore.instances, node)
  const isFenced = (name: string): boolean => {
    const members = membership?.members.filter((member) => member.room === name) ?? []
    const withInstance = members.filter(({ node }) => hasInstance(node))
    return members.length > 0 && (withInstance.length > 0 ? withInstance : members).every(({ standing }) => standing === 'fenced')
  }
  const all = Object.entries(cluster.apiServers).toSorted(([a], [b]) => Number(b === room) - Number(a === room))
  const left = all.filter(([name]) => !isFenced(name))
  return (left.length > 0 ? left : all).map(([, server]) => server)
}
