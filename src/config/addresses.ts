/** Checks the addresses that a node advertises to its peers. Pure. */
import type { Problem } from './errors.ts'
import { isHost } from './fields.ts'
import type { ConfigurationFile } from './schema.ts'

function adviceFor(host: string): string | undefined {
  if (host.includes('$')) return 'a variable that is set in the environment, written as ${NAME} or $(NAME)'
  if (/\/\d+$/.test(host)) return 'an address without a prefix length: remove the slash and the number after it'
  if (/^(?:[^:]+|\[.*\]):\d+$/.test(host)) return 'an address without a port: set the port in advertisePort'
  return isHost(host.replace(/\.$/, '')) ? undefined : 'an IP address or a host name'
}

/**
 * Released versions accepted any text here. A node that peers can still reach, on another path or through `peerAddresses`, must keep running after an
 * upgrade, so it only gets a warning.
 */
export function addressProblems({ paths, peerAddresses }: Pick<ConfigurationFile, 'paths' | 'peerAddresses'>) {
  const problems = paths.flatMap(({ advertiseHost }, index): readonly Problem[] => {
    const allowed = advertiseHost === undefined ? undefined : adviceFor(advertiseHost)
    return allowed === undefined ? [] : [{ path: `paths[${index}].advertiseHost`, seen: JSON.stringify(advertiseHost), allowed }]
  })
  const isReachable = problems.length < paths.length || Object.keys(peerAddresses).length > 0
  return { errors: isReachable ? [] : problems, warnings: isReachable ? problems : [] }
}
