/** `roomfence witness --install`: sets the witness up as a systemd service. A second run upgrades the program and keeps credentials and settings. */
import { spawnSync } from 'node:child_process'
import { randomBytes, X509Certificate } from 'node:crypto'
import { chownSync, cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { join, resolve } from 'node:path'
import { InvalidArgumentError } from 'commander'
import { stringify } from 'yaml'
import { isHost } from '../config/fields.ts'
import { loadWitnessConfiguration } from '../config/load.ts'
import { packageFile } from '../config/package-file.ts'
import type { WitnessConfiguration } from '../config/witness-schema.ts'
import { createAuthority } from '../tls/certificates.ts'

export interface WitnessInstallation {
  /** The name or address under which agents reach this host. */
  readonly host?: string
  /** The root of the file system to install into. */
  readonly root?: string
}

const USER = 'roomfence-witness'
const UNIT = 'roomfence-witness.service'
const CONFIGURATION = '/etc/roomfence/witness.yaml'
const CA = '/etc/roomfence/ca.crt'
const SECRET = '/etc/roomfence/client-secret.yaml'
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
function ensureUser(root: string): number {
  const passwd = join(root, 'etc/passwd')
  const uid = () => (existsSync(passwd) ? new RegExp(`^${USER}:[^:]*:(\\d+):`, 'm').exec(readFileSync(passwd, 'utf8'))?.[1] : undefined)
  const prefix = root === '/' ? [] : ['--prefix', root]
  if (uid() === undefined) run('useradd', ...prefix, '--system', '--no-create-home', '--shell', '/usr/sbin/nologin', USER)
  return Number(uid())
}

function installProgram(root: string): void {
  const source = packageFile('dist/package')
  const folder = join(root, 'opt/roomfence')
  const next = `${folder}/next`
  rmSync(next, { recursive: true, force: true })
  cpSync(source, next, { recursive: true })
  // The system's Node keeps getting its updates. The unit cannot read one in a home directory, so that one is copied.
  if (process.execPath.startsWith('/usr/')) symlinkSync(process.execPath, join(next, 'node'))
  else cpSync(process.execPath, join(next, 'node'))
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
function ensureCredentials(root: string, { tlsCertFile, tlsKeyFile, tokenFile }: WitnessConfiguration, host: string): void {
  const uid = ensureUser(root)
  const writeSecret = (file: string, text: string): void => {
    writeFileSync(join(root, file), text, { mode: 0o400 })
    chownSync(join(root, file), uid, 0)
  }
  if (!existsSync(join(root, tokenFile))) writeSecret(tokenFile, `${randomBytes(48).toString('base64')}\n`)
  if (existsSync(join(root, tlsCertFile))) return
  const authority = createAuthority('roomfence witness authority', VALID_DAYS)
  const { certificatePem, keyPem } = authority.server('roomfence witness', [...new Set([host, hostname(), ...ownAddresses()])])
  writeSecret(tlsKeyFile, keyPem)
  writeFileSync(join(root, CA), authority.certificatePem)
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

function writeClientSecret(root: string, { tlsCertFile, tokenFile }: WitnessConfiguration): void {
  const base64 = (file: string): string => readFileSync(join(root, file), 'base64')
  // A witness that was set up by hand may have a self-signed certificate.
  const data = { 'ca.crt': base64(existsSync(join(root, CA)) ? CA : tlsCertFile), token: base64(tokenFile) }
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'roomfence-witness-client' }, data }
  writeFileSync(join(root, SECRET), stringify(secret), { mode: 0o600 })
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

/** @returns what to print */
export function installWitness({ host: given, root: directory = '/' }: WitnessInstallation): string {
  const root = resolve(directory)
  refuseUnsuitable(root, given)
  process.umask(0o022)
  for (const folder of ['etc/roomfence', 'etc/systemd/system']) mkdirSync(join(root, folder), { recursive: true })
  const ship = (name: string, to: string): void => writeFileSync(join(root, to), readFileSync(packageFile(`deploy/witness/${name}`)))
  if (!existsSync(join(root, CONFIGURATION))) ship('witness.yaml', CONFIGURATION)
  const configuration = loadWitnessConfiguration(join(root, CONFIGURATION), {})
  ensureCredentials(root, configuration, given ?? ownAddresses()[0] ?? hostname())
  const host = certifiedHost(join(root, configuration.tlsCertFile), given)
  writeClientSecret(root, configuration)
  installProgram(root)
  ship(UNIT, `etc/systemd/system/${UNIT}`)
  if (root === '/') for (const action of [['daemon-reload'], ['enable', UNIT], ['restart', UNIT]]) run('systemctl', ...action)
  const url = `https://${isIP(host) === 6 ? `[${host}]` : host}:${configuration.listen.port}`
  return `${root === '/' ? `The witness is running at ${url}.` : `The files are in ${root}. On that system, run: systemctl enable --now ${UNIT}`}
On your workstation, give the cluster its certificate and token:

  ssh ${host} sudo cat ${SECRET} | kubectl -n roomfence create -f -

Then add this to helm upgrade: --set witness.url=${url}
`
}
