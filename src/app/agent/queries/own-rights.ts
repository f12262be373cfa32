/** Asks the API server which permissions the agents lack. */
import { type RbacRule, rbacRules, volumeReleaseRule } from '../../../domain/failover/executor/rbac.ts'
import { isAllowed, type KubeClient } from '../../../lib/kubernetes/client.ts'

/** Undefined if no API server answers. */
export async function lackingRights(
  client: KubeClient,
  signal: AbortSignal,
  more: readonly RbacRule[] = [],
): Promise<readonly string[] | undefined> {
  // Only some installations need the rules for named objects, and those report a refusal where it happens.
  const required = [...rbacRules, ...more].filter(({ resourceNames }) => resourceNames === undefined)
  return deniedOf(client, signal, required)
}

/** Whether a failover can release one volume from a node that stays in service. Undefined if no API server answers. */
export async function mayReleaseVolumes(client: KubeClient, signal: AbortSignal): Promise<boolean | undefined> {
  const denied = await deniedOf(client, signal, [volumeReleaseRule])
  return denied && denied.length === 0
}

async function deniedOf(client: KubeClient, signal: AbortSignal, rules: readonly RbacRule[]): Promise<readonly string[] | undefined> {
  const asked = rules.flatMap(({ apiGroups, resources, verbs }) =>
    apiGroups.flatMap((group) => resources.flatMap((resource) => verbs.map((verb) => ({ group, resource, verb })))),
  )
  const ask = async ({ group, resource: path, verb }: (typeof asked)[number]): Promise<boolean> => {
    const [resource, subresource] = path.split('/')
    return isAllowed(client, { group, resource, verb, ...(subresource !== undefined && { subresource }) }, { signal })
  }
  try {
    const answers = await Promise.all(asked.map(ask))
    return asked.filter((_, index) => answers[index] !== true).map(({ verb, resource }) => `${verb} ${resource}`)
  } catch {
    return undefined
  }
}
