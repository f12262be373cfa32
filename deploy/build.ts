/** Builds the two forms of the program: a small bundle for the image, and the complete one for the npm package (docs/develop/decisions.md, "Bundles"). */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type BuildOptions, type Metafile, type Plugin } from 'esbuild'
import { commit } from '../src/domain/config/version.ts'

const root = fileURLToPath(new URL('..', import.meta.url))

/**
 * Wraps a built-in module so that unused exports stay lazy. A plain `import` evaluates all of them, and `node:http` alone then loads
 * all of fetch into memory.
 */
function builtinModule(path: string): string {
  const builtin = process.getBuiltinModule(path) as object
  const names = Object.getOwnPropertyNames(builtin).filter((name) => /^\w+$/.test(name) && name !== 'default')
  const exported = names.map((name) => `export const ${name} = /* @__PURE__ */ (() => builtin.${name})()`)
  return [`const builtin = process.getBuiltinModule('${path}')`, 'export default builtin', ...exported].join('\n')
}

/** Leaves out of the image what no pod needs. */
const leftOut: Plugin = {
  name: 'left-out',
  setup(builder) {
    builder.onResolve({ filter: /^\.\.\/\.\.\/testbed\// }, ({ path }) => ({ path, namespace: 'left-out' }))
    // Credential plugins: a pod has its service account, and they would be more than half of the bundle.
    builder.onResolve({ filter: /^@kubernetes\/client-node\/dist\/config\.js$/ }, ({ path }) => ({ path, namespace: 'no-plugins' }))
    builder.onLoad({ filter: /.*/, namespace: 'no-plugins' }, () => ({
      contents: `export class KubeConfig {
        constructor() { throw new Error('this kubeconfig asks for a credential plugin, and the bundle has none: use a token or a certificate') }
      }`,
    }))
    builder.onResolve({ filter: /^node:/ }, ({ path, kind }) => (kind === 'import-statement' ? { path, namespace: 'builtin' } : undefined))
    builder.onLoad({ filter: /.*/, namespace: 'builtin' }, ({ path }) => ({ contents: builtinModule(path) }))
    // node-fetch's polyfill for web streams. The agent uses none, and the polyfill's feature test alone loads Node's own.
    builder.onLoad({ filter: /fetch-blob[/\\]streams\.cjs$/ }, () => ({ contents: '' }))
    // Zod's messages in fifty languages: the configuration has its own.
    builder.onResolve({ filter: /\/locales\/index\.js$/ }, ({ path }) => ({ path, namespace: 'no-locales' }))
    builder.onLoad({ filter: /.*/, namespace: 'no-locales' }, () => ({ contents: 'export {}' }))
    builder.onLoad({ filter: /.*/, namespace: 'left-out' }, () => ({
      contents: `const absent = async () => { throw new Error('this command is not in the bundle: use the npm package, or run it from a checkout') }
        export { absent as demo, absent as simulate }`,
    }))
  },
}

/** Only the credential plugins of client-node are used. Its HTTP client is large and does not load on Node 20. */
const withoutUndici: Plugin = {
  name: 'without-undici',
  setup(builder) {
    builder.onResolve({ filter: /^undici$/ }, ({ path }) => ({ path, namespace: 'no-undici' }))
    builder.onLoad({ filter: /.*/, namespace: 'no-undici' }, () => ({ contents: 'module.exports = {}' }))
  },
}

const packageOf = (file: string): string | undefined => /^node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1]

/** The licence texts of the bundled packages. */
function licencesOf(files: readonly string[]): string {
  const packages = [...new Set(files.flatMap((file) => packageOf(file) ?? []))].toSorted()
  return packages
    .map((name) => {
      const folder = join(root, 'node_modules', name)
      const { version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { version: string; license?: string }
      const texts = readdirSync(folder).filter((file) => /^(?:licen[cs]e|copying|notice)/i.test(file))
      const shown = texts.map((file) => readFileSync(join(folder, file), 'utf8').trim())
      return `${name} ${version} (${license ?? 'no licence named'})\n\n${shown.join('\n\n')}\n`
    })
    .join(`\n${'-'.repeat(80)}\n\n`)
}

const versionOfPackage = (): string => (JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }).version

interface Sbom {
  readonly components: readonly { readonly 'bom-ref'?: string; readonly name: string }[]
  readonly dependencies: readonly { readonly ref: string; readonly dependsOn?: readonly string[] }[]
}

/** Lists the bundled packages without the build's stubs. It adds the image's Node, which scanners do not find. */
export function writeSbom(file: string, metafile: Metafile, hasNode = true): void {
  const inputs = `${file}.inputs`
  writeFileSync(inputs, JSON.stringify(metafile))
  const generator = join(root, 'node_modules/.bin/cyclonedx-esbuild')
  execFileSync(process.execPath, [generator, '--output-reproducible', '--output-file', file, inputs], {
    cwd: root,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  rmSync(inputs)
  const sbom = JSON.parse(readFileSync(file, 'utf8')) as Sbom
  const standIns = new Set(
    sbom.components.flatMap(({ name, 'bom-ref': ref }) => (name.startsWith('VirtualComponent ') && ref ? [ref] : [])),
  )
  const isReal = (ref: string | undefined): boolean => ref === undefined || !standIns.has(ref)
  const version = process.versions.node
  const node = {
    type: 'platform',
    name: 'node',
    version,
    purl: `pkg:generic/node@${version}`,
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
  }
  const complete = {
    ...sbom,
    components: [...sbom.components.filter((one) => isReal(one['bom-ref'])), ...(hasNode ? [node] : [])],
    dependencies: sbom.dependencies
      .filter(({ ref }) => isReal(ref))
      .map((one) => (one.dependsOn ? { ...one, dependsOn: one.dependsOn.filter(isReal) } : one)),
  }
  writeFileSync(file, `${JSON.stringify(complete, undefined, 2)}\n`)
}

/** Writes the image's bundle, its worker threads and the licences. Returns the bundle's inputs. */
export async function buildBundle(outfile: string): Promise<Metafile> {
  mkdirSync(dirname(outfile), { recursive: true })
  await bundled('src/domain/containment/pet-worker.ts', join(dirname(outfile), 'pet-worker.mjs'))
  await bundled('src/lib/observe/http-worker.ts', join(dirname(outfile), 'http-worker.mjs'))
  const metafile = await bundled('src/app/cli/main.ts', outfile)
  writeFileSync(join(dirname(outfile), 'licences.txt'), licencesOf(Object.keys(metafile.inputs)))
  return metafile
}

/**
 * Writes the programs of the npm package, with demo, simulator and credential plugins. Each command loads only its own chunks. The programs that run as
 * threads or child processes are self-contained.
 */
export async function buildPackage(outdir: string): Promise<Metafile> {
  rmSync(outdir, { recursive: true, force: true })
  const options = { ...commonOptions(), outdir, outExtension: { '.js': '.mjs' } }
  const helpers = {
    'pet-worker': 'src/domain/containment/pet-worker.ts',
    'http-worker': 'src/lib/observe/http-worker.ts',
    'version-before': 'src/testbed/demo/run/version-before.ts',
    ...Object.fromEntries(
      ['nodes/supervisor', 'storage/kernel', 'storage/driven-kernel', 'storage/events2', 'vm/vm'].map((name) => [
        name,
        `src/testbed/stand-ins/${name}.ts`,
      ]),
    ),
  }
  await build({ ...options, entryPoints: helpers })
  const entryPoints = { roomfence: 'src/app/cli/main.ts', 'sweep-worker': 'src/testbed/sim/sweep/sweep-worker.ts' }
  const { metafile } = await build({ ...options, entryPoints, splitting: true, metafile: true, plugins: [withoutUndici] })
  writeFileSync(join(outdir, 'licences.txt'), licencesOf(Object.keys(metafile.inputs)))
  return metafile
}

const commonOptions = (): BuildOptions => ({
  absWorkingDir: root,
  bundle: true,
  platform: 'node',
  target: 'node20',
  inject: ['deploy/node-20.ts'],
  format: 'esm',
  minify: true,
  legalComments: 'none',
  define: { BUNDLE_VERSION: JSON.stringify(versionOfPackage()), BUNDLE_COMMIT: JSON.stringify(commit(root)) },
  // CommonJS packages inside an ES module still call `require`.
  banner: { js: `import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);` },
  logLevel: 'warning',
})

async function bundled(entry: string, outfile: string): Promise<Metafile> {
  // The source map gives file and line for a stack trace. The sources are in the checkout.
  const sourceMap = { sourcemap: 'external', sourcesContent: false } as const
  const { metafile } = await build({ ...commonOptions(), ...sourceMap, entryPoints: [entry], outfile, metafile: true, plugins: [leftOut] })
  return metafile
}
