/** The bundle: it starts under the Node of the lockfile, and holds what runs on a cluster and nothing else. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { buildBundle, writeSbom } from '../../../deploy/build.ts'
import { commit } from '../../../src/domain/config/version.ts'
import { imageFlags } from '../../support/image-flags.ts'

describe('the bundle', () => {
  let folder = ''
  let files: readonly string[] = []
  let metafile: Awaited<ReturnType<typeof buildBundle>>
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'roomfence-bundle-'))
    metafile = await buildBundle(join(folder, 'roomfence.mjs'))
    files = Object.keys(metafile.inputs)
  })
  afterAll(() => {
    rmSync(folder, { recursive: true })
  })
  const flags = imageFlags()
  const run = (parameters: readonly string[], environment: Record<string, string> = {}) =>
    spawnSync(process.execPath, [...flags, join(folder, 'roomfence.mjs'), ...parameters], {
      encoding: 'utf8',
      cwd: folder,
      env: { PATH: '/usr/bin', ...environment },
    })

  test('starts with --help and lists the commands', () => {
    const { status, stdout, stderr } = run(['--help'])
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' })
    expect(stdout).toMatch(/\bagent\b[^]*\bwitness\b[^]*\binit\b/)
  })

  test('has only ASCII, because one other character makes V8 keep the whole source at twice its size', () => {
    expect(readFileSync(join(folder, 'roomfence.mjs'), 'utf8').match(/.{0,40}\P{ASCII}/gu) ?? []).toEqual([])
  })

  test('prints the version of the package', () => {
    const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as { version: string }
    expect(run(['--version'])).toMatchObject({ status: 0, stdout: `${version}+${commit()}\n` })
  })

  test.each(['agent', 'witness'])('loads the whole %s and stops at a missing configuration', (command) => {
    const { status, stderr } = run([command, '--config', '/nonexistent'])
    expect(status).toBe(1)
    expect(stderr).toContain('/nonexistent: saw ENOENT')
  })

  test('omits the demo and the simulator, and says so', () => {
    expect(files.filter((file) => file.startsWith('src/testbed/'))).toEqual([])
    expect(files).toContain('src/app/agent/agent.ts')
    expect(run(['demo'])).toMatchObject({ status: 1, stderr: expect.stringContaining('run it from a checkout') as string })
  })

  test('has no credential plugins, which no pod uses', () => {
    expect(files.filter((file) => /^node_modules\/(?:openid-client|@kubernetes\/client-node\/dist\/config\.js)/.test(file))).toEqual([])
  })

  test('fills V8’s compile cache with the image’s flags', () => {
    expect(flags).toEqual(['--optimize-for-size', '--v8-pool-size=1', '--no-concurrent-recompilation', '--no-concurrent-sparkplug'])
    const cache = join(folder, 'cache')
    run(['agent', '--config', '/nonexistent'], { NODE_COMPILE_CACHE: cache })
    expect(readdirSync(cache)).toHaveLength(1)
  })

  test('loads no Node module that the agent does not use', () => {
    const listed = `data:text/javascript,process.on('exit', () => console.log(process.moduleLoadList.join(' ')))`
    const args = [...flags, '--import', listed, join(folder, 'roomfence.mjs'), 'agent', '--config', '/nonexistent']
    const { stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    expect(stdout).toContain('NativeModule https')
    expect(['undici', 'http2', 'webcrypto', 'webstreams'].filter((name) => stdout.includes(name))).toEqual([])
  })

  const packagesIn = (): readonly string[] => {
    const packages = new Set(files.flatMap((file) => /^node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? []))
    expect(packages.size).toBeGreaterThan(5)
    return [...packages].toSorted()
  }

  test('comes with the licences of its contents', () => {
    const licences = readFileSync(join(folder, 'licences.txt'), 'utf8')
    expect(packagesIn().filter((name) => !licences.includes(`\n${name} `) && !licences.startsWith(`${name} `))).toEqual([])
  })

  test('comes with an SBOM of its contents and of Node', () => {
    interface Component {
      readonly group?: string
      readonly name: string
      readonly version: string
      readonly purl: string
    }
    const file = join(folder, 'sbom.cdx.json')
    writeSbom(file, metafile)
    const sbom = JSON.parse(readFileSync(file, 'utf8')) as { bomFormat: string; components: readonly Component[] }
    expect(sbom.bomFormat).toBe('CycloneDX')
    const named = sbom.components.map(({ group, name }) => (group === undefined ? name : `${group}/${name}`))
    expect(named.toSorted()).toEqual([...packagesIn(), 'node'].toSorted())
    expect(sbom.components.find(({ name }) => name === 'node')?.purl).toBe(`pkg:generic/node@${process.versions.node}`)
  })
})
