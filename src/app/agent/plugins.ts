/** All storage and power plug-ins. If two answer the same question for one CSI driver, the first is asked. */
import type { Plugin } from '../../domain/plugin.ts'
import { fenceAgentPlugin } from '../../domain/power/fence-agent.ts'
import { redfishPlugin } from '../../domain/power/redfish/plugin.ts'
import { hookPlugin } from '../../domain/storage/hook.ts'
import { linstorPlugin } from '../../domain/storage/linstor.ts'
import { longhornPlugin } from '../../domain/storage/longhorn/longhorn-volumes.ts'
import { networkFencePlugin } from '../../domain/storage/network-fence/closed-storage.ts'

export const plugins: readonly Plugin[] = [hookPlugin, linstorPlugin, longhornPlugin, networkFencePlugin, redfishPlugin(), fenceAgentPlugin]
