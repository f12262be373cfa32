/** All storage and power plug-ins. If two answer the same question for one CSI driver, the first is asked. */
import { fenceAgentPlugin } from '../power/fence-agent/plugin.ts'
import { redfishPlugin } from '../power/redfish/plugin.ts'
import { hookPlugin } from '../storage/hook/plugin.ts'
import { longhornPlugin } from '../storage/longhorn/longhorn-volumes.ts'
import { networkFencePlugin } from '../storage/network-fence/closed-storage.ts'
import type { Plugin } from '../plugins/plugin.ts'

export const plugins: readonly Plugin[] = [hookPlugin, longhornPlugin, networkFencePlugin, redfishPlugin(), fenceAgentPlugin]
