/** The small host outside both rooms: the real witness, which can be stopped and started again. */
import { join } from 'node:path'
import { WitnessServer } from '../../../consensus/witness/server.ts'
import type { Authority } from '../../../lib/tls.ts'
import type { Address } from '../../stand-ins/link/network.ts'
import { freeTcpPort, loopbackLike } from '../../stand-ins/link/ports.ts'

export interface WitnessAccess {
  readonly address: Address
  readonly caFile: string
  readonly tokenFile: string
}

export interface WitnessHost extends WitnessAccess {
  readonly start: () => Promise<void>
  readonly stop: () => Promise<void>
}

const TOKEN = 'demo-witness-token-of-this-run'

/** @param write puts a file into the run's directory and gives its path */
export async function createWitnessHost(
  host: string,
  directory: string,
  authority: Authority,
  write: (name: string, text: string) => string,
): Promise<WitnessHost> {
  const address = { host, port: await freeTcpPort(host) }
  const certificate = authority.server('roomfence-witness', [host, loopbackLike(host)])
  const tokenFile = write('witness.token', TOKEN)
  const files = {
    tlsCertFile: write('witness.crt', certificate.certificatePem),
    tlsKeyFile: write('witness.key', certificate.keyPem),
    tokenFile,
  }
  let running: WitnessServer | undefined
  return {
    address,
    caFile: write('ca.crt', authority.certificatePem),
    tokenFile,
    async start() {
      running ??= await WitnessServer.start({ listen: address, ...files, stateDirectory: join(directory, 'witness') })
    },
    async stop() {
      await running?.stop()
      running = undefined
    },
  }
}
