/** The admission policies of deploy/, in the embedded API server: stored, so that agents find them, and not enforced. */
import { readFileSync } from 'node:fs'
import { parseAllDocuments } from 'yaml'
import type { KubeObject, Store } from '../../src/testbed/stand-ins/apiserver/store.ts'

export function storePolicies(store: Pick<Store, 'create'>): void {
  const text = readFileSync(new URL('../../deploy/15-admission.yaml', import.meta.url), 'utf8')
  for (const document of parseAllDocuments(text)) {
    const one = document.toJS() as KubeObject & { readonly kind: string }
    store.create(one.kind === 'ValidatingAdmissionPolicy' ? 'validatingadmissionpolicies' : 'validatingadmissionpolicybindings', one)
  }
}
