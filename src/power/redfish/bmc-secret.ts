/** The mounted BMC credentials. They are read for each request, so changes apply at once. Adapter. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Tls } from '../../http/connections.ts'
import { readSmallFile } from '../../disk/limited-read.ts'

export interface BmcSecret {
  /** Throws if the node has no credentials. */
  readonly credentials: (node: string) => { readonly username: string; readonly password: string }
  readonly tls: () => Tls
}

export function bmcSecret(directory: string, isUnverified: boolean): BmcSecret {
  const read = (name: string): string => readSmallFile(join(directory, name)).toString().trim()
  const own = (node: string, name: string): string =>
    existsSync(join(directory, `${node}.${name}`)) ? read(`${node}.${name}`) : read(name)
  return {
    credentials: (node) => ({ username: own(node, 'username'), password: own(node, 'password') }),
    tls: () => {
      const authority = join(directory, 'ca.crt')
      return { isUnverified, ...(existsSync(authority) && { ca: readSmallFile(authority) }) }
    },
  }
}
