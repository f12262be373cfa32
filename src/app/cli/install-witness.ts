/** `roomfence witness --install`: sets the witness up as a systemd service. A second run upgrades the program and keeps credentials and settings. */
import { spawnSync } from 'node:child_process'
import { randomBytes, X509Certificate } from 'node:crypto'
import {
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { InvalidArgumentError } from 'commander'
import { stringify } from 'yaml'
import { isHost } from '../../domain/config/fields.ts'
import { loadWitnessConfiguration } from '../../domain/config/load.ts'
import type { WitnessConfiguration } from '../../domain/config/witness-schema.ts'
import { packageFile } from '../../domain/config/version.ts'
import { createAuthority } from '../../lib/tls.ts'

// The files, user and port of one witness among several on a host (docs/install-options.md, "Several clusters"). Pure.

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
const UNNAMED_PORT = 9811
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

export interface WitnessInstallation {
  /** The name or address under which agents reach this host. */
  readonly host?: string
  /** The root of the file system to install into. */
  readonly root?: string
  /** Tells several witnesses on one host apart. */
  readonly name?: string
  readonly port?: number
}

interface Target extends WitnessInstance {
  readonly root: string
}

const CONFIGURATION = 'witness.yaml'
const CA = 'ca.crt'
const SECRET = 'client-secret.yaml'
const VALID_DAYS = 3650

function run(program: string, ...parameters: readonly string[]): void {
  const env = { ...process.env, PATH: `${process.env['PATH']}:/usr/sbin:/sbin` }
  const { status, error, stderr } = spawnSync(program, parameters, { encoding: 'utf8', env })
  if (status !== 0) throw new Error(`${program} ${parameters.join(' ')} failed: ${error?.message ?? stderr.trim()}`)
}

const ownAddresses = (): readonly string[] =>
  Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .filter(({ internal, address }) => !internal && !address.startsWith('fe80:'))
    .map(({ address }) => address)

/** @returns the user's id */
function ensureUser({ root, user }: Target): number {
  const passwd = join(root, 'etc/passwd')
  const uid = () => (existsSync(passwd) ? new RegExp(`^${user}:[^:]*:(\\d+):`, 'm').exec(readFileSync(passwd, 'utf8'))?.[1] : undefined)
  const prefix = root === '/' ? [] : ['--prefix', root]
  if (uid() === undefined) run('useradd', ...prefix, '--system', '--no-create-home', '--shell', '/usr/sbin/nologin', user)
  return Number(uid())
}

function installProgram({ root, program }: Target): void {
  const source = packageFile('dist/package')
  const folder = join(root, program)
  const next = `${folder}/next`
  rmSync(next, { recursive: true, force: true })
  cpSync(source, next, { recursive: true })
  // The system's Node keeps getting its updates. The unit cannot read one in a home directory, so that one is copied.
  const isFromArchive = existsSync(join(dirname(process.execPath), 'licence-of-node.txt'))
  if (process.execPath.startsWith('/usr/') && !isFromArchive) symlinkSync(process.execPath, join(next, 'node'))
  else cpSync(process.execPath, join(next, 'node'))
  // conda-forge's build loads its libraries from there.
  if (isFromArchive) cpSync(join(dirname(process.execPath), 'lib'), join(next, 'lib'), { recursive: true })
  if (spawnSync(join(next, 'node'), [join(next, 'roomfence.mjs'), '--version']).status !== 0)
    throw new Error(`A copy of ${process.execPath} does not run. Install Node 20 or newer under /usr, and run this command with it.`)
  run('chmod', '-R', 'a+rX', next)
  rmSync(`${folder}/current`, { recursive: true, force: true })
  renameSync(next, `${folder}/current`)
  for (const name of ['node', 'roomfence.mjs']) {
    rmSync(join(folder, name), { force: true })
    symlinkSync(`current/${name}`, join(folder, name))
  }
}

/** The key of the certificate authority is never stored, so it cannot sign anything else. */
function ensureCredentials(target: Target, { tlsCertFile, tlsKeyFile, tokenFile }: WitnessConfiguration, host: string): void {
  const { root, directory } = target
  const uid = ensureUser(target)
  const writeSecret = (file: string, text: string): void => {
    writeFileSync(join(root, file), text, { mode: 0o400 })
    chownSync(join(root, file), uid, 0)
  }
  if (!existsSync(join(root, tokenFile))) writeSecret(tokenFile, `${randomBytes(48).toString('base64')}\n`)
  if (existsSync(join(root, tlsCertFile))) return
  const authority = createAuthority('roomfence witness authority', VALID_DAYS)
  const { certificatePem, keyPem } = authority.server('roomfence witness', [...new Set([host, hostname(), ...ownAddresses()])])
  writeSecret(tlsKeyFile, keyPem)
  writeFileSync(join(root, directory, CA), authority.certificatePem)
  writeFileSync(join(root, tlsCertFile), certificatePem)
}

/** Without `--host`, this is the first name of the certificate. */
function certifiedHost(file: string, host: string | undefined): string {
  const certificate = new X509Certificate(readFileSync(file))
  if (host === undefined) return /:([^,]+)/.exec(certificate.subjectAltName ?? '')?.[1] ?? hostname()
  if ((isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined) return host
  throw new Error(
    `${file} is not valid for ${host}. To issue a new one, delete it and run this again. Then replace the Secret in the cluster (docs/install-options.md).`,
  )
}

function writeClientSecret({ root, directory }: Target, { tlsCertFile, tokenFile }: WitnessConfiguration): void {
  const base64 = (file: string): string => readFileSync(join(root, file), 'base64')
  // A witness that was set up by hand may have a self-signed certificate.
  const data = { 'ca.crt': base64(existsSync(join(root, directory, CA)) ? join(directory, CA) : tlsCertFile), token: base64(tokenFile) }
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'roomfence-witness-client' }, data }
  writeFileSync(join(root, directory, SECRET), stringify(secret), { mode: 0o600 })
}

