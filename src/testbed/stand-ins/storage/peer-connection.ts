/** The connection between two replicas: dialling, a three-step handshake, messages, and pings that notice a silent loss. */
import { connect, type Socket } from 'node:net'
import { type HandshakeSide, holdsHandshake, type ResourceConfig, type ThirdEnd } from './state.ts'

/** Messages after the handshake. */
export type PeerMessage =
  | { readonly type: 'write'; readonly sequence: number; readonly line: string }
  | { readonly type: 'written'; readonly sequence: number }
  | { readonly type: 'state'; readonly role: HandshakeSide['role']; readonly disk: HandshakeSide['disk']; readonly third?: ThirdEnd }
  | { readonly type: 'content'; readonly text: string; readonly generation: HandshakeSide['generation'] }
  | { readonly type: 'vote'; readonly role: HandshakeSide['role']; readonly disk: HandshakeSide['disk']; readonly hasQuorum: boolean }
  | { readonly type: 'synced' }
  | { readonly type: 'promote' }
  | { readonly type: 'promoteAnswer'; readonly isAllowed: boolean }
  | { readonly type: 'bye'; readonly outdateYourself: boolean }
  | { readonly type: 'byeAnswer' }

/** Everything on the wire, one JSON object a line. */
export type Message =
  | PeerMessage
  | { readonly type: 'hello'; readonly resource: string; readonly nodeId: number; readonly side: HandshakeSide }
  | { readonly type: 'diskless'; readonly resource: string }
  | { readonly type: 'helloReply'; readonly side: HandshakeSide }
  | { readonly type: 'joined' }
  | { readonly type: 'ping' }
  | { readonly type: 'pong' }

type LossReason = 'NetworkFailure' | 'BrokenPipe'

export interface PeerConnectionEvents {
  /** This side as it is now; a handshake that this no longer fits is dropped and tried again. */
  side(): HandshakeSide
  joined(peer: HandshakeSide, mine: HandshakeSide): void
  message(message: PeerMessage): void
  lost(reason: LossReason): void
}

export interface PeerConnection {
  /** Starts looking for the peer (Connecting). */
  start(): void
  /** Goes StandAlone without reporting `lost`. */
  stop(): void
  /** A peer that dialled us; its hello has been read. Refused while stopped. */
  accept(socket: Socket, peer: HandshakeSide, rest: LineReader): void
  send(message: PeerMessage): void
  isJoined(): boolean
}

export interface LineReader {
  onLine: (line: string) => void
}

/** Splits a stream into lines; `onLine` may be replaced while it runs. */
export function readLines(socket: Socket, onLine: (line: string) => void): LineReader {
  const reader: LineReader = { onLine }
  let rest = ''
  socket.setEncoding('utf8')
  socket.on('data', (chunk) => {
    const lines = (rest + String(chunk)).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) reader.onLine(line)
  })
  return reader
}

interface OwnEnd {
  readonly config: ResourceConfig
  readonly events: PeerConnectionEvents
  isRunning: boolean
  socket: Socket | undefined
  hasJoined: boolean
  redial: NodeJS.Timeout | undefined
  pulse: NodeJS.Timeout | undefined
  heardAtMs: number
  pingedAtMs: number | undefined
}

const isTrueFor = (own: OwnEnd, peer: HandshakeSide, sent: HandshakeSide): boolean =>
  holdsHandshake(sent, own.events.side(), peer, own.config.allowTwoPrimaries)

const write = (to: Socket, message: Message): void => {
  if (!to.destroyed) to.write(`${JSON.stringify(message)}\n`)
}

const drop = (own: OwnEnd, reason: LossReason | undefined): void => {
  const wasJoined = own.hasJoined
  const old = own.socket
  own.socket = undefined
  own.hasJoined = false
  own.pingedAtMs = undefined
  clearTimeout(own.pulse)
  clearTimeout(own.redial)
  old?.destroy()
  if (wasJoined && reason !== undefined) own.events.lost(reason)
  if (own.isRunning && own.config.dial !== undefined) own.redial = setTimeout(dial, own.config.connectIntMs, own)
}

