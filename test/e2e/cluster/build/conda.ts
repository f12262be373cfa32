/** Installs programs from conda-forge into the cache, once. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { cacheDirectory } from './cache.ts'

const GET_MICROMAMBA = 'bash <(curl -L https://micro.mamba.pm/install.sh)'

// A prefix cannot be renamed into place, so a marker shows that it is complete.
const INSTALL = `prefix=$1; shift
[ -e "$prefix/complete" ] && exit
rm -rf "$prefix"
micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "$@" && touch "$prefix/complete"`

/**
 * @param alternative what a user without micromamba can do instead
 * @returns the folder of the programs
 */
export const condaPrograms = (
  packages: readonly [string, ...string[]],
  version: string,
  alternative: string,
  parent = cacheDirectory(),
): string => {
  const prefix = join(parent, 'conda', `${packages[0]}-${version}`)
  if (existsSync(join(prefix, 'complete'))) return join(prefix, 'bin')
  const wanted = packages.map((name) => `${name}=${version}`)
  if (spawnSync('micromamba', ['--version']).status !== 0)
    throw new Error(`these tests need ${wanted.join(', ')} from conda-forge: put micromamba on PATH (${GET_MICROMAMBA}), or ${alternative}`)
  process.stderr.write(`installing ${wanted.join(', ')} from conda-forge (once)\n`)
  mkdirSync(dirname(prefix), { recursive: true })
  const { status, stderr } = spawnSync('flock', [`${prefix}.lock`, 'sh', '-c', INSTALL, 'sh', prefix, ...wanted], { encoding: 'utf8' })
  if (status !== 0) throw new Error(`micromamba could not install ${wanted.join(', ')}:\n${stderr}`)
  return join(prefix, 'bin')
}
