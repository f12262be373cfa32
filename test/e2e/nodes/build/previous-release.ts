/** The release that the scenario `upgrade` starts from. Its image and chart are built from a checkout, by that checkout's own code. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PodImage } from '../../pod/image/image.ts'

export const PREVIOUS_CHECKOUT = process.env['ROOMFENCE_PREVIOUS'] ?? ''

export const previousVersion = (): string =>
  (JSON.parse(readFileSync(join(PREVIOUS_CHECKOUT, 'package.json'), 'utf8')) as { readonly version: string }).version

export async function previousImage(): Promise<PodImage> {
  // Up to 0.2.0, the suite was not in the folder e2e.
  const suite = existsSync(join(PREVIOUS_CHECKOUT, 'test/e2e')) ? 'e2e/pod' : 'pod'
  const { podImage } = (await import(join(PREVIOUS_CHECKOUT, 'test', suite, 'image/image.ts'))) as {
    readonly podImage: () => Promise<PodImage>
  }
  return podImage()
}
