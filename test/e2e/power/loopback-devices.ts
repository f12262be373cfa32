/** Power switches on loopback, served by real programs: Net-SNMP's snmpd as a PDU, and OpenIPMI's simulator as a BMC. */
import { spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'

const PASSWORD = 'p4ss=word'

/** Also serves as the mounted Secret. */
export function deviceDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'rf-power-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const files = { 'pdu.community': PASSWORD, 'bmc.username': 'fence', 'bmc.password': PASSWORD }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), `${text}\n`)
  return directory
}

async function freeUdpPort(): Promise<number> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  await once(socket, 'listening')
  const { port } = socket.address()
  await once(socket.close(), 'close')
  return port
}

async function serve(directory: string, program: string, words: readonly string[]) {
  const child = spawn(program, words, {
    cwd: directory,
    stdio: 'ignore',
    env: { ...process.env, MIBS: '', SNMP_PERSISTENT_DIR: directory },
  })
  await once(child, 'spawn')
  const closed = once(child, 'close')
  const stop = async () => {
    child.kill('SIGKILL')
    await closed
  }
  onTestFinished(stop)
  return stop
}

/** Outlets 1 and 2 of an APC PDU, both on. */
export async function startPdu(directory: string) {
  const port = await freeUdpPort()
  const outlets = [1, 2].map((plug) => `override -rw .1.3.6.1.4.1.318.1.1.4.4.2.1.3.${plug} integer 1\n`)
  writeFileSync(join(directory, 'pdu-config'), `rwcommunity ${PASSWORD} 127.0.0.1\n${outlets.join('')}`)
  const stop = await serve(directory, 'snmpd', ['-f', '-C', '-c', 'pdu-config', '-I', '-smux', '-Le', `udp:127.0.0.1:${port}`])
  const outlet = (plug: number) => ({ agent: 'fence_apc_snmp', options: { ip: '127.0.0.1', ipport: port, plug }, secret: 'pdu' })
  return { outlet, stop }
}

export async function startIpmi(directory: string) {
  const port = await freeUdpPort()
  const files = {
    power: '1\n',
    commands: '',
    chassis: '#!/bin/sh\nif [ "$1" = get ]; then echo "power:$(cat power)"; else echo "$2 $3" >> commands; echo "$3" > power; fi\n',
    lan: `name "bmc"
set_working_mc 0x20
startlan 1
addr 127.0.0.1 ${port}
priv_limit admin
allowed_auths_admin md5
guid 0123456789abcdef0123456789abcdef
endlan
chassis_control "./chassis"
user 2 true "fence" "${PASSWORD}" admin 10 md5
`,
    board: 'mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 1 1 1 0x9f 1 1\nmc_enable 0x20\n',
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text, { mode: 0o700 })
  await serve(directory, 'ipmi_sim', ['-n', '-c', 'lan', '-f', 'board', '-s', directory])
  const feed = { agent: 'fence_ipmilan', options: { ip: '127.0.0.1', ipport: port, lanplus: true, cipher: 3 }, secret: 'bmc' }
  return { feed, commands: () => readFileSync(join(directory, 'commands'), 'utf8').split('\n').slice(0, -1) }
}
