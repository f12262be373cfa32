/** Saves which pods serve storage, for the boot guard and for API server outages. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceContent } from '../../lib/disk/files.ts'
import { listAt, parseJson } from '../../lib/kubernetes/reading.ts'

const fileIn = (stateDirectory: string): string => join(stateDirectory, 'serving-pods.json')

export async function writeServing(stateDirectory: string, podUids: readonly string[]): Promise<void> {
  await replaceContent(fileIn(stateDirectory), JSON.stringify(podUids))
}

/** A missing or damaged file reads as empty. */
export async function readServing(stateDirectory: string): Promise<readonly string[]> {
  return listAt(parseJson(await readFile(fileIn(stateDirectory), 'utf8').catch(() => undefined))).map(String)
}
