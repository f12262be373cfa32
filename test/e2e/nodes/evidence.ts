/** Keeps what explains a failed scenario: the nodes' journals, the logs of all pods and of the control plane, and the cluster's objects. */
import { cpSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Lab } from './lab/real-nodes.ts'

const QUERIES = {
  'pods.txt': 'get pods -A -o wide',
  'nodes.yaml': 'get nodes -o yaml',
  'fences.yaml': 'get fences -o yaml',
  'events.txt': 'get events -A --sort-by=.lastTimestamp',
}

/** @returns the folder */
export async function keepEvidence({ cluster, runs }: Lab): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-nodes-evidence-'))
  cpSync(join(cluster.keeper.directory, 'logs'), folder, { recursive: true })
  writeFileSync(join(folder, 'runs.json'), JSON.stringify({ timeOriginMs: performance.timeOrigin, runs: runs() }, undefined, 2))
  for (const [file, query] of Object.entries(QUERIES))
    writeFileSync(join(folder, file), await cluster.kubectl(...query.split(' '), '--request-timeout=20s').catch(String))
  return folder
}
