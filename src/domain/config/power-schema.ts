/** The configuration of power switches. docs/reference/configuration.md is generated from it. Pure. */
import * as z from 'zod/mini'
import type { Problem } from './errors.ts'
import { field, fileOr, group, oneOf, yesOrNo } from './fields.ts'

const BMC = /^https:\/\/[^/?#@\s]+$/

const feed = z.strictObject({
  agent: field(
    z.string().check(z.regex(/^(?:\/\S*\/)?fence_\w+$/)),
    'The program of the fence-agents package.',
    'a name or path such as fence_ipmilan',
  ),
  options: field(
    z.record(z.string().check(z.regex(/^\w+$/)), z.union([z.string(), z.number(), z.boolean()])),
    'Its options, without credentials.',
    'a mapping of option name to value',
  ),
  secret: field(
    z.optional(z.string().check(z.minLength(1))),
    'Each file `NAME.OPTION` in `secretDirectory` adds an option, such as a password.',
    'a NAME',
  ),
})
export type FeedConfiguration = z.output<typeof feed>

const feeds = z.strictObject({
  feeds: field(z.array(feed).check(z.minLength(1), z.maxLength(4)), 'Every power feed of the node.', 'a list of 1 to 4 feeds'),
  tested: field(
    z._default(z.string(), ''),
    'The record of the last power test. Without it, the feeds are not used.',
    'what `roomfence power-test` printed',
  ),
})

export const power = group(
  {
    bmcs: field(
      z._default(z.record(z.string(), z.string().check(z.regex(BMC))), {}),
      'The BMC of each node, by node name. Survivors have those of fenced nodes switch them off, by Redfish. The same on every node.',
      'a mapping of node name to https://host',
    ),
    fenceAgents: field(
      z._default(z.record(z.string(), feeds), {}),
      'The power feeds of each node that has no Redfish BMC, and the record that `roomfence power-test` printed for them.',
      'a mapping of node name to `tested` and 1 to 4 `feeds`, each with `agent` (fence_NAME), `options` and optionally `secret`',
    ),
    serials: field(
      z._default(z.record(z.string(), z.string().check(z.minLength(1), z.maxLength(100))), {}),
      'Serial numbers, as the BMCs report them, by node name. Needed for nodes that their UUID does not identify.',
      'a mapping of node name to text',
    ),
    secretDirectory: fileOr(
      '/etc/roomfence/bmc',
      'Has the files `username` and `password`, or `NODE.username` and `NODE.password`, and `ca.crt` for their certificates.',
    ),
    certificates: oneOf(['verify', 'any'], 'verify', 'Whether a BMC has to show a certificate of that authority, or may show any.'),
    powerOnToReturn: yesOrNo(false, 'Whether a node that is off is switched on when an operator asks for its un-fence.'),
  },
  'Power switches: a fenced node that is powered off is proved to have stopped.',
)

interface PowerDevices {
  readonly bmcs: object
  readonly fenceAgents: Readonly<Record<string, { readonly feeds: readonly FeedConfiguration[] }>>
}

export const NO_POWER = 'it cuts no power; use the agent of a BMC or a PDU'

/** Others are recognized by their metadata when they are first used. */
const NOT_SWITCHES = /fence_(?:ack_manual|compute|crosslink|docker|dummy|evacuate|heuristics_\w+|kdump|mpath|rcd_serial|sbd|scsi|watchdog)$/

const REFUSED_OPTIONS: readonly (readonly [names: RegExp, reason: string])[] = [
  [/^(?:action|option|method|help|version)$/, 'roomfence chooses the action'],
  [/^missing_as_off$/, 'it reports an error as OFF'],
  [/^delay$/, 'a delayed command could reach a node that is back in service'],
]

export function whyRefused(agent: string, options: readonly string[]): string | undefined {
  if (NOT_SWITCHES.test(agent)) return NO_POWER
  for (const name of options)
    for (const [names, reason] of REFUSED_OPTIONS) if (names.test(name)) return `remove the option ${name}: ${reason}`
  return undefined
}

/** Version 0.1.0 accepted an API key only among the options, so it gets a warning there instead of an error. */
const isApiKey = (option: string): boolean => /api_?key$/.test(option)

export const isCredential = (option: string): boolean =>
  isApiKey(option) || /(?:passw(?:or)?d|community|token|secret|secret_key|_kg)$/.test(option)

export const powerWarnings = ({ fenceAgents }: PowerDevices): readonly string[] =>
  Object.entries(fenceAgents).flatMap(([node, ofNode]) =>
    ofNode.feeds
      .flatMap(({ options }) => Object.keys(options).filter(isApiKey))
      .map(
        (name) =>
          `power.fenceAgents.${node} has the credential ${name} among its options. Move it to the Secret, and repeat the power test.`,
      ),
  )

/** The same for every order of the options, and for quoted and unquoted values. */
export const feedText = ({ agent, options }: FeedConfiguration): string =>
  [
    agent,
    ...Object.entries(options)
      .map((entry) => entry.join('='))
      .toSorted(),
  ].join(' ')

export const powerProblems = ({ bmcs, fenceAgents }: PowerDevices): readonly Problem[] =>
  Object.entries(fenceAgents).flatMap(([node, ofNode]) => {
    const path = `power.fenceAgents.${node}`
    if (Object.hasOwn(bmcs, node)) return [{ path, seen: 'a node that is also in power.bmcs', allowed: 'one of the two' }]
    for (const { agent, options } of ofNode.feeds) {
      const refusal = whyRefused(agent, Object.keys(options))
      if (refusal !== undefined) return [{ path, seen: agent, allowed: `a feed that can prove a power loss (${refusal})` }]
    }
    const all = Object.values(fenceAgents).flatMap((one) => one.feeds.map(feedText))
    if (ofNode.feeds.map(feedText).some((text) => all.indexOf(text) !== all.lastIndexOf(text)))
      return [{ path, seen: 'a feed that is listed twice', allowed: 'feeds that power only this node' }]
    return ofNode.feeds.flatMap(({ options }, index) =>
      Object.keys(options)
        .filter((name) => isCredential(name) && !isApiKey(name))
        .map((name) => ({
          path: `${path}.feeds[${index}].options.${name}`,
          seen: 'a credential',
          allowed: `secret: NAME in the feed, and the key NAME.${name} in the Secret`,
        })),
    )
  })
