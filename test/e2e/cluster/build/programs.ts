/**
 * The programs of a real control plane. Kubernetes and Helm come from conda-forge. etcd, kine and KubeVirt are built from Go modules.
 * All are kept in the cache. `KUBEBUILDER_ASSETS` (envtest's convention) names a folder to use instead.
 */
import { spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { accessSync, constants, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { cacheDirectory } from './cache.ts'
import { condaPrograms } from './conda.ts'

const DEFAULT_VERSION = '1.34.3'
/** CI tests the default. `ROOMFENCE_KUBERNETES` selects another version of conda-forge, or the compiled one. */
export const KUBERNETES_VERSION = process.env['ROOMFENCE_KUBERNETES'] || DEFAULT_VERSION
/** Newer than any on conda-forge. */
const COMPILED_VERSION = '1.36.2'
const isCompiled = KUBERNETES_VERSION === COMPILED_VERSION

interface Build {
  /** The folder of the module. */
  readonly source: 'kube' | 'kubeadm' | 'kubevirt' | 'kine'
  /** A program of another module, where `source` has none of its own. */
  readonly module?: string
  readonly ldflags: string
  readonly programs: readonly string[]
  readonly duration: string
}

const VERSION = 'k8s.io/component-base/version'
const kube: Build = {
  source: 'kube',
  ldflags: `-X ${VERSION}.gitVersion=v${COMPILED_VERSION} -X ${VERSION}.gitMajor=1 -X ${VERSION}.gitMinor=36 -X ${VERSION}.gitTreeState=clean`,
  programs: ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl'],
  duration: 'about 6 minutes on two cores',
}
const kubevirt: Build = {
  source: 'kubevirt',
  ldflags: '',
  programs: ['virt-controller', 'virt-api', 'kubevirt-objects'],
  duration: 'about 3 minutes on two cores',
}

/** conda-forge has only etcd 3.4, which fails the contract tests of watches. */
const etcd: Build = {
  source: 'kube',
  module: 'go.etcd.io/etcd/server/v3',
  ldflags: '',
  programs: ['etcd'],
  duration: 'about a minute on two cores',
}

/** The etcd API in front of PostgreSQL, for the tests of a control plane with one node in each room. */
const kine: Build = {
  source: 'kine',
  module: 'github.com/k3s-io/kine',
  ldflags: '',
  programs: ['kine'],
  duration: 'about 2 minutes on two cores',
}

/** Of the same version, and of the same packages: most of them are compiled already. */
const kubeadm: Build = {
  ...kube,
  source: 'kubeadm',
  module: 'k8s.io/kubernetes/cmd/kubeadm',
  programs: ['kubeadm'],
  duration: 'half a minute after kube-apiserver',
}

/** Gives the full path of a program by its name. */
type Programs = (name: string) => string

const programsAt =
  (places: ReadonlyMap<string, string>): Programs =>
  (name) => {
    const path = places.get(name)
    if (path === undefined) throw new Error(`no program ${name} was asked for`)
    return path
  }

const isExecutable = (path: string): boolean => {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

/** Same sources and flags, same name: an older build is never taken for a newer one. */
const binaryName = ({ source, module = '', ldflags, programs }: Build): string => {
  const directory = join(import.meta.dirname, source)
  const sources = readdirSync(directory).filter((file) => file.endsWith('.go'))
  const files = [join(directory, 'go.mod'), ...sources.toSorted().map((file) => join(directory, file))]
  const text = files.map((file) => readFileSync(file, 'utf8')).join('')
  const hash = createHash('sha256').update(`${text}${ldflags}\n`).digest('hex').slice(0, 12)
  return `${module === '' ? source : programs[0]}-${hash}`
}

const GET_GO = 'micromamba create --name go --channel conda-forge go=1.26; micromamba activate go'
const ALTERNATIVE = 'set KUBEBUILDER_ASSETS to a folder that has them; ROOMFENCE_SKIP_CLUSTER=1 skips these tests outside CI'

const compile = async (build: Build, target: string, print: (line: string) => void): Promise<void> => {
  if (spawnSync('go', ['version']).status !== 0)
    throw new Error(
      `the cluster tests need ${build.programs.join(', ')}: put Go 1.26 or newer on PATH (${GET_GO}) and they are built once (${build.duration}), ` +
        `or ${ALTERNATIVE}`,
    )
  print(`building ${build.programs.join(', ')} (${build.duration}, once)`)
  const partial = `${target}.${process.pid}`
  const args = ['build', '-v', '-trimpath', '-ldflags', `-s -w ${build.ldflags}`, '-o', partial, build.module ?? '.']
  const go = spawn('go', args, {
    cwd: join(import.meta.dirname, build.source),
    env: { ...process.env, CGO_ENABLED: '0', GOFLAGS: '-mod=readonly' },
    stdio: ['ignore', 'inherit', 'pipe'],
  })
  const recent: string[] = []
  let packages = 0
  createInterface({ input: go.stderr }).on('line', (line) => {
    recent.push(line)
    if (recent.length > 20) recent.shift()
    if (++packages % 200 === 0) print(`${packages} packages fetched or compiled`)
  })
  const stopGo = (): boolean => go.kill()
  process.once('exit', stopGo)
  const [code] = (await once(go, 'close')) as [number | null]
  process.removeListener('exit', stopGo)
  if (code !== 0) {
    rmSync(partial, { force: true })
    throw new Error(`go build of ${build.source} failed (code ${code}):\n${recent.join('\n')}`)
  }
  renameSync(partial, target)
  print(`built ${target}`)
}

const builtDirectory = async (build: Build, print: (line: string) => void): Promise<string> => {
  const bin = join(cacheDirectory(), 'bin')
  const name = binaryName(build)
  mkdirSync(bin, { recursive: true })
  if (!isExecutable(join(bin, name))) await compile(build, join(bin, name), print)
  for (const program of build.programs) {
    const link = join(bin, program)
    const fresh = `${link}.${process.pid}`
    rmSync(fresh, { force: true })
    symlinkSync(name, fresh)
    renameSync(fresh, link)
  }
  return bin
}

const printOnStderr = (line: string): void => void process.stderr.write(`control plane programs: ${line}\n`)

const fromConda = (version: string): string => condaPrograms(['kubernetes-server', 'kubernetes-client'], version, ALTERNATIVE)

const directoryOf = async (build: Build, print: (line: string) => void): Promise<string> =>
  build.ldflags === kube.ldflags && !isCompiled ? fromConda(KUBERNETES_VERSION) : builtDirectory(build, print)

export const helmProgram = (): Promise<string> =>
  Promise.resolve(process.env['HELM'] || join(condaPrograms(['kubernetes-helm'], '4.2.0', 'set HELM to the program'), 'helm'))

export const kineProgram = async (print: (line: string) => void = printOnStderr): Promise<string> =>
  join(await builtDirectory(kine, print), 'kine')

export const kubeadmProgram = async (print: (line: string) => void = printOnStderr): Promise<string> =>
  join(await directoryOf(kubeadm, print), 'kubeadm')

/** Always from conda-forge: the compiled version does not support Debian's containerd. */
export const kubeletProgram = (): string => join(fromConda(isCompiled ? DEFAULT_VERSION : KUBERNETES_VERSION), 'kubelet')

/** Finds or builds the programs. Errors say what is missing and what to do. */
export const controlPlanePrograms = async (isKubeVirtWanted: boolean, print: (line: string) => void = printOnStderr): Promise<Programs> => {
  const places = new Map<string, string>()
  const assets = process.env['KUBEBUILDER_ASSETS'] || undefined
  for (const build of isKubeVirtWanted ? [kube, etcd, kubevirt] : [kube, etcd]) {
    const missing = assets === undefined ? build.programs : build.programs.filter((program) => !isExecutable(join(assets, program)))
    // envtest's own folder stops at etcd, kube-apiserver and kubectl; these tests need controllers and a scheduler, too
    if (assets !== undefined && missing.length > 0 && build === kube)
      print(`KUBEBUILDER_ASSETS: ${assets} has no ${missing.join(', ')}; not used`)
    const directory = assets !== undefined && missing.length === 0 ? assets : await directoryOf(build, print)
    for (const program of build.programs) places.set(program, join(directory, program))
  }
  return programsAt(places)
}
