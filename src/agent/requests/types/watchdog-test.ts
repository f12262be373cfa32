/** Has this node reset by its watchdog. The command has a dialogue of its own, in src/cli/watchdog-test.ts. */
import * as z from 'zod/mini'
import { accept, authorField, defineRequest, reject } from '../request.ts'

export const watchdogTestRequest = defineRequest({
  kind: 'watchdog-test',
  schema: z.strictObject(authorField),
  commands: [],
  run(_, { state, testWatchdog }) {
    const reason = testWatchdog()
    return reason === undefined
      ? accept('the watchdog is not petted any more: it resets this node now', [state().self.node])
      : reject(reason)
  },
})
