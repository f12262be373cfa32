/** Asks the API server which permissions the agents lack. Adapter shell. */
import { type RbacRule, rbacRules } from '../../failover/run/rbac.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { at } from '../../kubernetes/reading.ts'

const REVIEWS = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews'

/** Undefined if no API server answers. */
export async function lackingRights(
  client: KubeClient,
  signal: AbortSignal,
  more: readonly RbacRule[] = [],
): Promise<readonly string[] | undefined> {
  // Only some installations need the rules for named objects, and those report a refusal where it happens.
  const general = [...rbacRules, ...more].filter(({ resourceNames }) => resourceNames === undefined)
  const asked = general.flatMap(({ apiGroups, resources, verbs }) =>
    apiGroups.flatMap((group) => resources.flatMap((resource) => verbs.map((verb) => ({ group, resource, verb })))),
  )
  const isAllowed = async ({ group, resource: path, verb }: (typeof asked)[number]): Promise<boolean> => {
    const [resource, subresource] = path.split('/')
    const resourceAttributes = { group, resource, verb, ...(subresource !== undefined && { subresource }) }
    const review = { apiVersion: 'authorization.k8s.io/v1', kind: 'SelfSubjectAccessReview', spec: { resourceAttributes } }
    return at(await client.create(REVIEWS, review, { signal }), 'status', 'allowed') === true
  }
  try {
    const answers = await Promise.all(asked.map(isAllowed))
    return asked.filter((_, index) => answers[index] !== true).map(({ verb, resource }) => `${verb} ${resource}`)
  } catch {
    return undefined
  }
}
