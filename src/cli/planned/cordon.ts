/** Cordons and uncordons nodes. An annotation records which ones `evacuate` cordoned. */
import { isKubeError } from '../../kubernetes/errors.ts'
import { paths } from '../../kubernetes/resources.ts'
import { CORDONED_ANNOTATION, hostOf } from '../../migration/cluster.ts'
import { JSON_NULL } from '../../protocol/json.ts'
import type { MigrationRun } from './migrate.ts'

const MOST_CONFLICTS = 5

/** Leaves a cordon of somebody else alone. The write is conditional, because that cordon could come between the read and the write. */
export async function setCordon(run: MigrationRun, node: string, isOn: boolean, conflicts = 0): Promise<void> {
  const { client, roomLabel, print } = run
  const { cordon, resourceVersion } = hostOf(await client.get(paths.node(node)), roomLabel)
  if (cordon !== (isOn ? 'none' : 'evacuate')) return
  const metadata = { resourceVersion, annotations: { [CORDONED_ANNOTATION]: isOn ? 'evacuate' : JSON_NULL } }
  try {
    await client.patchMerge(paths.node(node), { metadata, spec: { unschedulable: isOn ? true : JSON_NULL } })
    print(`node ${node} ${isOn ? 'cordoned' : 'uncordoned'}`)
  } catch (error) {
    if (!isKubeError(error, 'conflict') || conflicts >= MOST_CONFLICTS) throw error
    await setCordon(run, node, isOn, conflicts + 1)
  }
}
