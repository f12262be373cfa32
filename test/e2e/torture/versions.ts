/** The rounds of `--upgrade-from`: DRBD leaves writes off the replicas on b1, and the agents change their version before the repair. */
import { realpathSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { stretched, until } from '../../support/timing.ts'
import { Faults } from './faults.ts'
import type { NodeName } from './layout.ts'
import { doubtedVolumes } from './operator.ts'
import type { FaultKind } from './schedule.ts'
import { agentOf, installAgent, type Site } from './site.ts'

type Version = 'previous' | 'present'

interface VersionRound {
  /** Of the other nodes. */
  readonly atFault: Version
  readonly atReturn: Version
  /** Of b1, when it returns. */
  readonly stale: Version
  /** Of all nodes, once an agent doubts a replica. */
  readonly atRepair?: Version
}

export const VERSION_ROUNDS: readonly VersionRound[] = [
  { atFault: 'previous', atReturn: 'present', stale: 'present' },
  { atFault: 'present', atReturn: 'present', stale: 'previous' },
  { atFault: 'present', atReturn: 'present', stale: 'present', atRepair: 'previous' },
]

const SURVIVORS = ['a1', 'a2', 'b2'] as const
/** Until a new agent is ready. */
const ROLLOUT_STEP_MS = 6_000
/** The fence of one node, the thaw, and some writes. */
const WRITTEN_AFTER_MS = 35_000

export async function changeVersions(
  site: Site,
  round: number,
  bundles: Readonly<Record<Version, string>>,
  print: (line: string) => void,
): Promise<readonly FaultKind[]> {
  const { atFault, atReturn, stale, atRepair } = VERSION_ROUNDS[round - 1] as VersionRound
  const faults = new Faults(site)
  const wait = async (ms: number) => sleep(stretched(ms), undefined, { signal: site.signal })
  const rollOut = async (version: Version, nodes: readonly NodeName[]): Promise<void> => {
    for (const node of nodes.filter((one) => realpathSync(agentOf(site.directory, one)) !== bundles[version])) {
      print(`  ${node} gets the ${version} version`)
      installAgent(site.directory, node, bundles[version])
      if (await faults.cause({ kind: 'agent-restart', node, forMs: 500 })) await wait(ROLLOUT_STEP_MS)
    }
  }
  await rollOut(atFault, SURVIVORS)
  print('  b1 loses power, and the writers on a2 lose and regain their other replica')
  const isBack = faults.cause({ kind: 'node-power', nodes: ['b1'], forMs: WRITTEN_AFTER_MS + 5 * ROLLOUT_STEP_MS })
  await faults.cause({ kind: 'short-cut', link: { from: 'a2', to: ['a1'], isStorage: true }, outages: [{ afterMs: 2_000, forMs: 3_000 }] })
  await wait(WRITTEN_AFTER_MS)
  await rollOut(stale, ['b1'])
  await rollOut(atReturn, SURVIVORS)
  await isBack
  print('  b1 is back')
  const isDoubted = async (): Promise<boolean> =>
    [...(await doubtedVolumes(site)).values()].some((suspects) => stale === 'previous' || suspects.includes('b1'))
  await until('an agent doubts a replica on b1', 60_000, isDoubted, 500)
  print(`  the agents have noticed it for: ${[...(await doubtedVolumes(site)).keys()].join(' ')}`)
  if (atRepair !== undefined) await rollOut(atRepair, ['b1', ...SURVIVORS])
  return ['node-power', 'short-cut']
}
