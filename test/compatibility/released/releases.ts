/** The files that each release shipped or wrote, one folder for each release. They are never edited. CONTRIBUTING.md says how to add a release. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Manifest, manifestsIn } from '../../integration/deploy/manifests.ts'

export const releases: readonly string[] = readdirSync(import.meta.dirname, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)

export const FIRST_RELEASE = 'aa9aaa2'

export const releasedPath = (release: string, file: string): string => join(import.meta.dirname, release, file)
export const releasedText = (release: string, file: string): string => readFileSync(releasedPath(release, file), 'utf8')
export const releasedLines = (release: string, file: string): readonly string[] => releasedText(release, file).trim().split('\n')

export const releasedManifests = (release: string): readonly Manifest[] =>
  ['deploy/crds', 'deploy', 'deploy/init'].flatMap((folder) =>
    readdirSync(releasedPath(release, folder))
      .filter((name) => name.endsWith('.yaml'))
      .flatMap((name) => manifestsIn(releasedText(release, `${folder}/${name}`))),
  )

export function shippedConfiguration(release: string): string {
  const data = releasedManifests(release).find(({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === 'roomfence')?.[
    'data'
  ] as Record<string, string>
  return data['roomfence.yaml'] ?? ''
}

/** The version of a release is the tag of the image that its DaemonSet runs. */
export const versionOf = (release: string): string =>
  /image: roomfence:(\S+)/.exec(releasedText(release, 'deploy/30-agent.yaml'))?.[1] ?? ''
