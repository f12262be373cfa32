/** Imports follow the layers of docs/architecture.md. The linter checks for cycles. */
import { posix } from 'node:path'
import { expect, test } from 'vitest'
import { modulesIn, textOf } from './files.ts'
import { importsOf } from './imports.ts'

/** Each layer imports only itself and the layers before it. */
const LAYERS = ['lib', 'consensus', 'domain', 'report', 'app', 'testbed']

/** Loads the demo and the simulator on demand. The image's bundle leaves both out. */
const TESTBED_COMMANDS = 'src/app/cli/testbed-commands.ts'

/** These decide, and use no module of Node. */
const PURE = /^src\/(?:consensus\/protocol|domain\/(?:proofs|scheduling|failover\/plan|drbd\/replicas)|report\/conditions)\//

const layerOf = (file: string): number => LAYERS.findIndex((layer) => file.startsWith(`src/${layer}/`))

function forbiddenImports(file: string, text: string): readonly string[] {
  if (layerOf(file) === -1) return [`${file} is in no layer`]
  const highest = file === TESTBED_COMMANDS ? LAYERS.length : layerOf(file)
  const isForbidden = (specifier: string): boolean => {
    if (!specifier.startsWith('.')) return specifier.startsWith('node:') && PURE.test(file)
    const layer = layerOf(posix.join(posix.dirname(file), specifier))
    return layer === -1 || layer > highest
  }
  return importsOf(text)
    .filter(isForbidden)
    .map((specifier) => `${file} imports ${specifier}`)
}

test('no module imports from a higher layer', () => {
  const modules = modulesIn('src').filter((file) => !file.endsWith('.test.ts'))
  expect(modules.flatMap((file) => forbiddenImports(file, textOf(file)))).toEqual([])
})

test.each([
  ['a higher layer', 'src/lib/exec.ts', `import type { X } from '../domain/plugin.ts'`],
  ['the testbed', 'src/app/agent/agent.ts', `const x = await import('../../testbed/sim/command.ts')`],
  ['a test', 'src/lib/exec.ts', `export { x } from '../support/known.ts'`],
  ['Node in the protocol', 'src/consensus/protocol/step.ts', `import { readFileSync } from 'node:fs'`],
])('reports an import of %s', (_, file, text) => {
  expect(forbiddenImports(file, text)).toHaveLength(1)
})
