/** Asks the site's own hook whether the data of a volume is current (docs/storage-hooks.md). Adapter shell. */
import type { Plugin } from '../../plugins/plugin.ts'
import { askHookWithin } from './ask.ts'
import { EXCHANGE } from './exchange.ts'
import { createVolumeAttributes } from './volume-attributes.ts'

export const hookPlugin: Plugin = {
  storage: ({ configuration, client, clock }) => {
    const { byDriver, ...limits } = configuration.storageHooks
    const drivers = Object.keys(byDriver)
    const ask = askHookWithin(limits)
    return {
      drivers,
      forFence: ({ nodes, rooms }) => {
        const attributesOf = createVolumeAttributes(client, drivers, () => clock.nowMs())
        return {
          isDataCurrent: async (handle, driver) => {
            const attributes = await attributesOf({ driver, handle })
            return ask(byDriver[driver] ?? '', { version: EXCHANGE, driver, handle, attributes, fenced: [...nodes], rooms: [...rooms] })
          },
        }
      },
    }
  },
}
