/** Conditions that would keep VMs down after the loss of a room. Pure. */
import { fail, warn, when } from '../check-line.ts'
import type { ConditionType } from '../condition.ts'
import { roomLosses } from '../room-loss.ts'

export const roomConditions: readonly ConditionType[] = [
  {
    id: 'NodeUnguarded',
    summary: 'runs VMs and is not a member',
    check: { group: 'rooms', claim: 'every node that runs VMs is a member' },
    alert: 'RoomfenceNodeUnguarded',
    findings: ({ count: { unguarded = [] } = {} }) =>
      when(unguarded.length > 0, () => ({
        ...fail(
          `${unguarded.join(', ')}: not a member, so it is never fenced and its VMs never restart elsewhere`,
          'give it a room label; its agent then joins automatically',
        ),
        subject: unguarded,
      })),
  },
  {
    id: 'RoomNotSurvivable',
    summary: 'must not be lost now',
    check: { group: 'rooms', claim: 'each room may be lost now' },
    alert: 'RoomfenceRoomNotSurvivable',
    findings: (known) =>
      roomLosses(known.state, known, known.nowMs).flatMap(({ room, verdict, obstacles, unknowns }) => {
        const found =
          verdict === 'no'
            ? obstacles.map(({ reason, next }) => fail(`${room} may not be lost now: ${reason}`, next))
            : [...obstacles, ...unknowns].map(({ reason, next }) => warn(`it is unknown whether ${room} may be lost now: ${reason}`, next))
        return found.map((finding) => ({ ...finding, subject: [room] }))
      }),
  },
]
