/**
 * `npm run build`: writes the image's bundle to dist and the npm package's programs to dist/package. With `package`, only the latter.
 * package.json compiles this file first, so it runs on any supported Node.
 */
import { fileURLToPath } from 'node:url'
import { buildBundle, buildPackage, writeSbom } from './build.ts'

const dist = fileURLToPath(new URL('../dist/', import.meta.url))

await buildPackage(`${dist}package`)
if (process.argv[2] !== 'package') {
  writeSbom(`${dist}sbom.cdx.json`, await buildBundle(`${dist}roomfence.mjs`))
  process.stdout.write(`${dist}roomfence.mjs\n`)
}
