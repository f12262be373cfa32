/** The files, user and port of one witness among several on a host (docs/install-options.md, "Several clusters"). Pure. */
import { InvalidArgumentError } from 'commander'

export interface WitnessInstance {
  readonly user: string
  readonly unit: string
  /** The configuration and the credentials. */
  readonly directory: string
  /** Each instance has its own copy, because clusters are upgraded at different times. */
  readonly program: string
  /** Adapts a file of deploy/witness to this instance. */
  readonly adapt: (shipped: string) => string
}

/** With its prefix, a name must fit the 31 characters that systemd allows for a user. */
const NAME = /^[a-z0-9](?:[a-z0-9-]{0,11}[a-z0-9])?$/
export const UNNAMED_PORT = 9811
/** Above the ports of the agent and its status page. */
const FIRST_NAMED_PORT = 9821

/** Without a name, it has the paths that all releases have used. */
export function witnessInstance(name: string | undefined): WitnessInstance {
  if (name !== undefined && !NAME.test(name))
    throw new InvalidArgumentError('--name must have 1 to 13 lower-case letters, digits or hyphens, with no hyphen at either end')
  const suffix = name === undefined ? '' : `-${name}`
  return {
    user: `roomfence-witness${suffix}`,
    unit: `roomfence-witness${suffix}.service`,
    directory: `/etc/roomfence${suffix}`,
    program: `/opt/roomfence${suffix}`,
    adapt: (shipped) => shipped.replaceAll(/roomfence-witness|\/(?:etc|opt)\/roomfence(?=\/)/g, (found) => `${found}${suffix}`),
  }
}

/** The port of a new instance. `taken` has the configuration file of each port in use. */
export function choosePort(isNamed: boolean, wanted: number | undefined, taken: ReadonlyMap<number, string>): number {
  let port = wanted ?? (isNamed ? FIRST_NAMED_PORT : UNNAMED_PORT)
  if (isNamed && wanted === undefined) while (taken.has(port)) port += 1
  if (taken.has(port)) throw new Error(`The witness of ${taken.get(port)} already uses port ${port}. Choose another one with --port.`)
  return port
}
