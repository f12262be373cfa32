/** The interface between a stand-in kubelet and its host. */
export type { NodeHost } from '../../nodes/node.ts'
