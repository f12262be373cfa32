import { expect, test } from 'vitest'
import { podView } from './pod.ts'
import { SharedParts } from './sharing.ts'

/** As the API server sends it: nothing of one pod is part of another. */
const pod = (name: string, labels: object): unknown =>
  JSON.parse(
    JSON.stringify({
      metadata: { name, labels, ownerReferences: [{ kind: 'ReplicaSet', name: 'web', uid: 'u', controller: true }] },
      spec: { nodeName: 'b1', tolerations: [{ key: 'node.kubernetes.io/not-ready', operator: 'Exists' }] },
    }),
  )

test('values that pods share are stored once, and different values stay separate', () => {
  const { share } = new SharedParts()
  const web = { app: 'web' }
  const [one, other, database] = [pod('web-1', web), pod('web-2', web), pod('db-1', { app: 'db' })].map((object) => podView(object, share))
  for (const part of ['labels', 'owner', 'tolerations', 'volumes'] as const) expect(one?.[part]).toBe(other?.[part])
  expect(database?.tolerations).toBe(one?.tolerations)
  expect([one?.name, other?.name, database?.name]).toEqual(['web-1', 'web-2', 'db-1'])
  expect([one?.labels, database?.labels]).toEqual([web, { app: 'db' }])
  expect(podView(pod('web-1', web))).toEqual(one)
})
