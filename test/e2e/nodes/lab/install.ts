/** Installs roomfence by typing the commands of docs/install.md. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { defaultTimings } from '../../../../src/consensus/protocol/timings.ts'
import { root } from '../../pod/image/inputs.ts'
import { allBlocks } from '../../../support/page-blocks.ts'
import { stretched } from '../../../support/timing.ts'
import { PREVIOUS_CHECKOUT } from '../build/previous-release.ts'
import type { Lab } from './real-nodes.ts'

const PAGE = 'docs/install.md'
const SOFTDOG = '/var/lib/roomfence/softdog'

/** What these nodes need beyond the page. */
const config = {
  watchdog: { device: '/host/dev/watchdog1', timeoutFile: `${SOFTDOG}/timeout`, nowayoutFile: `${SOFTDOG}/nowayout`, inGuest: 'allow' },
  // The scenarios follow each other immediately, and cordon nodes to place the VMs.
  failover: { unfenceBackoffMs: 0, capacityEveryMs: 10_000 },
  timings: {
    permitMs: stretched(defaultTimings.permitMs),
    detectMs: stretched(defaultTimings.detectMs),
    // Raised to the watchdog's timeout, because system calls are slow.
    killMs: stretched(5_000),
    // Shortens the quarantine after each un-fence from 42 s to 16 s. No proof depends on it.
    apiCallMs: stretched(4_000),
  },
}

/** The control plane runs on the host, outside the virtual nodes. Earlier charts do not have this value. */
export const CONTROL_PLANE = `--set 'controlPlane.etcd={outside},controlPlane.apiServers={outside}'`

export function blockWith(part: string, page = PAGE): string {
  const block = allBlocks(page, readFileSync(join(root, page), 'utf8')).find(({ text }) => text.includes(part))
  if (block === undefined) throw new Error(`${page} has no block with "${part}"`)
  return block.text
}

/** The witness's host is a folder here, and the test starts its service. */
async function addWitness({ cluster, workstation: { folder, type } }: Lab): Promise<void> {
  const host = join(folder, 'witness')
  const ssh = 'ssh() { bash -c "${2/sudo /} --root witness"; }'
  await type(`mkdir -p witness/etc; touch witness/etc/{passwd,group}; ${ssh}; ${blockWith('witness --install')}`)
  const file = join(host, 'etc/roomfence/witness.yaml')
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll(': /', `: ${host}/`))
  const args = [join(host, 'opt/roomfence/roomfence.mjs'), 'witness', '--config', file]
  cluster.keeper.start({ name: 'witness', command: process.execPath, args })
  await type(`ssh() { cat "witness$4"; }; ${blockWith('client-secret.yaml')}`)
}

/** Repeats the page's command for arming, with further arguments. */
export const upgradeWith = ({ workstation }: Lab, more: string): Promise<string> => workstation.type(`${blockWith('helm upgrade')} ${more}`)

/** The nodes already have the image, so the push to a registry is left out. With a previous release, its chart is installed. */
export async function installByPage(lab: Lab): Promise<void> {
  const { folder, type } = lab.workstation
  const step = async (part: string, more = ''): Promise<void> => {
    lab.print(`  ${part}`)
    const command = PREVIOUS_CHECKOUT
      ? blockWith(part).replace(/roomfence-chart-\S+/, `${PREVIOUS_CHECKOUT}/deploy/chart`)
      : blockWith(part)
    appendFileSync(join(lab.cluster.keeper.directory, 'logs/install.log'), `$ ${part}\n${await type(`${command} ${more}`)}\n`)
  }
  // The scenarios expect room A to win a cut, also where it has fewer nodes.
  writeFileSync(join(folder, 'nodes.json'), JSON.stringify({ config, init: { preferredRoom: 'room-a' } }))
  await step('npm install --global')
  await step('check --pre')
  await step('helm install', `--values nodes.json ${PREVIOUS_CHECKOUT ? '' : CONTROL_PLANE}`)
  await step('kubectl roomfence status')
  await addWitness(lab)
  await step('helm upgrade')
}
