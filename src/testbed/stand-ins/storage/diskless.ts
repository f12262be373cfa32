/** A device without a disk: everything goes to one of the two replicas, its relay, over the faulty link. Both ends of that. */
import { connect, type Socket } from 'node:net'
import type { Opener, Resource, WriteResult } from './device.ts'
import { type LineReader, readLines } from './peer-connection.ts'
import { thirdAtBoot } from './resource.ts'
import { quorumAtBoot, type Refusal, type ResourceConfig, type ResourceState, type ThirdEnd } from './state.ts'

type Request =
  | { readonly type: 'ping' }
  | { readonly type: 'open'; readonly command: string; readonly pid: number }
  | { readonly type: 'close' }
  | { readonly type: 'resume' }
  /** `isRepeated`: the previous relay may have written it to both disks. */
  | { readonly type: 'write'; readonly id: number; readonly line: string; readonly isRepeated: boolean }

type Relay = Pick<ResourceState, 'disk' | 'suspendedFencing' | 'connection' | 'peerDisk'>

type Answer =
  | { readonly type: 'pong' }
  | { readonly type: 'opened'; readonly refusal?: Refusal; readonly content: string }
  | { readonly type: 'written'; readonly id: number; readonly result: WriteResult }
  | ({ readonly type: 'relay' } & Relay)

const send = (socket: Socket | undefined, message: Request | Answer): void => {
  if (socket?.destroyed === false) socket.write(`${JSON.stringify(message)}\n`)
}

const NOBODY = { connection: 'Connecting', disk: 'DUnknown', isWriter: false, isServed: false } satisfies Partial<ThirdEnd>

/** The relay's end. Returns a function to call after each change of the resource. */
export function serveDiskless(socket: Socket, reader: LineReader, resource: Resource): () => void {
  let opener: Opener | undefined
  let sent = ''
  const review = (): void => {
    const { disk, suspendedFencing, connection, peerDisk, third } = resource.state()
    if (third?.connection === 'StandAlone') socket.destroy()
    const now: Answer = { type: 'relay', disk, suspendedFencing, connection, peerDisk }
    if (JSON.stringify(now) !== sent) send(socket, now)
    sent = JSON.stringify(now)
  }
  const close = (): void => {
    if (opener !== undefined) resource.close(opener)
    opener = undefined
  }
  const write = ({ id, line, isRepeated }: Extract<Request, { type: 'write' }>): void => {
    const answer = (result: WriteResult): void => send(socket, { type: 'written', id, result })
    if (isRepeated && resource.read().split('\n').includes(line)) answer('ok')
    else resource.write(line, answer)
  }
  const serve = async (request: Request): Promise<void> => {
    if (request.type === 'ping') return send(socket, { type: 'pong' })
    if (request.type === 'write') return write(request)
    if (request.type === 'resume') return resource.resumeIo()
    if (request.type === 'close') {
      close()
      return resource.setThird({ isWriter: false })
    }
    const asked: Opener = { command: request.command, pid: request.pid, openedAt: new Date() }
    const refusal = await resource.open(asked)
    if (refusal === undefined) {
      opener = asked
      resource.setThird({ isWriter: true })
    }
    return send(socket, { type: 'opened', ...(refusal === undefined ? {} : { refusal }), content: resource.read() })
  }
  // A peer that loses power does not close its connection, but its polls stop.
  const silenceMs = 2 * (resource.config.pingIntMs + resource.config.pingTimeoutMs)
  let heardAtMs = performance.now()
  const judge = (): void => void (performance.now() - heardAtMs > silenceMs && socket.destroy())
  const watching = setInterval(() => setImmediate(judge), silenceMs / 2)
  reader.onLine = (line) => {
    heardAtMs = performance.now()
    void serve(JSON.parse(line) as Request)
  }
  socket.on('close', () => {
    clearInterval(watching)
    close()
    if (resource.state().third?.connection === 'Connected') resource.setThird(NOBODY)
  })
  if (resource.state().third?.connection !== 'StandAlone')
    resource.setThird({ connection: 'Connected', disk: 'Diskless', isWriter: false, isServed: true })
  review()
  return review
}

