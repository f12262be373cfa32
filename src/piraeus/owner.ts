/** Finds the tool that deploys an object, and that would undo a change made with kubectl. Pure. */
import { listAt, mapAt, textAt } from '../lib/kubernetes/reading.ts'
import type { ApiObject } from './objects.ts'

/** Marks are labels, annotations and field managers. Flux installs charts with Helm, so it comes first. */
const TOOLS: readonly (readonly [tool: string, mark: RegExp])[] = [
  ['Flux', /^(?:kustomize|helm)(?:\.toolkit\.fluxcd\.io\/name|-controller)$/],
  ['Argo CD', /^argocd(?:\.argoproj\.io\/(?:tracking-id|instance)|-controller|-application-controller)$/],
  ['Fleet', /^(?:fleetagent|objectset\.rio\.cattle\.io\/id)$/],
  ['Helm', /^(?:meta\.helm\.sh\/release-name|helm)$/],
]

export function ownerOf({ metadata }: ApiObject): string | undefined {
  const marks = [
    ...Object.keys({ ...mapAt(metadata, 'labels'), ...mapAt(metadata, 'annotations') }),
    ...listAt(metadata, 'managedFields').map((entry) => textAt(entry, 'manager')),
  ]
  const [tool] = TOOLS.find(([, mark]) => marks.some((one) => mark.test(one))) ?? []
  const release = textAt(metadata, 'annotations', 'meta.helm.sh/release-name')
  return tool === undefined || release === '' ? tool : `${tool} (release ${release})`
}
