/** A thread that sends forged packets, holds idle connections and scrapes: what anybody can do who reaches the ports of the agents. */
import { createSocket } from 'node:dgram'
import { connect, type Socket } from 'node:net'
import { parentPort, workerData } from 'node:worker_threads'

export interface Victim {
  readonly host: string
  readonly heartbeatPorts: readonly number[]
  readonly observePort: number
  /** Has the right key id and a wrong HMAC. */
  readonly forged: Uint8Array
}

export interface Attack {
  readonly victims: readonly Victim[]
  readonly packetsASecond: number
  /** At one of them, each in its turn. */
  readonly maxPacketsASecond: number
}

const TICK_MS = 10
const TURN_MS = 30_000
const IDLE_CONNECTIONS = 50

const { victims, packetsASecond, maxPacketsASecond } = workerData as Attack
const socket = createSocket('udp4')
socket.on('error', () => undefined)

const startedMs = performance.now()
let sentUntilMs = startedMs
let sent = 0
setInterval(() => {
  const nowMs = performance.now()
  // A thread that was late sends no more than a moment's worth at once.
  const seconds = Math.min(5 * TICK_MS, nowMs - sentUntilMs) / 1_000
  sentUntilMs = nowMs
  const inTurn = Math.floor((nowMs - startedMs) / TURN_MS) % victims.length
  for (const [index, { host, heartbeatPorts, forged }] of victims.entries()) {
    const packets = Math.round(seconds * (index === inTurn ? maxPacketsASecond : packetsASecond))
    for (let packet = 0; packet < packets; packet++) socket.send(forged, heartbeatPorts[packet % heartbeatPorts.length], host)
    sent += packets
  }
}, TICK_MS)

function holdOpen({ host, observePort }: Victim): Socket {
  const idle = connect(observePort, host)
  idle.on('error', () => undefined)
  return idle
}

const idle = victims.flatMap((victim) => Array.from({ length: IDLE_CONNECTIONS }, () => ({ victim, connection: holdOpen(victim) })))
setInterval(() => {
  // How many packets it came to so far.
  parentPort?.postMessage(sent, [])
  for (const one of idle) if (one.connection.destroyed) one.connection = holdOpen(one.victim)
  for (const { host, observePort } of victims)
    void fetch(`http://${host}:${observePort}/metrics`).then(
      async (answer) => answer.text(),
      () => undefined,
    )
}, 1_000)
