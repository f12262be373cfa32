/** Extracts the usable parts of an invalid configuration: enough to find the node's state and to keep its workloads paused. Pure. */
import { parseDocument, stringify } from 'yaml'
import { type Environment, variableOf } from './environment.ts'
import { parseConfiguration } from './load.ts'
import { type Configuration } from './schema.ts'
import { valueAt } from './shape.ts'

const NEEDED = ['node', 'cluster', 'containment', 'observe', 'log', 'isDryRun', 'stateDirectory'] as const

export const UNKNOWN_NODE = 'unknown'

/** An inert agent sends nothing, so it never uses this address or key. */
const MINIMAL = {
  node: UNKNOWN_NODE,
  paths: [{ name: 'node', listenHost: '127.0.0.1', listenPort: 1 }],
  keys: { file: '/nonexistent' },
}

/** Keeps each part that is valid on its own, and uses the defaults for the others. */
export function remainsOf(text: string, environment: Environment): Configuration {
  const tree = treeOf(text)
  let remains = parseConfiguration(stringify(MINIMAL))
  for (const field of NEEDED) {
    const variables = Object.entries(environment).filter(([name]) => !name.startsWith('ROOMFENCE_') || name.startsWith(variableOf([field])))
    const value = valueAt(tree, [field])
    try {
      const part = parseConfiguration(
        stringify({ ...MINIMAL, ...(value !== undefined && { [field]: value }) }),
        Object.fromEntries(variables),
      )
      remains = { ...remains, [field]: part[field] }
    } catch {
      // This part is invalid. The caller reports the error of the whole file.
    }
  }
  return remains
}

/** The parser recovers from most syntax errors, so the rest of the file is still usable. */
function treeOf(text: string): unknown {
  try {
    return parseDocument(text, { merge: true, uniqueKeys: false, logLevel: 'silent' }).toJS()
  } catch {
    return {}
  }
}
