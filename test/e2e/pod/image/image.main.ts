/** Builds the image before the tests, and says where it lies: `node test/e2e/pod/image/image.main.ts`. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { buildImage } from './build.ts'
import { imageFolder } from './image.ts'
import { imageHash } from './inputs.ts'
import { isInstalled } from './run.ts'

const print = (line: string): void => void process.stderr.write(`image: ${line}\n`)
try {
  if (process.getuid?.() !== 0 || !isInstalled('buildah')) throw new Error('building the image needs root and buildah')
  mkdirSync(imageFolder(), { recursive: true })
  const folder = join(imageFolder(), imageHash())
  await buildImage(folder, print)
  process.stdout.write(`${folder}\n`)
} catch (error) {
  print(error instanceof Error ? error.message : String(error))
  process.exitCode = 1
}
