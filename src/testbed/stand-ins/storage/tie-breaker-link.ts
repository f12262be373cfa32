/** A replica's connection to the tie-breaker of its volume. */
import { createPeerConnection, type PeerConnection } from './peer-connection.ts'
import { change, continueWrites, type RunningResource } from './running-resource.ts'
import type { HandshakeSide, ThirdEnd } from './state.ts'

/** There is no data to compare, so both ends send this in the handshake. */
export const WITHOUT_DATA: HandshakeSide = {
  generation: { current: '', bitmap: '', history: [] },
  role: 'Secondary',
  disk: 'Diskless',
  suspended: false,
  crashedPrimary: false,
  outOfSyncWrites: 0,
  records: 0,
  digest: '',
  discardMyData: false,
}

function endAsking(resource: RunningResource): void {
  if (resource.isAsking === true && resource.state.disk === 'Consistent') change(resource, { disk: 'UpToDate' })
  resource.isAsking = false
}

export function setTieBreaker(resource: RunningResource, connection: ThirdEnd['connection']): void {
  const { state } = resource
  const { third } = state
  if (third === undefined) return
  const isUp = connection === 'Connected'
  const isFreezing = state.role === 'Primary' && third.connection === 'Connected' && third.fencing === 'resource-and-stonith'
  const suspendedFencing = isUp ? state.suspendedFencing && state.connection !== 'Connected' : state.suspendedFencing || isFreezing
  if (connection === 'StandAlone') resource.tieBreaker?.stop()
  else resource.tieBreaker?.start()
  change(resource, { suspendedFencing, third: { ...third, connection, disk: isUp ? 'Diskless' : 'DUnknown' } })
  endAsking(resource)
  continueWrites(resource)
}

/** The tie-breaker dials. */
export function awaitTieBreaker(resource: RunningResource): PeerConnection {
  const { dial: _, ...config } = resource.config
  const connection = createPeerConnection(config, {
    side: () => WITHOUT_DATA,
    joined: () => setTieBreaker(resource, 'Connected'),
    message: () => endAsking(resource),
    lost: () => setTieBreaker(resource, 'Connecting'),
  })
  connection.start()
  return connection
}
