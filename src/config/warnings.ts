/** Settings that are accepted but should be changed. Pure. */
import { addressProblems } from './addresses.ts'
import { problemText } from './errors.ts'
import { isDeprecated, meaningOf } from './fields.ts'
import { powerWarnings } from './power-schema.ts'
import { type ConfigurationFile, configurationSchema } from './schema.ts'
import { leavesOf, valueAt } from './shape.ts'

export function warningsAbout(file: ConfigurationFile): readonly string[] {
  const { witness, watchdog } = file
  const warnings = leavesOf(configurationSchema)
    .filter(({ path, schema }) => isDeprecated(schema) && valueAt(file, path) !== undefined)
    .map(({ path, schema }) => `${path.join('.')} is deprecated. ${meaningOf(schema)?.text}`)
  if (watchdog.kind === 'device' && watchdog.device.endsWith('/dev/watchdog'))
    warnings.push(
      `watchdog.device is ${watchdog.device}, which can be any of the host's watchdogs. The agent opens the numbered device that watchdog.timeoutFile describes. Name that device, for example ${watchdog.device}0.`,
    )
  if (witness.kind === 'http' && !/^https:\/\/[^/]+:\d+(?:\/|$)/.test(witness.url))
    warnings.push('witness.url has no port, so port 443 is used. The witness listens on port 9811 by default.')
  return [...warnings, ...powerWarnings(file.power), ...addressProblems(file).warnings.map(problemText)]
}
