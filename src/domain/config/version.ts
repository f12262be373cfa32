/** Which version and commit of roomfence this is. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Defined by the build, because a bundle has neither package.json nor a checkout. */
declare const BUNDLE_VERSION: string | undefined
declare const BUNDLE_COMMIT: string | undefined

export function version(): string {
  if (typeof BUNDLE_VERSION === 'string') return BUNDLE_VERSION
  return (JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as { version: string }).version
}

/** The short commit, or `unknown` outside a checkout. An image build has no checkout, and passes it as ROOMFENCE_COMMIT. */
export function commit(checkout: string | URL = new URL('../../..', import.meta.url)): string {
  if (typeof BUNDLE_COMMIT === 'string') return BUNDLE_COMMIT
  const given = process.env['ROOMFENCE_COMMIT']
  if (given) return given
  const { status, stdout } = spawnSync('git', ['rev-parse', '--short=8', 'HEAD'], { cwd: checkout, encoding: 'utf8' })
  return status === 0 ? stdout.trim() : 'unknown'
}

/** A semantic version with the commit as build metadata, for example `0.2.0+c864772f`. */
export const fullVersion = (): string => `${version()}+${commit()}`

/** Locates a file of the npm package, from this module or from the package's bundle in dist/package. */
export const packageFile = (path: string): URL =>
  new URL(`${import.meta.url.endsWith('.ts') ? '../../..' : '../..'}/${path}`, import.meta.url)
