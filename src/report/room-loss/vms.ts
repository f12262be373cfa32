/**
 * Adds the verdict on a room to the forecasts of its VMs. The forecasts are minutes old, and the verdict is current, so they are kept apart
 * until they are shown. Pure.
 */
import { byRisk, type Protection, type VmForecast } from '../../domain/failover/outcome/protection.ts'
import type { RoomLoss } from './assess.ts'
import { isOfWholeRoom } from './problems.ts'

type Verdict = Pick<RoomLoss, 'verdict' | 'obstacles' | 'unknowns'>

/** The best state that a VM of the room can have. Undefined if the room has nothing against any of them. */
function ceilingOf({ verdict, obstacles, unknowns }: Verdict) {
  const obstacle = obstacles.find(isOfWholeRoom)
  const found = obstacle ?? unknowns.find(isOfWholeRoom)
  const state = obstacle && verdict === 'no' ? ('unprotected' as const) : ('unknown' as const)
  return found && { state, reason: { code: 'Room', message: found.reason } as const }
}

/** A VM keeps an obstacle of its own, and one that stays off by policy stays so. */
export function inRoom<Vm extends VmForecast>(vm: Vm, loss: Verdict | undefined): Vm {
  const ceiling = loss && ceilingOf(loss)
  const isBetter = vm.state === 'protected' || (vm.state === 'unknown' && ceiling?.state === 'unprotected')
  return ceiling && isBetter ? { ...vm, ...ceiling } : vm
}

/** The verdicts that people read: in dry run, those of the armed site. */
export const asRehearsed = (losses: readonly RoomLoss[]): readonly RoomLoss[] => losses.map((loss) => loss.ifArmed ?? loss)

/** The armed site would have fenced that room, and moved its VMs. */
const isLostAlready = (loss: RoomLoss | undefined): boolean =>
  loss !== undefined && loss.ifArmed === undefined && loss.unknowns.some(({ code }) => code === 'LostInDryRun')

export function protectionIn(own: Protection | undefined, losses: readonly RoomLoss[]): Protection | undefined {
  if (!own) return undefined
  const lossOf = (room: string): RoomLoss | undefined => losses.find((loss) => loss.room === room)
  const hasForecast = ({ room }: { readonly room: string }): boolean => !isLostAlready(lossOf(room))
  const rooms = own.rooms.filter(hasForecast).map(({ room, counts }) => {
    const loss = lossOf(room)
    const state = loss && ceilingOf(loss)?.state
    if (state === undefined) return { room, counts }
    const open = counts.unknown + counts.protected
    return { room, counts: { ...counts, unknown: 0, protected: 0, [state]: open + (state === 'unprotected' ? counts.unprotected : 0) } }
  })
  return {
    ...own,
    rooms,
    vms: own.vms
      .filter(hasForecast)
      .map((vm) => inRoom(vm, lossOf(vm.room)))
      .sort(byRisk),
  }
}
