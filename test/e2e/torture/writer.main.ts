/** A VM of the torture test. It runs on the host, where the agent can pause it, and overwrites and reads the blocks of its guest's DRBD device. */
import { existsSync, openSync, writeSync } from 'node:fs'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Operation } from './history.ts'
import { addressOf, AS_TARGET, BLOCKS, DRAIN_SIGNAL, REMOTE_PORT, volumeNamed, wakeFileOf } from './layout.ts'

type Options = Readonly<Record<'vm' | 'instance' | 'node' | 'resource' | 'observerLog', string>> & { readonly intervalMs: number }
type Ask = (request: string) => Promise<readonly number[]>

/** Each lane has one request in flight, and writes its own blocks. */
const LANES = 2
const SCAN_BLOCKS = 32
const HOT_BLOCKS = 8
/** The first blocks stay nearly empty, because DRBD resyncs empty blocks differently. */
const SPARSE = { blocks: BLOCKS / 4, oneWriteIn: 100 }
/** A read checks one of the lane's last writes, which a fault is most likely to have lost. */
const RECENT_WRITES = 24
const FAST_FACTOR = 6
/** In intervals. */
const BURSTS = { every: 60, length: 18 }

const { vm, instance: pod, node, resource, observerLog, intervalMs } = JSON.parse(process.argv[2] ?? '') as Options
const { minor, pace } = volumeNamed(resource)
const stopping = new AbortController()
const log = openSync(observerLog, 'a')
const instance = `${pod.slice(0, 8)}/${process.pid}`
const nowMs = (): number => Number(process.hrtime.bigint() / 1000n) / 1000
const below = (limit: number): number => Math.floor(Math.random() * limit)
const record = (operation: Operation): void =>
  void writeSync(log, `${JSON.stringify({ ...operation, atMs: nowMs(), vm, instance, node })}\n`)

function fail(error: string): never {
  record({ type: 'failed', error })
  process.stderr.write(`${resource}: ${error}\n`)
  process.exit(1)
}

async function openDevice(): Promise<Ask> {
  const socket = connect({ host: addressOf(node), port: REMOTE_PORT, noDelay: true }).on('error', ({ message }) => fail(message))
  const answers = createInterface(socket)[Symbol.asyncIterator]()
  const ask: Ask = async (request) => {
    socket.write(request)
    const answer = (await answers.next()).value ?? 'the guest closed the connection'
    if (!answer.startsWith('ok')) fail(`${request.replaceAll('\0', ' ').trim()}: ${answer}`)
    return answer.split(' ').slice(1).map(Number)
  }
  await ask(`disk\0/dev/drbd${minor}\0\0`)
  return ask
}

async function read(ask: Ask, block: number, count: number): Promise<void> {
  const beganAtMs = nowMs()
  record({ type: 'read', beganAtMs, block, stamps: await ask(`read ${block} ${count}\n`) })
}

async function write(ask: Ask, block: number): Promise<void> {
  const stamp = Math.round(nowMs() * 1000)
  record({ type: 'began', block, stamp })
  await ask(`write ${block} ${stamp}\n`)
  record({ type: 'acknowledged', block, stamp })
}

const isBusy = (): boolean =>
  pace === 'fast' ||
  pace === 'steady' ||
  (pace === 'bursts' && (nowMs() / intervalMs + minor * BURSTS.length) % BURSTS.every < BURSTS.length) ||
  existsSync(wakeFileOf(observerLog, resource))

/** Most writes go to a block that is seldom written, because an overwrite hides a lost write. */
function nextBlock(lane: number): number {
  const [first, count] =
    below(SPARSE.oneWriteIn) === 0 ? [0, SPARSE.blocks] : [SPARSE.blocks, below(4) === 0 ? HOT_BLOCKS : BLOCKS - SPARSE.blocks]
  return first + below(count / LANES) * LANES + lane
}

async function runLane(ask: Ask, lane: number): Promise<void> {
  const written: number[] = []
  while (!stopping.signal.aborted) {
    const block = nextBlock(lane)
    await write(ask, block)
    if (written.unshift(block) > RECENT_WRITES) written.pop()
    await read(ask, written[below(written.length)] ?? block, 1)
    do await sleep((intervalMs / (pace === 'fast' ? FAST_FACTOR : 1)) * (0.5 + Math.random()))
    while (!isBusy() && !stopping.signal.aborted)
  }
}

// The supervisor holds the other end.
process.stdin.on('end', () => process.exit(0)).resume()
process.on(DRAIN_SIGNAL, () => (vm.endsWith(AS_TARGET) ? process.exit(0) : stopping.abort()))
const first = await openDevice()
record({ type: 'opened' })
process.stdout.write('running\n')
if (!vm.endsWith(AS_TARGET)) {
  for (let block = 0; block < BLOCKS; block += SCAN_BLOCKS) await read(first, block, SCAN_BLOCKS)
  await Promise.all(Array.from({ length: LANES }, async (_, lane) => runLane(lane === 0 ? first : await openDevice(), lane)))
  process.exit(0)
}
