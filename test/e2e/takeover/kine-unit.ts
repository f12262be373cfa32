/** A room's kine, as docs/integrations/datastore.md sets it up: a unit that systemd starts again whenever it ends, behind an HAProxy that lets clients wait for it. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { kineProgram } from '../cluster/build/programs.ts'
import { freePort } from '../cluster/ports.ts'
import { flags, type ProcessKeeper, type Program } from '../cluster/processes.ts'
import { type Postgres, shippedText } from './postgres.ts'

export interface Kine {
  /** Where an API server finds it. */
  readonly url: string
  readonly start: () => Program
  readonly kill: () => Promise<void>
}

/** Where the number of its process is: it is another one after each start. */
export const kinePidFile = (directory: string, room: string): string => join(directory, `kine-${room}.pid`)

/** The endpoint of the page, for the password of this test. */
function documentedEndpoint(password: string): string {
  const page = readFileSync(new URL('../../../docs/integrations/datastore.md', import.meta.url), 'utf8')
  return [...page.matchAll(/^ +ENDPOINT\+?="(.*)"$/gm)].map(([, part = '']) => part.replace('$PASSWORD', password)).join('')
}

export async function createKine({ connection, port, toOther }: Postgres, keeper: ProcessKeeper, room: string): Promise<Kine> {
  const command = await kineProgram()
  const [listenPort, kinePort] = [await freePort(), await freePort()]
  const ports: Readonly<Record<string, number>> = {
    2379: listenPort,
    2378: kinePort,
    5432: port,
    6432: await freePort(),
    6433: await freePort(),
  }
  const withOwnPorts = (text: string): string =>
    text
      .replace('OTHER_ADDRESS:5432', `${toOther.host}:${toOther.port}`)
      .replaceAll(/\b\d{4}\b/g, (shipped) => String(ports[shipped] ?? shipped))
  const endpoint = withOwnPorts(documentedEndpoint(new URL(connection).password))
  const [, ofUnit = ''] = /^ExecStart=\S+ (.*)$/m.exec(shippedText('systemd/kine.service')) ?? []
  const args = [...withOwnPorts(ofUnit).split(' '), ...flags({ endpoint, 'metrics-bind-address': 0 })]
  const haproxyFile = join(keeper.directory, `haproxy-${room}.cfg`)
  writeFileSync(haproxyFile, withOwnPorts(shippedText('kine-haproxy.cfg') + shippedText('postgres-haproxy.cfg')))
  let haproxy: Program | undefined
  let running: Program | undefined
  const start = (): Program => {
    haproxy ??= keeper.start({ name: `haproxy-${room}`, command: 'haproxy', args: ['-db', '-f', haproxyFile] })
    const program = keeper.start({ name: `kine-${room}`, command, args })
    running = program
    writeFileSync(kinePidFile(keeper.directory, room), String(program.pid))
    void program.ended.then(async () => {
      if (running !== program) return
      await program.stop()
      start()
    })
    return program
  }
  const kill = async (): Promise<void> => {
    const programs = [running, haproxy]
    running = undefined
    haproxy = undefined
    await Promise.all(programs.map(async (program) => program?.kill()))
  }
  return { url: `http://127.0.0.1:${listenPort}`, start, kill }
}
