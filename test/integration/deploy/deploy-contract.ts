/** What every API server, embedded or real, must say of deploy/: all of it is accepted, field by field, and the rights are enough. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { call, type Connection, eventually } from '../../support/api-connection.ts'
import { allManifests, applyManifests, type Applied, exampleManifests, removeManifests } from './manifests.ts'

const nameOf = ({ manifest }: Applied): string => `${manifest.kind} ${manifest.metadata.name}`

export function deployContract(connect: () => Connection): void {
  describe('deploy/', () => {
    let applied: readonly Applied[] = []
    beforeAll(async () => {
      applied = await applyManifests(connect(), allManifests())
    })
    afterAll(() => removeManifests(connect(), allManifests()))

    test('every manifest passes strict validation', () => {
      expect(applied.filter(({ reply }) => reply.status !== 201).map((one) => ({ name: nameOf(one), reply: one.reply.body }))).toEqual([])
      expect(applied.length).toBeGreaterThan(15)
    })

    test('the example Secrets are valid', async () => {
      const examples = await applyManifests(connect(), exampleManifests(), true)
      expect(examples.map((one) => [nameOf(one), one.reply.status])).toEqual([
        ['Secret roomfence-key', 201],
        ['Secret roomfence-witness-client', 201],
      ])
    })

    test('a misspelt field is detected', async () => {
      const [manifest] = allManifests().filter(({ kind }) => kind === 'CustomResourceDefinition')
      if (manifest === undefined) throw new Error('no definition')
      const wrong = { ...manifest, metadata: { name: 'walls.roomfence.io' }, spec: { ...(manifest['spec'] as object), scope: 'Room' } }
      const [answer] = await applyManifests(connect(), [wrong], true)
      expect(answer?.reply.status).toBe(422)
    })

    test('a second apply creates nothing', async () => {
      const second = await applyManifests(connect(), allManifests())
      expect(second.filter(({ reply }) => reply.status !== 409).map(nameOf)).toEqual([])
    })

    // The first list starts the resource's cache. Without it, a real server can take five minutes to remove the definition.
    test.each([
      ['fences', 'FenceList'],
      ['operatorrequests', 'OperatorRequestList'],
    ])('%s are served', async (plural, kind) => {
      const served = await eventually(
        () => call(connect(), 'GET', `/apis/roomfence.io/v1/${plural}`),
        ({ status }) => status === 200,
      )
      expect(served.body).toMatchObject({ kind, items: [] })
    })
  })
}
