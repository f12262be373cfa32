/** Which version of roomfence this is. */
import { readFileSync } from 'node:fs'

/** Defined by the build, because the image has no package.json. */
declare const BUNDLE_VERSION: string | undefined

export function version(): string {
  if (typeof BUNDLE_VERSION === 'string') return BUNDLE_VERSION
  return (JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')) as { version: string }).version
}
