/** Upgrades from the previous release with the commands of docs/upgrade.md, rolls back, and upgrades again. */
import assert from 'node:assert/strict'
import { version } from '../../../../src/domain/config/version.ts'
import { previousVersion } from '../build/previous-release.ts'
import { blockWith, CONTROL_PLANE } from '../lab/install.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { agentPage, holdsForAll, mayRun, type NodeScenario } from './state.ts'
import { prepareOn, undisturbed } from './steps.ts'

async function rollOut(lab: Lab, command: string, wanted: string): Promise<void> {
  await lab.workstation.type(`${command}; kubectl -n roomfence rollout status daemonset roomfence --timeout=5m`)
  await lab.until(`every agent runs ${wanted} and has a permit`, () =>
    holdsForAll(lab.machines, async (one) => (await agentPage(one, 'metrics')).includes(`build_info{version="${wanted}"`) && mayRun(one)),
  )
}

export const upgrade: NodeScenario = {
  name: 'upgrade',
  run: async (lab) => {
    await prepareOn(lab, 'a1')
    const helmUpgrade = `${blockWith('helm upgrade', 'docs/upgrade.md').trim()} ${CONTROL_PLANE}`
    return undisturbed(lab, async () => {
      await rollOut(lab, helmUpgrade, version())
      const status = await lab.workstation.type('kubectl roomfence status')
      lab.print(status)
      assert.match(status, /rollback .* is possible/)
      for (const { name } of lab.machines) assert.match(status, new RegExp(`^${name} .* ${version()}`, 'm'))
      await rollOut(lab, 'helm rollback roomfence -n roomfence', previousVersion())
      await rollOut(lab, helmUpgrade, version())
      await lab.workstation.type('kubectl roomfence raise-format --by test-admin')
    })
  },
}
