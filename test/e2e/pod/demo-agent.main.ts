/**
 * An agent of the demo as the shipped pod: `demo-agent.main.ts LAB agent --config FILE`, as the supervisor of its node starts it. The network and the times
 * are the demo's, all else is deploy/'s. It also puts the node's pods, which are process groups of one process each, into cgroups.
 */
import { spawn } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parse } from 'yaml'
import { AGENT_POD_UID, nodePaths, podDirectory } from '../../../src/testbed/stand-ins/nodes/paths.ts'
import { kubeconfigCredentials } from '../../../src/lib/kubernetes/credentials.ts'
import { changed, onSimulatedNodes, prepareAgent, shippedConfiguration } from './agent.ts'
import { podImage } from './image/image.ts'
import { labPlaces } from './lab.ts'
import { installDrbdsetup } from './volume.ts'

interface DemoConfiguration {
  readonly node: string
  readonly cluster: { readonly kubeconfig: string }
  readonly keys: { readonly file: string }
  readonly witness: { readonly url: string; readonly caFile: string; readonly tokenFile: string }
  readonly paths: readonly { readonly listenHost: string }[]
  readonly [field: string]: unknown
}

const LOOK_EVERY_MS = 20
const [lab = '', ...words] = process.argv.slice(2)
const [verb, , file = ''] = words
// The demo's other commands only talk to the control socket, so they need no pod.
if (verb !== 'agent') process.execve?.(process.execPath, [process.execPath, join((await podImage()).rootfs, 'app/roomfence.mjs'), ...words])
const places = labPlaces(lab)
const { node, cluster, keys, witness, ...configuration } = parse(readFileSync(file, 'utf8')) as DemoConfiguration
const paths = nodePaths(join(dirname(file), node))
const credentials = kubeconfigCredentials(cluster.kubeconfig)
const { hostname, port } = new URL(credentials.server)
const text = (path: string): string => readFileSync(path, 'utf8')

const seen = new Set<string>()
function enterCgroups(): void {
  for (const uid of readdirSync(join(paths.kubelet, 'pods'))) {
    try {
      const group = text(join(podDirectory(paths, uid), 'pgid')).trim()
      if (uid === AGENT_POD_UID || group === '' || seen.has(group)) continue
      writeFileSync(join(places.cgroupOf(node).workloadFolder(uid), 'cgroup.procs'), group)
      seen.add(group)
    } catch {
      // It has no process yet, or none any more.
    }
  }
}

installDrbdsetup(paths.directory)
const { peerAddresses, timings, failover, observe } = configuration
const [command, ...args] = prepareAgent({
  lab: places,
  image: await podImage(),
  uid: AGENT_POD_UID,
  node: {
    name: node,
    address: configuration.paths[0]?.listenHost ?? '',
    directory: paths.directory,
    kubeletDirectory: paths.kubelet,
    stateDirectory: paths.agentState,
  },
  configuration: shippedConfiguration(
    changed(onSimulatedNodes, { paths: configuration.paths, peerAddresses, timings, failover, observe, witness: { url: witness.url } }),
  ),
  secrets: {
    'roomfence-key': { key: text(keys.file) },
    'roomfence-witness-client': { 'ca.crt': text(witness.caFile), token: text(witness.tokenFile) },
  },
  token: (await credentials.authorization(false))?.replace('Bearer ', '') ?? '',
  caPem: String(credentials.tls().ca),
  apiServer: { host: hostname, port: Number(port) },
  directory: join(dirname(file), 'bundles'),
}).command
enterCgroups()
setInterval(enterCgroups, LOOK_EVERY_MS)
// A signal goes to the whole group, and the container says when it is done.
process.on('SIGTERM', () => undefined)
spawn(command, args, { stdio: 'inherit' }).on('exit', (code) => process.exit(code ?? 1))
