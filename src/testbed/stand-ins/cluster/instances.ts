/** What KubeVirt's controllers and its programs on the nodes have in common: launchers, and the phases of an instance. */
import { controllerOf, type Pod, type VirtualMachineInstance, type VmiPhase } from './objects.ts'

export const vmiUidOf = (pod: Pod): string | undefined => {
  const owner = controllerOf(pod)
  return owner?.kind === 'VirtualMachineInstance' ? owner.uid : undefined
}
export const isLauncher = (pod: Pod): boolean => pod.metadata.labels?.['kubevirt.io'] === 'virt-launcher'

/** Sets a phase with its entry in phaseTransitionTimestamps. */
export function enterPhase(vmi: VirtualMachineInstance, phase: VmiPhase, now: string): void {
  const transitions = [...(vmi.status?.phaseTransitionTimestamps ?? [])]
  // Failed has no entry in what the real controllers wrote.
  if (phase !== 'Failed') transitions.push({ phase, phaseTransitionTimestamp: now })
  vmi.status = { ...vmi.status, phase, phaseTransitionTimestamps: transitions }
}
