/** Imports point one way. */
import { posix } from 'node:path'
import { describe, expect, test } from 'vitest'
import { modulesIn, textOf } from './files.ts'
import { circles, importsOf, wrongImports } from './imports.ts'
import { mayImport } from './table.ts'

describe('the direction of imports', () => {
  test('no module imports against it', () => {
    expect(modulesIn('src').flatMap((file) => wrongImports(file, textOf(file)))).toEqual([])
  })

  test('has no circles', () => {
    expect(circles(mayImport)).toEqual([])
    expect(circles({ a: ['b'], b: ['c'], c: ['a'], d: ['a'] })).toEqual(['a', 'b', 'c'])
  })

  test('leads from the simulator only to folders whose commits begin a new part of a sweep', () => {
    const [, listed = ''] = /^const simulated = \[([^\]]+)\]/m.exec(textOf('src/testbed/sim/command.ts')) ?? []
    const simulated = [...listed.matchAll(/'([^']+)'/g)].map(([, folder]) => folder)
    const imported = modulesIn('src/testbed/sim')
      .filter((file) => !file.endsWith('.test.ts'))
      .flatMap((file) => importsOf(textOf(file)).map((specifier) => posix.join(posix.dirname(file), specifier)))
      .filter((target) => target.startsWith('src/'))
    expect(simulated).toContain('src/testbed/sim')
    expect(imported.filter((target) => !simulated.some((folder) => target.startsWith(`${folder}/`)))).toEqual([])
  })

  test('names only folders that there are', () => {
    const modules = modulesIn('src')
    const isThere = (folder: string) => modules.some((file) => file === folder || file.startsWith(`${folder}/`))
    expect(Object.keys(mayImport).filter((folder) => !isThere(folder))).toEqual([])
    expect(
      Object.values(mayImport)
        .flat()
        .filter((folder) => !(folder in mayImport)),
    ).toEqual([])
  })
})

describe('a module that leaves the direction is seen', () => {
  const broken: readonly (readonly [string, string, string, string])[] = [
    ['the protocol that imports an adapter', 'src/protocol/step.ts', `import { x } from '../kubernetes/client.ts'`, 'src/kubernetes'],
    ['a type alone', 'src/protocol/step.ts', `import type { X } from '../storage/drbd/model.ts'`, 'src/storage/drbd'],
    ['the protocol that imports Node', 'src/protocol/step.ts', `import { readFileSync } from 'node:fs'`, 'node:fs'],
    ['an adapter that imports the agent', 'src/evidence/transport.ts', `import {\n  x,\n  y,\n} from '../agent/loop.ts'`, 'src/agent'],
    ['the product that imports the demo', 'src/agent/agent.ts', `export { x } from '../testbed/demo/demo.ts'`, 'src/testbed/demo'],
    [
      'the product that imports the simulator',
      'src/failover/plan/plan.ts',
      `const x = await import('../../testbed/sim/world.ts')`,
      'src/testbed/sim',
    ],
    ['anyone who imports the commands', 'src/agent/agent.ts', `import '../cli/main.ts'`, 'src/cli'],
    [
      'the observer that asks an agent',
      'src/testbed/stand-ins/observer/judge.ts',
      `import { step } from '../../../protocol/step.ts'`,
      'src/protocol',
    ],
    ['a module that imports a test', 'src/witness/server.ts', `import { suite } from '../../test/contract/witness.ts'`, 'test/contract'],
    ['a new folder', 'src/helpers/x.ts', '', 'not in the table'],
  ]
  test.each(broken)('%s', (_name, file, text, part) => {
    const wrong = wrongImports(file, text)
    expect(wrong).toHaveLength(1)
    expect(wrong[0]).toContain(part)
  })

  test('what the direction allows is left alone', () => {
    expect(wrongImports('src/agent/agent.ts', `import { step } from '../protocol/step.ts'\nimport { z } from 'zod'`)).toEqual([])
    expect(
      wrongImports('src/storage/drbd/survivor.takeover.test.ts', `import { x } from '../../testbed/stand-ins/storage/pair.ts'`),
    ).toEqual([])
    expect(importsOf(`// from 'here'\nconst text = "import x from 'y'"\n`)).toEqual([])
  })
})
