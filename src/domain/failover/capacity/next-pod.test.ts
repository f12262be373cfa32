import { expect, test } from 'vitest'
import { constraintsOf } from '../../../lib/kubernetes/scheduling.ts'
import { guestSpec, nextConstraints } from './next-pod.ts'

test('a restart drops the CPU selectors that a migration added, and keeps the features that the VM requires', () => {
  const selector = (name: string) => ({ [`cpu-feature.node.kubevirt.io/${name}`]: 'true' })
  const features = [
    { name: 'vmx', policy: 'require' },
    { name: 'avx', policy: 'optional' },
  ]
  const spec = guestSpec({ spec: { domain: { cpu: { features } } } }, 'vms')
  const migrated = constraintsOf({ spec: { nodeSelector: { ...selector('vmx'), ...selector('avx') } } })
  expect(nextConstraints(migrated, spec, spec).nodeSelector).toEqual(selector('vmx'))
})
