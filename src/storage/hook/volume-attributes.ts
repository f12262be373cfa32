/** Reads the volume attributes for storage hooks. Concurrent questions share one list. Adapter shell. */
import { cachedFor } from '../../time/poll.ts'
import type { VolumeName } from '../../failover/fence/proofs.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { mapAt, textAt } from '../../kubernetes/reading.ts'
import { paths } from '../../kubernetes/resources.ts'

type Attributes = Readonly<Record<string, string>>

const keyOf = ({ driver, handle }: VolumeName): string => `${driver} ${handle}`
const FRESH_MS = 5_000

export function createVolumeAttributes(
  client: KubeClient,
  drivers: readonly string[],
  nowMs: () => number,
): (volume: VolumeName) => Promise<Attributes> {
  const list = async (): Promise<ReadonlyMap<string, Attributes>> => {
    const { items } = await client.list(paths.persistentVolumes, {
      project: (object): readonly [string, Attributes] | undefined => {
        const driver = textAt(object, 'spec', 'csi', 'driver')
        if (!drivers.includes(driver)) return undefined
        return [keyOf({ driver, handle: textAt(object, 'spec', 'csi', 'volumeHandle') }), mapAt(object, 'spec', 'csi', 'volumeAttributes')]
      },
    })
    return new Map(items)
  }
  const listed = cachedFor(FRESH_MS, nowMs, list)
  return async (volume) => (await listed()).get(keyOf(volume)) ?? {}
}
