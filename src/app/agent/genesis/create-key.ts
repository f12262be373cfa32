/** `roomfence create-key`: creates the Secret with the heartbeat key, once. It needs no right to read or change Secrets. */
import { randomBytes } from 'node:crypto'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { readGenesis } from '../state/membership-source.ts'

/** @returns what happened */
export async function createKey(client: KubeClient, namespace: string, name: string): Promise<string> {
  // If the Secret of a running cluster was lost, a new key would reach the agents at different times and split them.
  if (await readGenesis(client, namespace)) return 'The cluster is already initialised, so no key is created.'
  const key = Buffer.from(randomBytes(48).toString('base64')).toString('base64')
  const metadata = { name, namespace, labels: { 'app.kubernetes.io/name': 'roomfence' } }
  try {
    await client.create(`/api/v1/namespaces/${namespace}/secrets`, { apiVersion: 'v1', kind: 'Secret', metadata, data: { key } })
    return `Created Secret ${namespace}/${name}.`
  } catch (error) {
    if (!isKubeError(error, 'already-exists')) throw error
    return `Secret ${namespace}/${name} already exists and is unchanged.`
  }
}
