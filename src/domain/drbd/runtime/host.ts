/** What the DRBD runtime needs from its host besides drbdsetup: the firewall, the module's version, and the network namespaces. Adapter shell. */
import { readFile } from 'node:fs/promises'
import { fencedNodes } from '../../../consensus/protocol/membership.ts'
import { isReliable } from '../../../consensus/protocol/running.ts'
import type { KnownDrbd } from '../drbdsetup.ts'
import { createFirewall } from '../firewall.ts'
import { optionsOf } from '../freeze-mode.ts'
import { type Connection, named, type Resource } from '../model.ts'
import { createNamespaces, hasAddress } from '../namespaces.ts'
import { blockedConnections } from '../replicas/next-step.ts'
import type { PlanFacts } from '../replicas/views.ts'
import type { Path } from '../show.ts'

export interface HostOptions {
  readonly drbd: { readonly procDrbd: string; readonly hostProc: string; readonly nft: string }
  readonly stateDirectory: string
  readonly isDryRun: boolean
  readonly nowMs: () => number
}

export interface DrbdHostFacts {
  /** Of the kernel module. */
  readonly version?: string | undefined
  /** The namespace of DRBD's connections. `unreachable`: the agent cannot find it, and so cannot disconnect a fenced peer. */
  readonly network?: 'host' | 'pod' | 'unreachable'
  /** Why the traffic of fenced peers cannot be blocked. */
  readonly firewallProblem?: string | undefined
}

export interface DrbdHost {
  readonly review: (snapshot: KnownDrbd, facts: PlanFacts) => void
  readonly facts: () => DrbdHostFacts
}

const INSPECT_EVERY_MS = 60_000

/** A peer on a loopback address is not another machine. */
const isRemote = ({ remote: { address } }: Path): boolean => !address.startsWith('127.') && address !== '::1'

const pathsOf = ({ resources, shown }: KnownDrbd, connectionsOf: (resource: Resource) => readonly Connection[]): readonly Path[] =>
  resources
    .flatMap((resource) => connectionsOf(resource).flatMap((connection) => optionsOf(named(shown, resource.name), connection)?.paths ?? []))
    .filter(isRemote)

const keyOf = ({ local, remote }: Path): string => `${local.address} ${local.port} ${remote.address} ${remote.port}`

function without(paths: readonly Path[], others: readonly Path[]): readonly Path[] {
  const keys = new Set(others.map(keyOf))
  return paths.filter((path) => !keys.has(keyOf(path)))
}

export function createHost({ drbd: { procDrbd, hostProc, nft }, stateDirectory, isDryRun, nowMs }: HostOptions): DrbdHost {
  const firewall = nft === 'off' ? undefined : createFirewall(nft, isDryRun ? undefined : `${stateDirectory}/drbd-blocked.json`, nowMs)
  const namespaces = createNamespaces(hostProc, nowMs)
  let notUp = firewall?.restored ?? []
  let found: DrbdHostFacts = {}
  let hasRdma = false
  let inspected = { addresses: '', atMs: -Infinity }
  const inspect = async (addresses: readonly string[]): Promise<void> => {
    const version = /^version: (\S+)/.exec(await readFile(procDrbd, 'utf8').catch(() => ''))?.[1]
    let network: DrbdHostFacts['network'] = 'host'
    for (const address of addresses)
      if (network !== 'unreachable' && !(await hasAddress('/proc/self', address)))
        network = (await namespaces.withAddress(address)).length > 0 ? 'pod' : 'unreachable'
    found = { version, network }
  }
  return {
    review: (snapshot, facts) => {
      const paths = snapshot.shown.flatMap(({ connections }) => connections.flatMap((one) => one.paths ?? [])).filter(isRemote)
      hasRdma = snapshot.shown.some(({ connections }) => connections.some(({ isRdma }) => isRdma))
      const addresses = [...new Set(paths.map(({ local }) => local.address))]
      if (inspected.addresses !== addresses.join() || nowMs() - inspected.atMs >= INSPECT_EVERY_MS) {
        inspected = { addresses: addresses.join(), atMs: nowMs() }
        void inspect(addresses)
      }
      const { membership } = facts.state.durable
      // While paths or fences are unknown, the rules stay as they are.
      if (paths.length === 0 || !membership || !isReliable(facts.state)) return
      const blocked = pathsOf(snapshot, (resource) => blockedConnections(facts, membership, resource))
      // After a boot, resources come up one by one. Their restored rules stay until the status shows their connections.
      const { process, timings } = facts.state
      const isAwaited = fencedNodes(membership).length > 0 && facts.nowMs - process.bootedAtMs < timings.bootGraceMs
      if (notUp.length > 0)
        notUp = isAwaited
          ? without(
              notUp,
              pathsOf(snapshot, ({ connections }) => connections),
            )
          : []
      firewall?.block(isDryRun ? [] : [...blocked, ...notUp])
    },
    facts: () => ({
      ...found,
      firewallProblem: hasRdma ? 'DRBD uses RDMA, which nftables cannot block' : firewall ? firewall.problem() : 'drbd.nft is off',
    }),
  }
}
