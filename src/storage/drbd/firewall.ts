/**
 * Blocks new DRBD connections to fenced peers with nftables. `disconnect` alone does not last, because LINSTOR runs `drbdadm adjust` at every attach, migration
 * and restart. The rules outlive the agent on purpose. Adapter.
 */
import { isIPv6 } from 'node:net'
import { type ProgramLimits, runProgram } from '../../exec/program.ts'
import type { Endpoint, Path } from './show.ts'

const TABLE = 'inet roomfence_drbd'
const LIMITS: ProgramLimits = { timeoutMs: 5_000, outputLimitBytes: 4 * 1024 * 1024 }
/** Another program may flush the ruleset, and a failure may be temporary. */
const APPLY_AGAIN_MS = 10_000

export interface Firewall {
  /** Makes these the only blocked paths. Returns at once: a failure must not delay a failover. */
  readonly block: (paths: readonly Path[]) => void
  /** Why the last attempt failed. */
  readonly problem: () => string | undefined
}

/** One atomic transaction. An empty list still creates the rules before it deletes them, which tests that the kernel supports them. */
function transaction(paths: readonly Path[]): readonly string[] {
  const element = (from: Endpoint, to: Endpoint): string =>
    `add element ${TABLE} fenced_${isIPv6(to.address) ? 'ip6' : 'ip'} { ${from.address} . ${to.address} . ${to.port} }`
  const families = Object.entries({ ip: 'ipv4_addr', ip6: 'ipv6_addr' })
  return [
    `add table ${TABLE}`,
    `delete table ${TABLE}`,
    `add table ${TABLE}`,
    ...families.map(([family, type]) => `add set ${TABLE} fenced_${family} { type ${type} . ${type} . inet_service; }`),
    ...['prerouting', 'output'].flatMap((hook) => [
      `add chain ${TABLE} ${hook} { type filter hook ${hook} priority raw; }`,
      ...families.map(
        ([family]) =>
          `add rule ${TABLE} ${hook} tcp flags & syn == syn ${family} saddr . ${family} daddr . tcp dport @fenced_${family} drop`,
      ),
    ]),
    ...paths.flatMap(({ local, remote }) => [element(local, remote), element(remote, local)]),
    ...(paths.length === 0 ? [`delete table ${TABLE}`] : []),
  ].map((command) => `${command};`)
}

export function createFirewall(program: string, nowMs: () => number): Firewall {
  let applied: { readonly key: string; readonly atMs: number } | undefined
  let problem: string | undefined
  let isRunning = false
  const apply = async (paths: readonly Path[]): Promise<void> => {
    isRunning = true
    try {
      const { exitCode, stderr } = await runProgram(program, transaction(paths), LIMITS)
      problem = exitCode === 0 ? undefined : `${program} exited with ${exitCode}: ${stderr.split('\n')[0]}`
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      problem =
        code === 'killed' ? `${program} crashed, as it does beside rules that a newer nft wrote` : `${program} did not run (${code})`
    }
    isRunning = false
  }
  return {
    block: (paths) => {
      const key = JSON.stringify(paths)
      const isIdle = paths.length === 0 && problem === undefined
      if (isRunning || (applied?.key === key && (isIdle || nowMs() - applied.atMs < APPLY_AGAIN_MS))) return
      applied = { key, atMs: nowMs() }
      void apply(paths)
    },
    problem: () => problem,
  }
}
