/** The embedded API server with a whole cluster in it, in a process of its own: what it costs is not its client's. Talks to its parent. */
import { startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { UNFENCE_ANNOTATION } from '../../../src/domain/failover/fence/names.ts'
import { allManifests, applyManifests } from '../../integration/deploy/manifests.ts'
import { countRequests, type RequestCount } from '../node/asked.ts'
import { roomOf } from '../node/simulated-peers.ts'
import {
  annotateNode,
  type ClusterSize,
  createObjects,
  nodeNames,
  type Replaced,
  replaceWhatGoes,
  startKubelets,
} from './cluster-objects.ts'

/** `lose`: the nodes of the other room; requests are counted from then on. `report`: what was since. `unfence`: an operator asks for it on each of them. */
export type Order = 'lose' | 'report' | 'bring-back' | 'unfence'

export interface Report extends Replaced {
  /** How often the agent asked for what, but its probe. */
  readonly asked: readonly (readonly [string, number])[]
  readonly processorMs: number
}

export interface Served {
  readonly url: string
  readonly caPem: string
}

const size = JSON.parse(process.argv[2] ?? '') as ClusterSize
const server = await startApiServer({ tokens: { agent: { name: 'agent', groups: ['system:masters'] } }, collectsGarbage: false })
const { url, caPem, store } = server
await applyManifests({ url, caPem, token: 'agent' }, allManifests())
createObjects(store, size)
const names = nodeNames(size.nodes)
const survivors = names.filter((_, index) => roomOf(index) === roomOf(0))
const isToBeLost = (name: string): boolean => !survivors.includes(name)
const replaced = replaceWhatGoes(store, survivors)
const kubelets = startKubelets(store, names, isToBeLost)
let requests: RequestCount | undefined
let usedBefore = process.cpuUsage()

function reportNow(): Report {
  const { user, system } = process.cpuUsage(usedBefore)
  return { ...replaced(), asked: [...(requests?.asked ?? [])], processorMs: (user + system) / 1_000 }
}

process.on('message', (order: Order) => {
  switch (order) {
    case 'lose':
      requests = countRequests()
      usedBefore = process.cpuUsage()
      return kubelets.lose()
    case 'bring-back':
      return kubelets.bringBack()
    case 'unfence':
      for (const name of names.filter(isToBeLost)) annotateNode(store, name, UNFENCE_ANNOTATION, 'true,operator')
      return undefined
    case 'report':
      process.send?.(reportNow())
      return undefined
    default:
      return order satisfies never
  }
})
process.on('disconnect', () => process.exit())
process.send?.({ url, caPem } satisfies Served)
