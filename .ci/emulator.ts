/** Installs what test:power needs. Exit code 3 means that this machine cannot have it, and the reason is printed. */
import { existsSync } from 'node:fs'
import { installEmulator } from '../test/e2e/power/emulator.ts'
import { install } from './install.ts'

const programs = { 'fence-agents': 'sbin/fence_ipmilan', ipmitool: 'bin/ipmitool', openipmi: 'bin/ipmi_sim', snmp: 'bin/snmpset', snmpd: 'sbin/snmpd' }
const missing = Object.entries(programs).flatMap(([name, file]) => (existsSync(`/usr/${file}`) ? [] : [name]))
const failure = (missing.length > 0 ? install(missing) : undefined) ?? installEmulator()
if (failure !== undefined) {
  process.stdout.write(`the power tests need Python with venv, sushy-tools, and ${Object.keys(programs).join(', ')}: ${failure}\n`)
  process.exitCode = 3
}
