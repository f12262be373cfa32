/** The endpoint of the Service `linstor-controller`, through which the agents find LINSTOR. The controller itself runs on this host. */
import type { Pod } from '../../cluster/api/objects.ts'
import type { ControlPlane } from '../../cluster/control-plane/start.ts'
import { every } from '../lab/machine-logs.ts'
import type { Machine } from '../lab/machines.ts'
import { HOST } from '../lab/network.ts'
import { LINSTOR_URL } from './controllers.ts'
import { NAMESPACE } from './piraeus-folder.ts'

const NAME = 'linstor-controller'
const SLICES = `/apis/discovery.k8s.io/v1/namespaces/${NAMESPACE}/endpointslices`
/** As the recommended startup probe. */
const PROBE_EVERY_MS = 1_000

/** The endpoint moves when a controller answers. Until then it names the lost node, whose pod stays ready. */
export async function publishEndpoint({ client }: ControlPlane, machines: readonly Machine[], stopped: AbortSignal): Promise<void> {
  await client.create(SLICES, {
    metadata: { name: NAME, labels: { 'kubernetes.io/service-name': NAME } },
    addressType: 'IPv4',
    ports: [{ name: 'api', port: 3370 }],
    endpoints: [{ addresses: [HOST] }],
  })
  const pods = client.watch<Pod>(`/api/v1/namespaces/${NAMESPACE}/pods`)
  stopped.addEventListener('abort', () => pods.stop())
  let published: string | undefined
  const probe = async (): Promise<void> => {
    const nodeName = [...pods.objects.values()].find(
      ({ metadata, spec, status }) =>
        metadata.labels?.['app.kubernetes.io/component'] === NAME &&
        status.phase === 'Running' &&
        machines.some((one) => one.name === spec.nodeName && one.isOn()),
    )?.spec.nodeName
    if (nodeName === published) return
    if (!(await fetch(`${LINSTOR_URL}/v1/controller/version`, { method: 'HEAD', signal: stopped })).ok) return
    await client.patch(`${SLICES}/${NAME}`, { endpoints: [{ addresses: [HOST], nodeName }] })
    published = nodeName
  }
  every(PROBE_EVERY_MS, stopped, () => void probe().catch(() => undefined))
}
