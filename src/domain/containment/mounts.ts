/** The kernel's mount table, as /proc/self/mountinfo shows it. Pure. */

export interface Mount {
  readonly path: string
  /** `major:minor` of the file system. */
  readonly device: string
  /** False for a bind mount of a subdirectory or a file. */
  readonly isWhole: boolean
  readonly type: string
  /** Of the file system, not of this mount: the agent sees the kubelet's directory read-only. */
  readonly isReadOnly: boolean
  /** Mounts that the host makes below it appear here. */
  readonly isPropagated: boolean
}

export const parseMounts = (mountinfo: string): readonly Mount[] =>
  mountinfo.split('\n').flatMap((line) => {
    const [before = '', after = ''] = line.split(' - ')
    const [, , device = '', root, mountPoint, , ...propagation] = before.split(' ')
    const [type = '', , options = ''] = after.split(' ')
    if (mountPoint === undefined) return []
    return {
      // The kernel escapes white space in octal.
      path: mountPoint.replaceAll(/\\(\d{3})/g, (_, octal: string) => String.fromCodePoint(Number.parseInt(octal, 8))),
      device,
      isWhole: root === '/',
      type,
      isReadOnly: options.split(',')[0] === 'ro',
      isPropagated: propagation.some((one) => /^(?:master|shared):/.test(one)),
    }
  })

/** False in a container that mounts the directory without `mountPropagation: HostToContainer`. */
export function showsMountsIn(directory: string, mounts: readonly Mount[]): boolean {
  const nearest = mounts
    .filter(({ path }) => `${directory}/`.startsWith(`${path}/`))
    .toSorted((one, other) => one.path.length - other.path.length)
    .at(-1)
  return nearest === undefined || nearest.isPropagated || (nearest.isWhole && nearest.path !== directory)
}
