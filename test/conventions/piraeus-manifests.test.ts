/** `kubectl apply` deletes the fields that a manifest omits, so no page may offer an object that a site already owns. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseAllDocuments } from 'yaml'

const page = ['install', 'integrations/linstor']
  .map((name) => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), 'utf8'))
  .join('\n')
const documents = [...page.matchAll(/^```yaml\n(.*?)^```/gms)]
  .flatMap(([, text = '']) => parseAllDocuments(text))
  .map((document) => document.toJS() as { readonly kind?: string; readonly spec?: object })

test('the setup page offers only new objects, and shows the fields of a LinstorCluster in a form that kubectl refuses', () => {
  expect(documents.flatMap(({ kind }) => kind ?? [])).toEqual(['LinstorSatelliteConfiguration', 'StorageClass'])
})

test('it never gives tolerations to the whole LinstorCluster', () => {
  expect(documents.filter(({ spec = {} }) => 'tolerations' in spec)).toEqual([])
})
