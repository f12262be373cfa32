/** Builds the image with buildah, as `docker build` would, and unpacks it. */
import { copyFileSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { commit } from '../../../../src/domain/config/version.ts'
import { debianImage, dockerfileDefault, nodeImage, suiteOf } from './base.ts'
import { imageFolder, podImage } from './image.ts'
import { root } from './inputs.ts'
import { machineSources } from './machine.ts'
import { type Buildah, buildahIn, run, type Print } from './run.ts'

/** So many images are kept, the newest: a branch's and that of where it came from. */
const MAX_CACHED = 3

const tagOf = (folder: string): string => `localhost/roomfence:${basename(folder)}`

async function unpack(buildah: Buildah, tag: string, folder: string): Promise<void> {
  const partial = `${folder}.partial`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true })
  const container = await buildah(['from', '--pull-never', tag])
  try {
    const mounted = await buildah(['mount', container])
    await run('cp', ['-a', mounted, join(partial, 'rootfs')])
    const { OCIv1 } = JSON.parse(await buildah(['inspect', '--type', 'image', tag])) as { OCIv1: { config: object } }
    writeFileSync(join(partial, 'config.json'), JSON.stringify(OCIv1.config, undefined, 2))
  } finally {
    await buildah(['rm', container])
  }
  renameSync(partial, folder)
}

/** Older images go, and what of them is in buildah's storage. */
async function prune(buildah: Buildah, cache: string): Promise<void> {
  const images = readdirSync(cache)
    .filter((name) => /^[0-9a-f]{12}$/.test(name))
    .map((name) => ({ folder: join(cache, name), builtMs: statSync(join(cache, name)).mtimeMs }))
    .toSorted((a, b) => b.builtMs - a.builtMs)
  for (const { folder } of images.slice(MAX_CACHED)) {
    rmSync(folder, { recursive: true, force: true })
    await buildah(['rmi', tagOf(folder)]).catch(() => '')
  }
}

/** `folder` is named by the hash of what goes in; there already: nothing is done. */
export async function buildImage(folder: string, print: Print): Promise<void> {
  if (existsSync(join(folder, 'config.json'))) return
  const startedMs = performance.now()
  const cache = dirname(folder)
  const buildah = buildahIn(cache)
  const base = dockerfileDefault(join(root, 'Dockerfile'), 'BASE_IMAGE')
  const { debian, buildArguments, caFile } = machineSources(suiteOf(base))
  const context = { buildah, archive: debian, folder: cache, print }
  const BASE_IMAGE = await debianImage(context, base)
  const NODE_IMAGE = await nodeImage(context, dockerfileDefault(join(root, 'Dockerfile'), 'NODE_IMAGE'), BASE_IMAGE)
  const args = [
    'bud',
    '--layers',
    ...([BASE_IMAGE, NODE_IMAGE].every((image) => image.startsWith('localhost/')) ? ['--pull-never'] : []),
    '--isolation',
    'chroot',
    '--network',
    'host',
    '--format',
    'oci',
    '--tag',
    tagOf(folder),
  ]
  const given = Object.entries({ ...buildArguments, BASE_IMAGE, NODE_IMAGE, ROOMFENCE_COMMIT: commit() }).flatMap(([name, value]) => [
    '--build-arg',
    `${name}=${value}`,
  ])
  const secret = caFile === undefined ? [] : ['--secret', `id=ca,src=${caFile}`]
  const onLine = (line: string): void => {
    if (/^(?:\[\d+\/\d+\] )?STEP /.test(line)) print(line.slice(0, 140))
  }
  await buildah([...args, ...given, ...secret, root], { onLine })
  await unpack(buildah, tagOf(folder), folder)
  await prune(buildah, cache)
  const bytes = Number((await run('du', ['-sbx', join(folder, 'rootfs')])).split('\t')[0])
  print(`built in ${Math.round((performance.now() - startedMs) / 1000)} s, ${Math.round(bytes / 1e6)} MB: ${folder}`)
}

/** @param archive `FILE:NAME:TAG` */
export async function exportImage(archive: string, sbomFile: string, print: Print): Promise<void> {
  const { rootfs } = await podImage()
  copyFileSync(join(rootfs, 'app/sbom.cdx.json'), sbomFile)
  print('writing the image archive')
  await buildahIn(imageFolder())(['push', '--quiet', tagOf(dirname(rootfs)), `oci-archive:${archive}`])
}