export const disklessAtBoot = (config: ResourceConfig): ResourceState => ({
  role: 'Secondary',
  disk: 'Diskless',
  suspendedFencing: false,
  ...quorumAtBoot(config),
  forceIoFailures: false,
  connection: 'StandAlone',
  peerRole: 'Unknown',
  peerDisk: 'DUnknown',
  replication: 'Off',
  pathEstablished: false,
  fencing: config.freeze ? 'resource-and-stonith' : 'dont-care',
  openers: 0,
  pendingWrites: 0,
  outOfSyncWrites: 0,
  writtenWrites: 0,
  sentWrites: 0,
  receivedWrites: 0,
  third: thirdAtBoot(config),
})

interface Device {
  readonly config: ResourceConfig
  readonly changed: (before: ResourceState, after: ResourceState) => void
  readonly openers: Set<Opener>
  /** Not answered yet. */
  readonly writes: Map<number, { readonly line: string; readonly answer: (result: WriteResult) => void }>
  state: ResourceState
  socket: Socket | undefined
  /** The relay's last answer, if there is a relay. */
  relay: Relay | undefined
  /** The relay is, or would be, the replica of the third end. */
  isByThird: boolean
  /** The relay was lost. Writes wait until another one has opened the device. */
  isHeld: boolean
  redial: NodeJS.Timeout | undefined
  opened: ((answer: Extract<Answer, { type: 'opened' }>) => void) | undefined
  content: string
  lastWrite: number
}

const isLocked = ({ state: { fencing, third } }: Device): boolean => [fencing, third?.fencing].includes('resource-and-stonith')

const AWAY = { connection: 'Connecting', disk: 'DUnknown' } as const

/** Derives both connections from the relay's answer, except those that a command has cut. */
function change(device: Device, next: Partial<ResourceState> = {}): void {
  const before = device.state
  const now = { ...before, ...next }
  const { relay, isByThird, isHeld } = device
  const near = relay ? { connection: 'Connected' as const, disk: relay.disk } : AWAY
  const far = relay?.connection === 'Connected' ? { connection: 'Connected' as const, disk: relay.peerDisk } : AWAY
  const [peer, other] = isByThird ? [far, near] : [near, far]
  const isUp = now.connection !== 'StandAlone' && peer.connection === 'Connected'
  const third = now.third ?? thirdAtBoot(device.config)
  device.state = {
    ...now,
    connection: now.connection === 'StandAlone' ? 'StandAlone' : peer.connection,
    peerRole: isUp ? 'Secondary' : 'Unknown',
    peerDisk: isUp ? peer.disk : 'DUnknown',
    replication: isUp ? 'Established' : 'Off',
    pathEstablished: isUp,
    third: third.connection === 'StandAlone' ? third : { ...third, ...other },
    suspendedFencing: now.role === 'Primary' && (isHeld ? isLocked(device) : relay?.suspendedFencing === true),
    openers: device.openers.size,
    pendingWrites: device.writes.size,
  }
  device.changed(before, device.state)
}

function receive(device: Device, answer: Answer): void {
  if (answer.type === 'opened') device.opened?.(answer)
  else if (answer.type === 'written') {
    const write = device.writes.get(answer.id)
    device.writes.delete(answer.id)
    write?.answer(answer.result)
  } else if (answer.type === 'relay') {
    device.relay = answer
    change(device)
    // DRBD resumes by itself if both replicas are connected, or without freeze mode.
    if (answer.connection === 'Connected' || !isLocked(device)) void reopen(device)
  }
}

const askToOpen = (device: Device, { command, pid }: Opener): Promise<Extract<Answer, { type: 'opened' }>> =>
  new Promise((resolve) => {
    device.opened = resolve
    send(device.socket, { type: 'open', command, pid })
  })

/** Writes that the previous relay did not answer may be on both disks. */
async function reopen(device: Device): Promise<void> {
  const [opener] = device.openers
  if (!device.isHeld || opener === undefined || device.relay === undefined) return
  const { refusal } = await askToOpen(device, opener)
  if (refusal !== undefined || !device.isHeld) return
  device.isHeld = false
  for (const [id, { line }] of device.writes) send(device.socket, { type: 'write', id, line, isRepeated: true })
  change(device)
}

