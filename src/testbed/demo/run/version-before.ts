/**
 * Loaded before an agent with `node --import`. While `<node>.before` exists beside the agent's configuration, it limits the agent to the first format,
 * like an older version. It edits the program's text, because the product has no such switch.
 */
import { existsSync } from 'node:fs'
import nodeModule, { type LoadFnOutput, type LoadHook } from 'node:module'
import { isMainThread } from 'node:worker_threads'

const SPOKEN = /\bleast:\s*1,\s*most:\s*\d+/g

function older(loaded: LoadFnOutput): LoadFnOutput {
  const { source } = loaded
  if (source === undefined || source === null) return loaded
  const text = typeof source === 'string' ? source : new TextDecoder().decode(source)
  const edited = text.replaceAll(SPOKEN, 'least: 1, most: 1')
  return edited === text ? loaded : { ...loaded, source: edited }
}

/** Node 20 has no synchronous hooks. It loads this file again in a thread and calls this export. */
export const load: LoadHook = async (url, context, nextLoad) => older(await nextLoad(url, context))

const configuration = process.argv[process.argv.indexOf('--config') + 1] ?? ''

if (isMainThread && existsSync(configuration.replace(/\.yaml$/, '.before'))) {
  if (nodeModule.registerHooks === undefined) nodeModule.register(import.meta.url)
  else nodeModule.registerHooks({ load: (url, context, nextLoad) => older(nextLoad(url, context)) })
}