const beat = (own: OwnEnd, from: Socket): void => {
  if (own.socket !== from || !own.hasJoined) return
  const nowMs = performance.now()
  if (own.pingedAtMs !== undefined && nowMs - own.pingedAtMs > own.config.pingTimeoutMs) {
    const askedAtMs = own.pingedAtMs
    // An answer may be waiting unread when this process itself was late: read first, then judge.
    setImmediate(() => {
      if (own.socket === from && own.pingedAtMs === askedAtMs) drop(own, 'NetworkFailure')
      else if (own.socket === from) own.pulse = setTimeout(beat, 20, own, from)
    })
    return
  }
  if (own.pingedAtMs === undefined && nowMs - own.heardAtMs >= own.config.pingIntMs) {
    own.pingedAtMs = nowMs
    write(from, { type: 'ping' })
  }
  own.pulse = setTimeout(beat, Math.max(20, Math.min(own.config.pingTimeoutMs, own.config.pingIntMs) / 5), own, from)
}

const join = (own: OwnEnd, from: Socket, peer: HandshakeSide, mine: HandshakeSide): void => {
  own.hasJoined = true
  own.heardAtMs = performance.now()
  own.pulse = setTimeout(beat, 20, own, from)
  own.events.joined(peer, mine)
}

const receive = (own: OwnEnd, from: Socket, line: string): void => {
  if (own.socket !== from || line === '') return
  own.heardAtMs = performance.now()
  const message = JSON.parse(line) as Message
  if (message.type === 'ping') write(from, { type: 'pong' })
  else if (message.type === 'pong') own.pingedAtMs = undefined
  else if (message.type !== 'hello' && message.type !== 'diskless' && message.type !== 'helloReply' && message.type !== 'joined')
    own.events.message(message)
}

const watch = (own: OwnEnd, from: Socket): void => {
  from.setNoDelay(true)
  from.on('error', () => undefined)
  from.on('close', () => {
    if (own.socket === from) drop(own, 'NetworkFailure')
  })
}

function dial(own: OwnEnd): void {
  if (!own.isRunning || own.socket !== undefined || own.config.dial === undefined) return
  const near = connect(own.config.dial.port, own.config.dial.host)
  own.socket = near
  watch(own, near)
  const limit = setTimeout(
    () => {
      if (own.socket === near && !own.hasJoined) drop(own, undefined)
    },
    own.config.pingIntMs + 2 * own.config.pingTimeoutMs,
  )
  near.on('close', () => clearTimeout(limit))
  const mine = own.events.side()
  write(near, { type: 'hello', resource: own.config.name, nodeId: own.config.nodeId, side: mine })
  const reader = readLines(near, (line) => {
    if (own.socket !== near || line === '') return
    const reply = JSON.parse(line) as Message
    if (reply.type !== 'helloReply' || !isTrueFor(own, reply.side, mine)) {
      drop(own, undefined)
      return
    }
    clearTimeout(limit)
    reader.onLine = (next) => receive(own, near, next)
    write(near, { type: 'joined' })
    join(own, near, reply.side, mine)
  })
}

function acceptPeer(own: OwnEnd, far: Socket, peer: HandshakeSide, reader: LineReader): void {
  if (!own.isRunning) {
    far.destroy()
    return
  }
  watch(own, far)
  const limit = setTimeout(() => far.destroy(), own.config.pingIntMs + 2 * own.config.pingTimeoutMs)
  far.on('close', () => clearTimeout(limit))
  const mine = own.events.side()
  write(far, { type: 'helloReply', side: mine })
  // A cut link can deliver an old hello, so the present connection stays until the dialler answers.
  reader.onLine = (line) => {
    if (line === '' || far.destroyed) return
    clearTimeout(limit)
    const isAnswer = (JSON.parse(line) as Message).type === 'joined'
    if (isAnswer && own.isRunning && own.socket !== undefined) drop(own, 'BrokenPipe')
    if (!isAnswer || !own.isRunning || !isTrueFor(own, peer, mine)) {
      far.destroy()
      return
    }
    own.socket = far
    reader.onLine = (next) => receive(own, far, next)
    join(own, far, peer, mine)
  }
}

/** A connection that is not yet started. */
export function createPeerConnection(config: ResourceConfig, events: PeerConnectionEvents): PeerConnection {
  const own: OwnEnd = {
    config,
    events,
    isRunning: false,
    socket: undefined,
    hasJoined: false,
    redial: undefined,
    pulse: undefined,
    heardAtMs: 0,
    pingedAtMs: undefined,
  }
  return {
    start() {
      if (own.isRunning) return
      own.isRunning = true
      dial(own)
    },
    stop() {
      own.isRunning = false
      drop(own, undefined)
    },
    accept: (far, peer, reader) => acceptPeer(own, far, peer, reader),
    send(message) {
      if (own.socket !== undefined && own.hasJoined) write(own.socket, message)
    },
    isJoined: () => own.hasJoined,
  }
}
