/** Requests to this node's instance of the API server's datastore (docs/protocol/datastore.md). */
import * as z from 'zod/mini'
import { authorField, defineRequest, reject } from '../request.ts'

const NO_INSTANCE = reject('this node has no instance of the datastore (datastore in the configuration)')

export const useDatastoreRequest = defineRequest({
  kind: 'use-datastore',
  schema: z.strictObject(authorField),
  commands: [{ name: 'use-datastore', description: "continue with this node's copy of the datastore, although it may lack writes" }],
  run: ({ by }, { datastore }) => datastore?.useDatastore(by) ?? NO_INSTANCE,
})

export const releaseDatastoreRequest = defineRequest({
  kind: 'release-datastore',
  schema: z.strictObject({ isOn: z.boolean(), ...authorField }),
  commands: [
    {
      name: 'release-datastore',
      description:
        "let the datastore's primary on this node take writes without the other instance, so that you can change or stop that one",
      fixed: { isOn: true },
    },
    { name: 'end-release-datastore', description: "let writes wait for the datastore's other instance again", fixed: { isOn: false } },
  ],
  run: ({ isOn, by }, { datastore }) => datastore?.releaseDatastore(isOn, by) ?? NO_INSTANCE,
})
