/** Checks the operator's rights before `evacuate` or `rebalance` changes anything. */
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import { at } from '../../../lib/kubernetes/reading.ts'
import { type MigrationRun, retry } from './retry.ts'

const REVIEWS = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews'
const MIGRATIONS = { group: 'kubevirt.io', resource: 'virtualmachineinstancemigrations' }

interface Needs {
  readonly nodes: readonly string[]
  /** Of the VMs that will migrate. */
  readonly namespaces: readonly string[]
}

/** @throws if a right is missing */
export async function requireRights(run: MigrationRun, { nodes, namespaces }: Needs): Promise<void> {
  const rights = [
    ...nodes.map((name) => ({ text: `patch node ${name}`, attributes: { verb: 'patch', resource: 'nodes', name } })),
    ...(namespaces.length === 0 ? [] : [{ text: 'list migrations', attributes: { verb: 'list', ...MIGRATIONS } }]),
    ...[...new Set(namespaces)].map((namespace) => ({
      text: `create migrations in ${namespace}`,
      attributes: { verb: 'create', ...MIGRATIONS, namespace },
    })),
  ]
  const denied = await Promise.all(
    rights.map(async ({ text, attributes: resourceAttributes }) => {
      const review = { apiVersion: 'authorization.k8s.io/v1', kind: 'SelfSubjectAccessReview', spec: { resourceAttributes } }
      return at(await retry(run, async () => run.client.create(REVIEWS, review)), 'status', 'allowed') === true ? [] : [text]
    }),
  )
  if (denied.flat().length > 0)
    throw new Error(
      `nothing was changed, because you may not ${firstNames(denied.flat())}. ` +
        'The ClusterRoles roomfence-operator and kubevirt.io:migrate allow that (docs/access.md).',
    )
}
