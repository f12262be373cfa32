/** The Medik8s checks of `roomfence check --pre`. Medik8s must act after roomfence or not at all (docs/integrations/medik8s.md). Pure. */
import { type CheckFinding, type CheckLine, fail, warn, when } from '../conditions/check-line.ts'

export interface HealthCheck {
  readonly name: string
  /** The thresholds as written, or empty if they are not set. */
  readonly minHealthy: string
  readonly maxUnhealthy: string
  /** The shortest time after which it calls a node unhealthy. */
  readonly afterMs: number
  readonly hasCooldown: boolean
}

export interface Medik8sSettings {
  readonly healthChecks: readonly HealthCheck[]
  /** `namespace/name` of templates that delete all pods of a node. */
  readonly deletingTemplates: readonly string[]
  /** The watchdog devices that its agents open. */
  readonly watchdogFiles: readonly string[]
}

/** The nodes of a lost room become NotReady within ten seconds of each other. */
const LEAST_MS = 30_000

const isMoreThanHalf = (share: string): boolean => share.endsWith('%') && Number.parseInt(share, 10) > 50

function healthCheckFindings({ name, minHealthy, maxUnhealthy, afterMs, hasCooldown }: HealthCheck): readonly CheckFinding[] {
  const seen = maxUnhealthy === '' ? `minHealthy: ${minHealthy || 'none'}` : `maxUnhealthy: ${maxUnhealthy}`
  return [
    ...when(!isMoreThanHalf(minHealthy), () =>
      warn(`NodeHealthCheck ${name} has ${seen}: it remediates a whole room that is lost`, `minHealthy: 51%, and no maxUnhealthy`),
    ),
    ...when(afterMs < LEAST_MS, () =>
      warn(
        `NodeHealthCheck ${name} calls a node unhealthy after ${afterMs / 1000} s, one after the other while a room is lost`,
        'duration: 30s or more in its unhealthyConditions',
      ),
    ),
    ...when(!hasCooldown, () =>
      warn(
        `NodeHealthCheck ${name} has no stormCooldownDuration: it remediates the last node of a room that comes back`,
        'stormCooldownDuration: 90s',
      ),
    ),
  ]
}

export const medik8sLines: readonly CheckLine<{ readonly medik8s: Medik8sSettings | undefined }>[] = [
  {
    group: 'surroundings',
    claim: 'Medik8s leaves to roomfence what is lost with a room',
    findings: ({ medik8s }) => {
      const { healthChecks = [], deletingTemplates = [], watchdogFiles = [] } = medik8s ?? {}
      const names = healthChecks.map(({ name }) => name).join(', ')
      return [
        ...when(deletingTemplates.length > 0, () =>
          fail(
            `SelfNodeRemediationTemplate ${deletingTemplates.join(', ')} deletes all pods of a node, also those that a fence holds`,
            'remediationStrategy: OutOfServiceTaint',
          ),
        ),
        ...healthChecks.flatMap(healthCheckFindings),
        ...when(healthChecks.length > 1, () =>
          warn(`${names}: each NodeHealthCheck counts its own nodes alone`, 'one NodeHealthCheck for all workers'),
        ),
        ...when(
          watchdogFiles.some((file) => file === '/dev/watchdog' || file === '/dev/watchdog0'),
          () =>
            warn(
              'SelfNodeRemediation opens the same watchdog as roomfence, and only one of them can',
              'another device for it: watchdogFilePath in its SelfNodeRemediationConfig',
            ),
        ),
      ]
    },
  },
]
