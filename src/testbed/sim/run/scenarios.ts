/** Converts a scenario file to a schedule and its checkpoints. */
import { defaultTimings } from '../../../consensus/protocol/timings.ts'
import { nodesOf, readScenario, type ScenarioFile, scenarioNames } from '../../scenario/file.ts'
import { type Fault, ORDINARY_WATCHDOG_MS, type Schedule, shippedBrakes, shippedRejoin } from '../schedule/schedule.ts'
import { linstorDefault } from '../schedule/storage-worlds.ts'
import { type Checkpoint, checkpointsOf } from './expectation.ts'

export interface Scenario {
  readonly name: string
  readonly isFreezeMode: boolean
  readonly schedule: Schedule
  readonly checkpoints: readonly Checkpoint[]
}

/**
 * Once for each storage mode, without freeze mode first; only one where the file says why.
 *
 * @throws when the file is not a scenario: the message names the field.
 */
export function findScenario(name: string): readonly Scenario[] {
  return scenarioNames().includes(name) ? scenariosOf(name, readScenario(name)) : []
}

export function scenariosOf(name: string, file: ScenarioFile): readonly Scenario[] {
  const modes = file.freezeMode ? [file.freezeMode.isOn] : [false, true]
  return modes.map((isFreezeMode) => ({ name, isFreezeMode, checkpoints: checkpointsOf(file), schedule: scheduleOf(file, isFreezeMode) }))
}

function scheduleOf(
  {
    rooms,
    witness,
    paths,
    vms,
    manualVms,
    singleNodeVms,
    array,
    layout,
    volumes,
    quorum,
    fencing,
    spread,
    drbdUpAfterMs,
    peerNames,
    detectHostMs,
    watchdogMs,
    newestFormat,
    steps,
    untilMs,
    repair,
  }: ScenarioFile,
  isFreezeMode: boolean,
): Schedule {
  return {
    options: {
      seed: 1,
      nodesOfRooms: rooms,
      hasWitness: witness,
      paths,
      vms: volumes?.length ?? vms,
      ...(manualVms && { manualVms }),
      ...(singleNodeVms && { singleNodeVms }),
      ...(array && { array: { homes: array } }),
      isFreezeMode,
      timings: { ...defaultTimings, ...(detectHostMs !== undefined && { detectHostMs }) },
      watchdogMs: watchdogMs === undefined ? ORDINARY_WATCHDOG_MS : (watchdogMs ?? undefined),
      tickMs: 100,
      rebootMs: [20_000, 30_000],
      brakes: shippedBrakes,
      rejoin: shippedRejoin,
      ...(layout === 'linstor' && { storage: linstorDefault(nodesOf({ rooms }, ['a', 'b', 'c']), vms) }),
      ...(volumes && {
        storage: { volumes, hasQuorum: quorum, fencing, isSpread: spread, upMs: [drbdUpAfterMs, drbdUpAfterMs], peerNames },
      }),
      ...(newestFormat !== undefined && { newestFormat }),
    },
    planned: steps.map((step) => ({ atMs: step.atMs, fault: step.fault satisfies Fault })),
    strikes: [],
    untilMs,
    finale: undefined,
    ...(repair ? {} : { isLeftUnrepaired: true }),
  }
}
