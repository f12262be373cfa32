/**
 * LINSTOR's controller and the CSI controller. They run on this host, because a node would make them many times slower.
 * Each runs outside both rooms, or follows an empty pod with the labels that Piraeus gives it: it starts and ends with that pod.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Pod } from '../../cluster/api/objects.ts'
import type { ControlPlane } from '../../cluster/control-plane/start.ts'
import type { Program } from '../../cluster/processes.ts'
import { VM_IMAGE } from '../build/images.ts'
import { every } from '../lab/machine-logs.ts'
import type { Machine } from '../lab/machines.ts'
import { API_PORT, HOST } from '../lab/network.ts'
import { CSI_PROGRAMS, NAMESPACE, PIRAEUS_ROOT } from './piraeus-folder.ts'

export const LINSTOR_URL = `http://${HOST}:3370`
const LABEL = 'app.kubernetes.io/component'
const JAVA = `${PIRAEUS_ROOT}/opt/java/bin/java -Xmx512M -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '${PIRAEUS_ROOT}/opt/linstor/conf:${PIRAEUS_ROOT}/opt/linstor/*'`

/** As in Piraeus, the controller waits for a Lease, and the CSI controller waits for the controller and then for its own Lease. The timeouts are those of docs/integrations/linstor.md. */
const SCRIPTS = {
  'linstor-controller': `mount -t tmpfs none /run; mkdir -p /run/secrets/kubernetes.io; cp -r serviceaccount /run/secrets/kubernetes.io
    export KUBERNETES_SERVICE_HOST=${HOST} KUBERNETES_SERVICE_PORT=${API_PORT} K8S_AWAIT_ELECTION_ENABLED=1 K8S_AWAIT_ELECTION_IDENTITY=$POD
    export K8S_AWAIT_ELECTION_NAME=linstor-controller K8S_AWAIT_ELECTION_LOCK_NAME=linstor-controller K8S_AWAIT_ELECTION_LOCK_NAMESPACE=${NAMESPACE}
    exec ${CSI_PROGRAMS}/k8s-await-election ${JAVA} com.linbit.linstor.core.Controller --logs=logs --config-directory=. --rest-bind=${HOST}:3370`,
  'linstor-csi-controller': `hostname $POD; rm -f $POD.sock; until curl --silent --fail ${LINSTOR_URL}/v1/controller/version; do sleep 1; done
    ${CSI_PROGRAMS}/linstor-csi --csi-endpoint=unix://$PWD/$POD.sock --linstor-endpoint=${LINSTOR_URL} --property-namespace=Aux/topology --label-by-storage-pool=false --node-cache-timeout=2s --resource-cache-timeout=2s &
    until [ -S $POD.sock ]; do sleep 0.1; done
    ${CSI_PROGRAMS}/csi-attacher --v=2 --kubeconfig=$KUBECONFIG --csi-address=$PWD/$POD.sock --timeout=1m --retry-interval-max=5s --leader-election --leader-election-namespace=${NAMESPACE}`,
}
type Name = keyof typeof SCRIPTS
const CONTROLLERS = Object.keys(SCRIPTS) as readonly Name[]

export interface Controllers {
  /** Creates their Deployments, unless they exist. */
  readonly moveIntoPods: () => Promise<void>
  readonly moveOutside: () => Promise<void>
}

export function runControllers(cluster: ControlPlane, machines: readonly Machine[], stopped: AbortSignal): Controllers {
  const { keeper, client } = cluster
  const directory = join(keeper.directory, 'linstor')
  mkdirSync(join(directory, 'serviceaccount'), { recursive: true })
  writeFileSync(join(directory, 'serviceaccount/token'), cluster.adminToken)
  writeFileSync(join(directory, 'serviceaccount/ca.crt'), cluster.caPem)
  // As in Piraeus, the API server stores LINSTOR's data. The default, an H2 file, lost everything when the controller was killed.
  writeFileSync(join(directory, 'linstor.toml'), '[db]\nconnection_url = "k8s"\n')
  const pods = client.watch<Pod>(`/api/v1/namespaces/${NAMESPACE}/pods`)
  stopped.addEventListener('abort', () => pods.stop())
  let outside: string | undefined = 'outside'
  const podOf = (name: Name): string | undefined =>
    [...pods.objects.values()].find(
      ({ metadata, spec, status }) =>
        metadata.labels?.[LABEL] === name && status.phase === 'Running' && machines.some((one) => one.name === spec.nodeName && one.isOn()),
    )?.metadata.name
  for (const name of CONTROLLERS) {
    let running: { readonly pod: string; readonly program: Program } | undefined
    every(50, stopped, () => {
      const pod = outside ?? podOf(name)
      if (running !== undefined && (running.pod !== pod || !running.program.isRunning())) {
        void running.program.kill()
        running = undefined
      }
      if (running !== undefined || pod === undefined) return
      const environment = ['-i', 'PATH=/usr/sbin:/usr/bin', `POD=${pod}`, `KUBECONFIG=${cluster.kubeconfigFile}`]
      const args = [...environment, 'unshare', '--mount', '--uts', 'sh', '-ec', `trap 'sleep 2' EXIT; ${SCRIPTS[name]}`]
      running = { pod, program: keeper.start({ name, command: 'env', args, directory }) }
    })
  }
  const deployments = `/apis/apps/v1/namespaces/${NAMESPACE}/deployments`
  return {
    moveIntoPods: async () => {
      if (outside === undefined) return
      outside = undefined
      for (const name of CONTROLLERS) {
        const labels = { [LABEL]: name }
        const containers = [{ name, image: VM_IMAGE }]
        const spec = { priorityClassName: 'system-node-critical', terminationGracePeriodSeconds: 1, dnsPolicy: 'Default', containers }
        const strategy = { type: name === 'linstor-controller' ? 'Recreate' : 'RollingUpdate' }
        await client.create(deployments, {
          metadata: { name },
          spec: { strategy, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
        })
      }
    },
    moveOutside: async () => {
      if (outside !== undefined) return
      outside = 'outside'
      for (const name of CONTROLLERS) await client.remove(`${deployments}/${name}`)
    },
  }
}
