/**
 * Blocks new DRBD connections to fenced peers with nftables. `disconnect` alone does not last, because LINSTOR runs `drbdadm adjust` at every attach, migration
 * and restart. The rules outlive the agent on purpose. They are also saved, and restored when it starts after a reboot. Adapter.
 */
import { isIP, isIPv6 } from 'node:net'
import { readSmallFile, replaceContent } from '../../../lib/disk/files.ts'
import { Launcher, type LaunchLimits } from '../../../lib/launcher.ts'
import type { Endpoint, Path } from './show.ts'

const TABLE = 'inet roomfence_drbd'
const LIMITS: LaunchLimits = { timeoutMs: 5_000, outputLimitBytes: 4 * 1024 * 1024 }
/** Another program may flush the ruleset, and a failure may be temporary. */
const APPLY_RETRY_MS = 10_000

/** One atomic transaction. An empty list still creates the rules before it deletes them, which tests that the kernel supports them. */
function transaction(paths: readonly Path[], existing: 'replace' | 'keep'): readonly string[] {
  const element = (from: Endpoint, to: Endpoint): string =>
    `add element ${TABLE} fenced_${isIPv6(to.address) ? 'ip6' : 'ip'} { ${from.address} . ${to.address} . ${to.port} }`
  const families = Object.entries({ ip: 'ipv4_addr', ip6: 'ipv6_addr' })
  return [
    ...(existing === 'replace' ? [`add table ${TABLE}`, `delete table ${TABLE}`] : []),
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

const isEndpoint = ({ address, port }: Endpoint): boolean => isIP(address) !== 0 && Number.isInteger(port)

/** An unreadable file counts as empty. */
function readPaths(file: string): readonly Path[] {
  try {
    const paths = JSON.parse(readSmallFile(file).toString()) as readonly Path[]
    return paths.filter(({ local, remote }) => isEndpoint(local) && isEndpoint(remote))
  } catch {
    return []
  }
}

async function runNft(launcher: Launcher, program: string, commands: readonly string[]): Promise<string | undefined> {
  try {
    const { exitCode, stderr } = await launcher.run(program, commands, LIMITS)
    return exitCode === 0 ? undefined : `${program} exited with ${exitCode}: ${stderr.split('\n')[0]}`
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    return code === 'killed' ? `${program} crashed, as it does beside rules that a newer nft wrote` : `${program} did not run (${code})`
  }
}

export class Firewall {
  /** The paths that an earlier process had blocked. */
  readonly restored: readonly Path[]
  /** Why the last attempt failed. */
  problem: string | undefined
  readonly #program: string
  readonly #launcher = new Launcher()
  readonly #file: string | undefined
  #saved: string
  #saving = Promise.resolve()
  #applied: { readonly key: string; readonly atMs: number } | undefined
  #isRunning = false
  /** What was asked for while nft ran. */
  #waiting: (() => void) | undefined

  /** @param file where the blocked paths are saved. Without it, nothing is saved or restored. */
  constructor(program: string, file: string | undefined) {
    this.#program = program
    this.#file = file
    this.restored = file === undefined ? [] : readPaths(file)
    this.#saved = JSON.stringify(this.restored)
    // Without a reboot, the kernel may have rules that are newer than the file.
    if (this.restored.length > 0) void this.#apply(transaction(this.restored, 'keep'))
  }

  /** Makes these the only blocked paths. Returns at once: a failure must not delay a failover. */
  block(paths: readonly Path[], nowMs: number): void {
    const key = JSON.stringify(paths)
    this.#save(key)
    const isIdle = paths.length === 0 && this.problem === undefined
    this.#waiting = this.#isRunning ? () => this.block(paths, nowMs) : undefined
    if (this.#isRunning || (this.#applied?.key === key && (isIdle || nowMs - this.#applied.atMs < APPLY_RETRY_MS))) return
    this.#applied = { key, atMs: nowMs }
    void this.#apply(transaction(paths, 'replace'))
  }

  async #apply(commands: readonly string[]): Promise<void> {
    this.#isRunning = true
    this.problem = await runNft(this.#launcher, this.#program, commands)
    this.#isRunning = false
    this.#waiting?.()
  }

  /** A slow disk must not delay the rules. A failed save is repeated at the next call. */
  #save(key: string): void {
    const file = this.#file
    if (file === undefined || key === this.#saved) return
    this.#saved = key
    this.#saving = this.#saving.then(() => replaceContent(file, key, 0o600)).catch(() => void (this.#saved = ''))
  }
}
