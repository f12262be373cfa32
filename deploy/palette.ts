/** `npm run palette`: builds a pack and a profile for Spectro Cloud Palette from the chart. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { crc32, deflateSync } from 'node:zlib'
import { parse, parseDocument, stringify } from 'yaml'
import { createProgram } from '../src/app/cli/options.ts'
import { chartDirectory, helm } from './render.ts'

const root = fileURLToPath(new URL('..', import.meta.url))
const NAME = 'roomfence'

export interface Pack {
  readonly version: string
  /** The image of roomfence, without a tag. */
  readonly image: string
  /** The text of values.yaml. */
  readonly chartValues: string
}

/** Palette makes the namespace: agents control the host, so Pod Security must let privileged pods in. */
export function packValues({ version, image, chartValues }: Pack): string {
  const values = parseDocument(chartValues)
  values.setIn(['image', 'repository'], image)
  const pack = {
    namespace: NAME,
    namespaceLabels: { [NAME]: 'pod-security.kubernetes.io/enforce=privileged' },
    content: { images: [{ image: `${image}:${version}` }] },
    // After storage and KubeVirt.
    'spectrocloud.com/install-priority': '20',
  }
  const chart = values.toString({ lineWidth: 0 }).replaceAll(/^(?=.)/gm, '    ')
  return `${stringify({ pack }, { lineWidth: 0 })}charts:\n  ${NAME}:\n${chart}`
}

export const packJson = ({ version }: Pick<Pack, 'version'>): object => ({
  addonType: 'system app',
  charts: [`charts/${NAME}-${version}.tgz`],
  cloudTypes: ['all'],
  displayName: NAME,
  kubeManifests: [],
  layer: 'addon',
  name: NAME,
  version,
})

/** To be imported: Profiles, Import Cluster Profile. */
export const profileOf = (pack: Pack, registry: string): object => ({
  metadata: { name: NAME, description: 'Safe fencing of server rooms', labels: {} },
  spec: {
    version: pack.version,
    template: {
      type: 'add-on',
      cloudType: 'all',
      packs: [
        {
          name: NAME,
          type: 'oci',
          layer: 'addon',
          version: pack.version,
          tag: pack.version,
          values: packValues(pack),
          registry: { metadata: { name: registry, kind: 'oci', providerType: 'pack' } },
        },
      ],
    },
    variables: [],
  },
})

const SIDE = 64
const [WALL, LIT, DARK] = [0xff, 0x30, 0xb0]

/** Palette requires a logo. This one shows two rooms and a wall. */
export function logo(): Buffer {
  const row = Buffer.from([0, ...Array.from({ length: SIDE }, (_, x) => (Math.abs(x - SIDE / 2) < 3 ? WALL : x < SIDE / 2 ? LIT : DARK))])
  const head = Buffer.alloc(13)
  head.writeUInt32BE(SIDE, 0)
  head.writeUInt32BE(SIDE, 4)
  // Eight bits of grey.
  head[8] = 8
  const pixels = deflateSync(Buffer.concat(Array.from({ length: SIDE }, () => row)))
  const signature = Buffer.from([0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a])
  return Buffer.concat([signature, chunk('IHDR', head), chunk('IDAT', pixels), chunk('IEND', Buffer.alloc(0))])
}

function chunk(type: string, data: Buffer): Buffer {
  const body = Buffer.concat([Buffer.from(type, 'latin1'), data])
  const [length, check] = [Buffer.alloc(4), Buffer.alloc(4)]
  length.writeUInt32BE(data.length)
  check.writeUInt32BE(crc32(body))
  return Buffer.concat([length, body, check])
}

interface PaletteOptions {
  readonly image: string
  readonly registry: string
}

function writePack({ image, registry }: PaletteOptions): void {
  const { version } = parse(readFileSync(`${chartDirectory}/Chart.yaml`, 'utf8')) as { readonly version: string }
  const pack = { version, image, chartValues: readFileSync(`${chartDirectory}/values.yaml`, 'utf8') }
  const out = `${root}dist/palette`
  const folder = `${out}/${NAME}`
  rmSync(out, { recursive: true, force: true })
  mkdirSync(`${folder}/charts`, { recursive: true })
  helm(process.env['HELM'] || 'helm', ['package', chartDirectory, '--destination', `${folder}/charts`])
  writeFileSync(`${folder}/pack.json`, `${JSON.stringify(packJson(pack), undefined, 2)}\n`)
  writeFileSync(`${folder}/values.yaml`, packValues(pack))
  writeFileSync(`${folder}/logo.png`, logo())
  cpSync(`${root}docs/install.md`, `${folder}/README.md`)
  writeFileSync(`${out}/profile.json`, `${JSON.stringify(profileOf(pack, registry), undefined, 2)}\n`)
  const archive = `${NAME}-${version}.tar.gz`
  const { status, stderr } = spawnSync('tar', ['-czf', archive, NAME], { cwd: out, encoding: 'utf8' })
  if (status !== 0) throw new Error(`tar: ${stderr}`)
  process.stdout.write(`dist/palette/${archive}: push it to your registry\ndist/palette/profile.json: import it in Palette\n`)
}

if (import.meta.main)
  await createProgram('palette')
    .description("make a pack and a profile for Spectro Cloud's Palette")
    .requiredOption('--image <name>', 'where the image of roomfence is, without its tag')
    .requiredOption('--registry <name>', "the pack registry, as Palette's settings call it")
    .action(writePack)
    .parseAsync()
