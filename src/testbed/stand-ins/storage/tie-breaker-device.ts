/** A diskless node that only votes. It has its own connection to each replica. */
import type { Resource } from './device.ts'
import { disklessAtBoot } from './diskless.ts'
import { createPeerConnection, type PeerConnection, type PeerMessage } from './peer-connection.ts'
import type { Fencing, Refusal, ResourceConfig, ResourceState, ThirdEnd } from './state.ts'
import { WITHOUT_DATA } from './tie-breaker-link.ts'

interface End {
  readonly link: PeerConnection
  isStopped: boolean
  fencing: Fencing
  /** What the replica said last. Undefined while it is not connected. */
  vote?: Extract<PeerMessage, { type: 'vote' }> | undefined
}

const NOT_USABLE: Refusal = { code: -2, text: 'The stand-in does not open a volume on its tie-breaker' }

const shown = ({ isStopped, vote, fencing }: End): ThirdEnd => ({
  connection: isStopped ? 'StandAlone' : vote ? 'Connected' : 'Connecting',
  disk: vote?.disk ?? 'DUnknown',
  isWriter: vote?.role === 'Primary',
  isServed: false,
  fencing,
})

const stateOf = (before: ResourceState, first: End, second: End): ResourceState => ({
  ...before,
  connection: shown(first).connection,
  peerRole: first.vote?.role ?? 'Unknown',
  peerDisk: shown(first).disk,
  replication: first.vote ? 'Established' : 'Off',
  pathEstablished: first.vote !== undefined,
  fencing: first.fencing,
  third: shown(second),
  hasQuorum: before.quorum === 'off' || [first, second].some(({ vote }) => vote?.hasQuorum === true),
})

export function bringUpTieBreaker(config: ResourceConfig, changed: (before: ResourceState, after: ResourceState) => void): Resource {
  let state = disklessAtBoot(config)
  const update = (end: End, change: Partial<End>, quorum = state.quorum): undefined => {
    const before = state
    Object.assign(end, change, change.isStopped === true ? { vote: undefined } : {})
    if (change.isStopped !== undefined) end.link[change.isStopped ? 'stop' : 'start']()
    state = stateOf({ ...state, quorum }, first, second)
    changed(before, state)
  }
  const endAt = (dial: ResourceConfig['dial']): End => {
    const link = createPeerConnection(
      { ...config, ...(dial && { dial }) },
      {
        side: () => WITHOUT_DATA,
        joined: () => undefined,
        message: (vote) => (vote.type === 'vote' ? update(end, { vote }) : end.link.send({ type: 'promoteAnswer', isAllowed: true })),
        lost: () => update(end, { vote: undefined }),
      },
    )
    const end: End = { link, isStopped: false, fencing: state.fencing }
    link.start()
    return end
  }
  const [first, second] = [endAt(config.dial), endAt(config.dialThird)]
  return {
    config,
    connection: first.link,
    tieBreaker: second.link,
    state: () => state,
    openers: () => [],
    open: async () => NOT_USABLE,
    promote: async () => NOT_USABLE,
    outdate: () => NOT_USABLE,
    close: () => undefined,
    demote: () => undefined,
    resumeIo: () => undefined,
    write: (_, answer) => answer('EIO'),
    read: () => '',
    setQuorum: (quorum) => update(first, {}, quorum),
    setFencing: (fencing) => update(first, { fencing }),
    setThird: ({ connection, fencing }) => update(second, fencing ? { fencing } : { isStopped: connection === 'StandAlone' }),
    connect: () => update(first, { isStopped: false }),
    disconnect: async () => update(first, { isStopped: true }),
  }
}
