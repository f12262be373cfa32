/** Node addresses, and which peers know them. Packets to an old address are lost. */
import { type Address, memberOf } from '../../../consensus/protocol/membership.ts'
import { reachesApi } from './links.ts'
import type { SimNode, World } from './world.ts'

/** Genesis lists no address, which means the first one. */
const hostOf = ({ name, address }: SimNode): string | undefined => (address === 0 ? undefined : `${name}-${address}`)

export function addressesOf(node: SimNode): readonly Address[] {
  const host = hostOf(node)
  return host === undefined ? [] : [{ path: 'node', host, port: 9812 }]
}

/** From the membership, or from the peer's introduction. */
export function knowsAddress({ state, introduced }: SimNode, other: SimNode): boolean {
  if (introduced.get(other.index) === other.address) return true
  const membership = state?.durable.membership
  return (membership && memberOf(membership, other.name)?.addresses[0]?.host) === hostOf(other)
}

/** Each agent publishes its address on its Node, and looks up those of silent peers. */
export function lookUpAddresses(world: World, node: SimNode): void {
  if (!reachesApi(world, node)) return
  node.publishedAddress = node.address
  for (const { index, publishedAddress } of world.nodes)
    if (publishedAddress > (node.introduced.get(index) ?? 0)) node.introduced.set(index, publishedAddress)
}
