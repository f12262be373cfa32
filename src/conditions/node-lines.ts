/** Lines of `roomfence check` about the node itself, whatever the others do. Pure. */
import { firstNames } from '../protocol/first-names.ts'
import { type CheckLine, fail, secondsAgo, warn, when } from './check-line.ts'

export const nodeLines: readonly CheckLine[] = [
  {
    group: 'this node',
    claim: 'the agent sees the pods of its node',
    findings: ({ blindness = '' }) =>
      when(blindness !== '', () => fail(blindness, 'set containment.kubeletDirectory and containment.cgroupRoot as the kubelet has them')),
  },
  {
    group: 'this node',
    claim: 'a pause stops all that is written here',
    findings: ({ notPausable }) =>
      when(notPausable.length > 0, () =>
        warn(
          `what is mounted is written on from the page cache, so this node is reset when it loses its permit: ${firstNames(notPausable)}`,
          'containment.localDrivers, for drivers of volumes that no other node can write; docs/protocol/containment.md, "When it fails"',
        ),
      ),
  },
  {
    group: 'this node',
    claim: 'the watchdog is open',
    detail: ({ state }) => `it resets the node after ${(state.process.watchdogMs ?? 0) / 1000} s`,
    findings: ({ isArmed, watchdog: { problem } }) =>
      when(!isArmed, () =>
        warn(
          `no watchdog is open, so a fence of this node waits for another proof${problem === undefined ? '' : `: ${problem}`}`,
          'ls /sys/class/watchdog; then watchdog in the configuration; in a virtual machine also watchdog.inGuest',
        ),
      ),
  },
  {
    group: 'this node',
    claim: 'the watchdog leaves a slow agent enough time',
    findings: ({ watchdog: { tooShort } }) => when(tooShort !== undefined, () => warn(tooShort ?? '', 'watchdog.timeoutSeconds: 5')),
  },
  {
    group: 'this node',
    claim: 'the watchdog can be closed when the agent ends',
    findings: ({ watchdog: { mayDisarm } }) =>
      when(!mayDisarm, () =>
        warn(
          'it has nowayout: a node whose agent stops is reset, in an update, too',
          'load its driver with nowayout=0, or set updateStrategy: OnDelete (docs/upgrade.md)',
        ),
      ),
  },
  {
    group: 'this node',
    claim: 'the clock is slewed, not stepped',
    findings: ({ clockStep, nowMs }) =>
      clockStep
        ? [
            warn(
              `it was set by ${(clockStep.byMs / 1000).toFixed(1)} s, ${secondsAgo(clockStep.atMs, nowMs)}: times in Leases and fences jump with it`,
              'chrony: makestep for the first updates alone; then look at what sets the clock',
            ),
          ]
        : [],
  },
  {
    group: 'this node',
    claim: 'the state is written to disk',
    findings: ({ state: { disk } }) =>
      when(disk.failure !== undefined, () => fail(`the last write failed: ${disk.failure ?? ''}`, 'df and mount, for the state directory')),
  },
  {
    group: 'this node',
    claim: 'the agent has found no error of its own',
    findings: ({ state: { process } }) =>
      when(process.broken !== undefined, () => fail(process.broken?.text ?? '', 'save its log, then delete its pod')),
  },
]
