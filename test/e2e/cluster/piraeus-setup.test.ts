/** The changes that the pages make to a site's LinstorCluster, on a real API server with Piraeus' CRDs and without its operator. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { helm } from '../../../deploy/render.ts'
import { allBlocks } from '../../support/page-blocks.ts'
import { findShared } from '../../support/recordings.ts'
import { controlPlanePrograms, helmProgram } from './build/programs.ts'
import { type ControlPlane, startControlPlane } from './control-plane/start.ts'
import { isClusterSkipped } from './presence.ts'

interface Spec {
  readonly properties?: readonly object[]
  readonly csiController?: object
}

const definitions = isClusterSkipped() ? undefined : findShared('lab/neighbours-crds')

function fieldsIn(page: string): Spec {
  const blocks = allBlocks(page, readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8'))
  return (parse(blocks.find(({ text }) => text.startsWith('spec:'))?.text ?? '') as { readonly spec: Spec }).spec
}

const own = {
  externalController: { url: 'http://linstor.example.com:3370' },
  linstorPassphraseSecret: 'passphrase',
  apiTLS: { clientSecretName: 'client-tls' },
  properties: [{ name: 'DrbdOptions/Net/tls', value: 'yes' }],
}

const manifestOf = (name: string, spec: object): string =>
  JSON.stringify({ apiVersion: 'piraeus.io/v1', kind: 'LinstorCluster', metadata: { name }, spec })

describe.skipIf(definitions === undefined)("a site's LinstorCluster", () => {
  let controlPlane: ControlPlane
  let programs = { kubectl: '', helm: '' }
  /** The site's fields, with those of freeze mode and those for speed. */
  let edited: Spec = {}

  const kubectl = (words: readonly string[], input = '', editor = ''): string =>
    execFileSync(programs.kubectl, ['--kubeconfig', controlPlane.kubeconfigFile, ...words], {
      input,
      encoding: 'utf8',
      env: { PATH: process.env['PATH'], HOME: controlPlane.keeper.directory, KUBE_EDITOR: editor },
    })
  const stored = (name: string): unknown => JSON.parse(kubectl(['get', 'linstorcluster', name, '-o', 'jsonpath={.spec}']))

  beforeAll(async () => {
    controlPlane = await startControlPlane()
    programs = { kubectl: (await controlPlanePrograms(false))('kubectl'), helm: await helmProgram() }
    kubectl(['create', '-f', join(definitions ?? '', 'piraeus.yaml')])
    const definition = 'crd/linstorclusters.piraeus.io'
    kubectl(['wait', '--for=condition=Established', '--timeout=60s', definition])
    const [freezeMode, speed] = [fieldsIn('docs/install.md'), fieldsIn('docs/integrations/linstor.md')]
    // The page says to omit `replicas` for a Piraeus that lacks the field.
    const path = '{.spec.versions[0].schema.openAPIV3Schema.properties.spec.properties.csiController.properties.replicas}'
    const hasReplicas = kubectl(['get', definition, '-o', `jsonpath=${path}`]) !== ''
    const csiController = Object.fromEntries(Object.entries(speed.csiController ?? {}).filter(([key]) => hasReplicas || key !== 'replicas'))
    edited = { ...own, ...freezeMode, ...speed, csiController, properties: [...own.properties, ...(freezeMode.properties ?? [])] }
  })
  afterAll(async () => controlPlane?.stop())

  test.each([
    ['client-side', []],
    ['server-side', ['--server-side']],
  ])('keeps its fields and gets the new ones by a %s apply of its own manifest', (name, options) => {
    for (const spec of [own, edited]) kubectl(['apply', ...options, '-f', '-'], manifestOf(name, spec))
    expect(stored(name)).toMatchObject(edited)
  })

  test('does so by kubectl edit, if it was created without a manifest to keep', () => {
    kubectl(['create', '-f', '-'], manifestOf('created', own))
    const saved = join(controlPlane.keeper.directory, 'edited.json')
    writeFileSync(
      saved,
      JSON.stringify({ ...(JSON.parse(kubectl(['get', 'linstorcluster', 'created', '-o', 'json'])) as object), spec: edited }),
    )
    kubectl(['edit', 'linstorcluster', 'created', '-o', 'json'], '', `cp ${saved}`)
    expect(stored('created')).toMatchObject(edited)
  })

  test('does so by the values of its Helm chart', () => {
    const chart = join(controlPlane.keeper.directory, 'site')
    mkdirSync(join(chart, 'templates'), { recursive: true })
    writeFileSync(join(chart, 'Chart.yaml'), '{ apiVersion: v2, name: site, version: 1.0.0 }')
    writeFileSync(join(chart, 'templates/cluster.yaml'), manifestOf('helm', {}).replace('"spec":{}', '"spec": {{ toJson .Values.spec }} '))
    for (const spec of [own, edited]) {
      writeFileSync(join(chart, 'values.yaml'), JSON.stringify({ spec }))
      helm(programs.helm, ['upgrade', '--install', 'site', chart, '--kubeconfig', controlPlane.kubeconfigFile])
    }
    expect(stored('helm')).toMatchObject(edited)
  })

  test('loses its fields to a partial manifest, as the page warns', () => {
    kubectl(['apply', '-f', '-'], manifestOf('partial', own))
    kubectl(['apply', '--server-side', '-f', '-'], manifestOf('partial', fieldsIn('docs/install.md')))
    expect(stored('partial')).not.toHaveProperty('linstorPassphraseSecret')
  })
})