function refuseUnsuitable(root: string, host: string | undefined): void {
  if (host !== undefined && (!isHost(host) || (host.includes(':') && isIP(host) === 0)))
    throw new InvalidArgumentError(`--host must be a host name or an IP address, without scheme or port: ${host}`)
  if (process.getuid?.() !== 0) throw new Error('witness --install creates a user and a service. Run it as root.')
  if (!existsSync(packageFile('dist/package')))
    throw new Error('witness --install needs the npm package of roomfence. See docs/install.md.')
  if (root === '/' && !existsSync('/run/systemd/system'))
    throw new Error('This host does not run systemd. Use --root DIRECTORY to write the files only, or see docs/install.md.')
}

const shipped = (name: string): string => readFileSync(packageFile(`deploy/witness/${name}`), 'utf8')

/** The configuration file of each witness on this host, by its port. */
function takenPorts(root: string): ReadonlyMap<number, string> {
  const files = readdirSync(join(root, 'etc'))
    .filter((name) => /^roomfence(?:-|$)/.test(name))
    .map((name) => `/etc/${name}/${CONFIGURATION}`)
    .filter((file) => existsSync(join(root, file)))
  return new Map(files.map((file) => [loadWitnessConfiguration(join(root, file), {}).listen.port, file]))
}

function ensureConfiguration({ root, directory, adapt }: Target, { name, port }: WitnessInstallation): WitnessConfiguration {
  const file = join(root, directory, CONFIGURATION)
  if (!existsSync(file)) {
    const chosen = choosePort(name !== undefined, port, takenPorts(root))
    mkdirSync(join(root, directory), { recursive: true })
    writeFileSync(file, adapt(shipped(CONFIGURATION)).replace(`port: ${UNNAMED_PORT}`, `port: ${chosen}`))
  }
  const configuration = loadWitnessConfiguration(file, {})
  if (port !== undefined && port !== configuration.listen.port)
    throw new Error(`This witness uses port ${configuration.listen.port}. To change that, edit ${file} and the cluster's witness.url.`)
  return configuration
}

/** @returns what to print */
export function installWitness(installation: WitnessInstallation): string {
  const { host: given, name } = installation
  const target = { ...witnessInstance(name), root: resolve(installation.root ?? '/') }
  const { root, unit, directory, adapt } = target
  refuseUnsuitable(root, given)
  process.umask(0o022)
  mkdirSync(join(root, 'etc/systemd/system'), { recursive: true })
  const configuration = ensureConfiguration(target, installation)
  ensureCredentials(target, configuration, given ?? ownAddresses()[0] ?? hostname())
  const host = certifiedHost(join(root, configuration.tlsCertFile), given)
  writeClientSecret(target, configuration)
  installProgram(target)
  writeFileSync(join(root, 'etc/systemd/system', unit), adapt(shipped('roomfence-witness.service')))
  if (root === '/') for (const action of [['daemon-reload'], ['enable', unit], ['restart', unit]]) run('systemctl', ...action)
  const url = `https://${isIP(host) === 6 ? `[${host}]` : host}:${configuration.listen.port}`
  return `${root === '/' ? `The witness is running at ${url}.` : `The files are in ${root}. On that system, run: systemctl enable --now ${unit}`}
On your workstation, give the cluster its certificate and token:

  ssh ${host} sudo cat ${directory}/${SECRET} | kubectl -n roomfence create -f -

Then add this to helm upgrade --reuse-values: --set witness.url=${url}
`
}
