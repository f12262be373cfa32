/** For tests that run the shipped agent in this process: what a node has on disk, and the configuration that goes with it. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { type OpenState, openState } from '../../../src/app/agent/state/store.ts'
import { freeUdpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import { bootId, clusterId, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { genesis, type Membership } from '../../../src/consensus/protocol/membership.ts'
import { newDurable } from '../../../src/consensus/protocol/state.ts'
import { freePort } from '../../e2e/cluster/ports.ts'
import { createOwnPod, OWN_POD_UID } from '../../support/own-pod.ts'

export interface NodeOnDisk {
  readonly directory: string
  readonly state: string
  /** The agent's YAML file. */
  readonly file: string
  readonly remove: () => void
}

export interface NodeOptions {
  readonly node: string
  /** Defaults to an unreachable server. */
  readonly server?: { readonly url: string; readonly caPem: string; readonly token: string }
  /** Further fields of the configuration. */
  readonly more?: Readonly<Record<string, unknown>>
  /** The membership that is on disk; absent: a state that was opened once and knows none. */
  readonly membership?: (own: OpenState['own'], port: number) => Membership | Promise<Membership>
}

/** This node alone, which therefore has a permit. */
export const membershipOfOne =
  (node: string): NonNullable<NodeOptions['membership']> =>
  (own, port) =>
    genesis(
      clusterId('one'),
      [{ node: nodeId(node), room: room('a'), incarnation: own, addresses: [{ path: 'node', host: '127.0.0.1', port }] }],
      room('a'),
      undefined,
    )

export async function createNodeOnDisk({ node, server, more = {}, membership }: NodeOptions): Promise<NodeOnDisk> {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-node-'))
  const state = join(directory, 'state')
  const port = await freeUdpPort('127.0.0.1')
  const opened = await openState(state, { id: bootId('boot-1'), zeroMs: 0 })
  if (membership) {
    const durable = { ...newDurable(bootId('boot-1')), membership: await membership(opened.own, port) }
    await opened.store.save({ incarnation: opened.own, durable })
  }
  await Promise.all([opened.store.close(), opened.replicaStore.close()])
  createOwnPod(join(directory, 'kubelet'))
  writeFileSync(join(directory, 'boot_id'), 'boot-1')
  writeFileSync(join(directory, 'key'), 'k3y-of-a-test-with-enough-different-bytes-0123456789', { mode: 0o600 })
  const cluster = server
    ? { server: server.url, 'certificate-authority-data': Buffer.from(server.caPem).toString('base64') }
    : { server: 'https://127.0.0.1:1' }
  writeFileSync(
    join(directory, 'kubeconfig'),
    stringify({
      clusters: [{ name: 'c', cluster }],
      users: [{ name: 'u', user: { token: server?.token ?? 'none' } }],
      contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
      'current-context': 'x',
    }),
  )
  const file = join(directory, 'agent.yaml')
  writeFileSync(
    file,
    stringify({
      node,
      cluster: { kubeconfig: join(directory, 'kubeconfig') },
      paths: [{ name: 'node', listenHost: '127.0.0.1', listenPort: port }],
      keys: { file: join(directory, 'key') },
      stateDirectory: state,
      containment: { form: 'processGroup', kubeletDirectory: join(directory, 'kubelet'), podUid: OWN_POD_UID, rebootMethod: 'none' },
      drbd: { procDrbd: join(directory, 'no-drbd') },
      bootIdFile: join(directory, 'boot_id'),
      observe: { host: '127.0.0.1', port: await freePort() },
      log: { level: 'fatal' },
      ...more,
    }),
  )
  return {
    directory,
    state,
    file,
    remove: () => {
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
