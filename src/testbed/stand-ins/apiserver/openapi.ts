/** OpenAPI as far as `kubectl apply` and `create` read it: this server checks the fields by itself, so they need not. */
import type { Resource } from './resources.ts'
import type { Store } from './store.ts'

const ROOT = '/openapi/v3'

const pathOf = ({ group, version }: Resource): string => (group === '' ? `api/${version}` : `apis/${group}/${version}`)

/** @returns undefined where there is no such document */
export function describeFields(store: Store, path: string): object | undefined {
  if (path !== ROOT && !path.startsWith(`${ROOT}/`)) return undefined
  const asked = path.slice(ROOT.length + 1)
  const resources = store.resources()
  if (asked === '')
    return { paths: Object.fromEntries(resources.map((one) => [pathOf(one), { serverRelativeURL: `${ROOT}/${pathOf(one)}` }])) }
  const found = resources.filter((one) => pathOf(one) === asked)
  if (found.length === 0) return undefined
  const patch = ({ group, version, kind }: Resource): object => ({
    parameters: [{ name: 'fieldValidation', in: 'query', schema: { type: 'string' } }],
    responses: {},
    'x-kubernetes-group-version-kind': { group, version, kind },
  })
  return {
    openapi: '3.0.0',
    info: { title: 'Kubernetes' },
    paths: Object.fromEntries(found.map((one) => [`/${asked}/${one.plural}/{name}`, { patch: patch(one) }])),
  }
}
