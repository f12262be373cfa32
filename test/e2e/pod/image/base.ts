/** The two images that the Dockerfile builds on. They are made from Debian's and conda-forge's packages if the tools are installed, and pulled otherwise. */
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Buildah, isInstalled, run, type Print } from './run.ts'

const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
/** The disk space needed to build a minimal system. */
const NEEDED_BYTES = 1024 ** 3

export const suiteOf = (image: string): string => {
  const [, suite] = /^debian:([a-z]+)-slim$/.exec(image) ?? []
  if (suite === undefined) throw new Error(`the base is ${image}, but debootstrap only makes debian:SUITE-slim`)
  return suite
}

/** In memory where there is enough: dpkg waits for the disk after each file. */
function roomyFolder(otherwise: string): string {
  const memory = '/dev/shm'
  try {
    const { bavail, bsize } = statfsSync(memory)
    return bavail * bsize > NEEDED_BYTES ? memory : otherwise
  } catch {
    return otherwise
  }
}

/** What Debian's own slim image has besides a minimal system: sources with security updates, no manuals, no caches of apt, and a dpkg that does not wait for the disk. */
function slimDown(system: string, suite: string, archive: string): void {
  const keyring = '/usr/share/keyrings/debian-archive-keyring.gpg'
  const source = (uri: string, suites: string): string =>
    `Types: deb\nURIs: ${uri}\nSuites: ${suites}\nComponents: main\nSigned-By: ${keyring}\n`
  rmSync(join(system, 'etc/apt/sources.list'))
  const sources = [source(archive, `${suite} ${suite}-updates`), source(`${archive}-security`, `${suite}-security`)]
  writeFileSync(join(system, 'etc/apt/sources.list.d/debian.sources'), sources.join('\n'))
  const left = ['doc', 'info', 'locale', 'man'].map((name) => `/usr/share/${name}`)
  const rules = ['force-unsafe-io', ...left.map((path) => `path-exclude ${path}/*`), 'path-include /usr/share/doc/*/copyright']
  writeFileSync(join(system, 'etc/dpkg/dpkg.cfg.d/docker'), `${rules.join('\n')}\n`)
  writeFileSync(join(system, 'etc/apt/apt.conf.d/docker-clean'), 'Dir::Cache::pkgcache "";\nDir::Cache::srcpkgcache "";\n')
  for (const path of [...left, '/var/lib/apt/lists', '/var/cache/apt/archives']) {
    rmSync(join(system, path), { recursive: true })
    mkdirSync(join(system, path))
  }
}

/** conda keeps the licences in its package cache, not in the prefix. */
const condaLicences = (prefix: string): string =>
  readdirSync(join(prefix, 'conda-meta'))
    .filter((name) => name.endsWith('.json'))
    .map((name) => {
      const record = JSON.parse(readFileSync(join(prefix, 'conda-meta', name), 'utf8')) as {
        license: string
        extracted_package_dir: string
      }
      const texts = readdirSync(join(record.extracted_package_dir, 'info'), { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile() && entry.parentPath.includes('/info/licenses'))
        .map((entry) => readFileSync(join(entry.parentPath, entry.name), 'utf8'))
      return [`${name.replace(/\.json$/, '')} (${record.license})`, ...texts].join('\n\n')
    })
    .join(`\n${'-'.repeat(80)}\n`)

interface Context {
  readonly buildah: Buildah
  /** The Debian archive, or empty. */
  readonly archive: string
  readonly folder: string
  readonly print: Print
}

interface Recipe {
  readonly name: string
  readonly from: string
  readonly target: string
  readonly path: string
  readonly fill: (directory: string) => Promise<void>
}

/** The tag changes with this file and with the month, so that a cached image does not miss security updates for long. */
async function ensureImage({ buildah, folder, print }: Context, { name, from, target, path, fill }: Recipe): Promise<string> {
  const hash = createHash('sha256')
    .update(readFileSync(import.meta.filename))
    .update(from)
    .digest('hex')
    .slice(0, 12)
  const tag = `localhost/${name}-${new Date().toISOString().slice(0, 7)}-${hash}`
  if ((await buildah(['images', '--quiet', tag]).catch(() => '')) !== '') return tag
  print(`making ${name} from packages`)
  const work = mkdtempSync(join(roomyFolder(folder), 'roomfence-base-'))
  const remove = (): void => rmSync(work, { recursive: true, force: true })
  process.once('exit', remove)
  try {
    await fill(join(work, 'files'))
    const container = await buildah(['from', from])
    await buildah(['add', '--quiet', container, join(work, 'files'), target])
    await buildah(['config', '--cmd', 'bash', '--env', `PATH=${path}`, container])
    await buildah(['commit', '--quiet', '--rm', container, tag])
    return tag
  } finally {
    process.removeListener('exit', remove)
    remove()
  }
}

/** @returns the image to build on. buildah pulls an official one itself. */
export async function debianImage(context: Context, official: string): Promise<string> {
  if (context.archive === '' || !isInstalled('debootstrap')) return official
  const fill = async (system: string): Promise<void> => {
    await run('debootstrap', ['--variant=minbase', suiteOf(official), system, context.archive])
    slimDown(system, suiteOf(official), context.archive)
  }
  return ensureImage(context, { name: official, from: 'scratch', target: '/', path: SYSTEM_PATH, fill })
}

export async function nodeImage(context: Context, official: string, debian: string): Promise<string> {
  if (!isInstalled('micromamba')) return official
  const fill = async (prefix: string): Promise<void> => {
    // The prefix is compiled into the libraries. Without relocation, OpenSSL would load its configuration from a path that any user can create.
    await run('micromamba', [
      'create',
      '--yes',
      '--quiet',
      '--prefix',
      prefix,
      '--relocate-prefix',
      '/opt/node',
      '--channel',
      'conda-forge',
      `nodejs=${/\d+/.exec(official)?.[0]}`,
    ])
    writeFileSync(join(prefix, 'LICENSE'), condaLicences(prefix))
    rmSync(join(prefix, 'include'), { recursive: true })
  }
  return ensureImage(context, { name: official, from: debian, target: '/opt/node', path: `${SYSTEM_PATH}:/opt/node/bin`, fill })
}

export function dockerfileDefault(dockerfile: string, argument: string): string {
  const [, value] = new RegExp(`^ARG ${argument}=(\\S+)$`, 'm').exec(readFileSync(dockerfile, 'utf8')) ?? []
  if (value === undefined) throw new Error(`${dockerfile} has no default for ${argument}`)
  return value
}
