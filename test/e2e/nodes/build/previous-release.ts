/** The release that the scenario `upgrade` starts from. Its image and chart are built from a checkout, by that checkout's own code. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PodImage } from '../../pod/image/image.ts'

export const PREVIOUS_CHECKOUT = process.env['ROOMFENCE_PREVIOUS'] ?? ''

export const previousVersion = (): string =>
  (JSON.parse(readFileSync(join(PREVIOUS_CHECKOUT, 'package.json'), 'utf8')) as { readonly version: string }).version

export async function previousImage(): Promise<PodImage> {
  const { podImage } = (await import(join(PREVIOUS_CHECKOUT, 'test/e2e/pod/image/image.ts'))) as {
    readonly podImage: () => Promise<PodImage>
  }
  return podImage()
}
