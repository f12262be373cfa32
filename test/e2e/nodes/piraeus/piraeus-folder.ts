/** The folder with DRBD 9, LINSTOR and its CSI driver (docs/develop/real-nodes.md). Without it, the nodes share their disks. */
import { join } from 'node:path'

export const PIRAEUS = process.env['ROOMFENCE_PIRAEUS'] ?? ''
/** Keeps what Piraeus installs: no freeze mode, and a tie-breaker on a third node, b2. */
export const HAS_TIE_BREAKER = Boolean(process.env['ROOMFENCE_PIRAEUS_DEFAULTS'])
export const HAS_FREEZE_MODE = PIRAEUS !== '' && !HAS_TIE_BREAKER
/** Kernel modules that replace those of Debian's User Mode Linux. */
export const PIRAEUS_MODULES = join(PIRAEUS, 'modules')
/** The root file system of one image for all pods of Piraeus. The controllers are run from it on this host. */
export const PIRAEUS_ROOT = join(PIRAEUS, 'rootfs')
/** linstor-csi, csi-attacher, csi-node-driver-registrar and k8s-await-election. The nodes get them through their shared folder. */
export const CSI_PROGRAMS = join(PIRAEUS, 'csi')
export const PIRAEUS_IMAGE = 'registry.example.com/piraeus:1'
export const NAMESPACE = 'piraeus-datastore'
export const DRIVER = 'linstor.csi.linbit.com'