/** Tries the replicas in turn, except those that a command has cut. */
function dial(device: Device): void {
  clearTimeout(device.redial)
  const { config, state } = device
  const isOpen = [state.connection !== 'StandAlone', state.third?.connection !== 'StandAlone']
  if (!isOpen[device.isByThird ? 1 : 0]) device.isByThird = !device.isByThird
  const to = device.isByThird ? config.dialThird : config.dial
  if (to === undefined || !isOpen.includes(true)) return
  const socket = connect(to.port, to.host)
  device.socket = socket
  let isAsked = false
  // An answer may be waiting unread when this process itself was late: read first, then judge.
  const ask = (): void => {
    if (isAsked) setImmediate(() => isAsked && socket.destroy())
    else send(socket, { type: 'ping' })
    isAsked = true
  }
  const pulse = setInterval(ask, (config.pingIntMs + config.pingTimeoutMs) / 2)
  socket.on('error', () => undefined)
  socket.write(`${JSON.stringify({ type: 'diskless', resource: config.name })}\n`)
  readLines(socket, (line) => {
    isAsked = false
    if (device.socket === socket) receive(device, JSON.parse(line) as Answer)
  })
  socket.on('close', () => {
    clearInterval(pulse)
    if (device.socket === socket) lose(device)
  })
}

function lose(device: Device): void {
  const wasServed = device.relay !== undefined
  hangUp(device)
  if (wasServed) device.isHeld = device.openers.size > 0
  device.isByThird = !device.isByThird
  device.redial = setTimeout(dial, device.config.connectIntMs, device)
  if (wasServed) change(device)
}

function hangUp(device: Device): void {
  clearTimeout(device.redial)
  const { socket } = device
  device.socket = undefined
  device.relay = undefined
  socket?.destroy()
}

const ioOf = (device: Device): Pick<Resource, 'open' | 'close' | 'write' | 'read' | 'promote' | 'demote' | 'resumeIo'> => ({
  async open(opener) {
    if (device.relay === undefined) return { code: -2, text: 'Need access to UpToDate data' }
    const { refusal, content } = await askToOpen(device, opener)
    if (refusal !== undefined) return refusal
    device.content = content
    device.openers.add(opener)
    change(device, { role: 'Primary' })
    return undefined
  },
  close(opener) {
    if (!device.openers.delete(opener)) return
    send(device.socket, { type: 'close' })
    device.isHeld = false
    change(device, { role: 'Secondary', forceIoFailures: false })
  },
  write(line, answer) {
    if (device.state.forceIoFailures) return answer('EIO')
    device.writes.set(++device.lastWrite, { line, answer })
    if (!device.isHeld) send(device.socket, { type: 'write', id: device.lastWrite, line, isRepeated: false })
  },
  read: () => device.content,
  promote: async () => ({ code: -2, text: 'Need access to UpToDate data' }),
  demote(force) {
    if (device.openers.size > 0 && !force) return { code: -12, text: 'Device is held open by someone' }
    send(device.socket, { type: 'close' })
    change(device, { role: 'Secondary', forceIoFailures: device.openers.size > 0 })
    for (const { answer } of device.writes.values()) answer('EIO')
    device.writes.clear()
    return undefined
  },
  resumeIo() {
    if (device.isHeld) void reopen(device)
    else send(device.socket, { type: 'resume' })
  },
})

export function bringUpDiskless(config: ResourceConfig, changed: Device['changed']): Resource {
  const device: Device = {
    config,
    changed,
    openers: new Set(),
    writes: new Map(),
    state: disklessAtBoot(config),
    socket: undefined,
    relay: undefined,
    isByThird: false,
    isHeld: false,
    redial: undefined,
    opened: undefined,
    content: '',
    lastWrite: 0,
  }
  /** A connect or disconnect command may change the relay. */
  const turn = (isRelay: boolean): void => {
    if (isRelay && device.socket !== undefined) lose(device)
    else if (device.socket === undefined) dial(device)
  }
  return {
    config,
    connection: { accept: (socket) => void socket.destroy(), stop: () => hangUp(device) },
    state: () => device.state,
    openers: () => [...device.openers],
    ...ioOf(device),
    outdate: () => ({ code: -2, text: 'Need access to UpToDate data' }),
    setQuorum: (quorum) => change(device, { quorum }),
    setFencing: (fencing) => change(device, { fencing }),
    setThird(end) {
      change(device, { third: { ...(device.state.third ?? thirdAtBoot(config)), ...end } })
      if (end.connection !== undefined) turn(end.connection === 'StandAlone' && device.isByThird)
    },
    connect() {
      if (device.state.connection !== 'StandAlone') return { code: 125, text: 'Device has a net-config (use disconnect first)' }
      change(device, { connection: 'Connecting' })
      turn(false)
      return undefined
    },
    async disconnect() {
      change(device, { connection: 'StandAlone' })
      turn(!device.isByThird)
    },
  }
}
