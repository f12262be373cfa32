/** The agents of these tests as what a cluster runs: the pod of deploy/'s DaemonSet, from the image of the Dockerfile, under runc. */
import { type PodImage, podImage } from '../pod/image/image.ts'
import { openPodLab, type PodLab } from '../pod/lab.ts'
import { needed } from '../pod/requirements.ts'

export interface ShippedPods {
  readonly lab: PodLab
  readonly image: PodImage
}

/** Undefined where this machine cannot run them: the agents are processes then. It prints which they are, and why. */
export async function openShippedPods(): Promise<ShippedPods | undefined> {
  const missing = needed()
  process.stdout.write(missing === undefined ? 'The agents run as the shipped pod.\n' : `The agents run as processes: ${missing}\n`)
  return missing === undefined ? { image: await podImage(), lab: openPodLab() } : undefined
}
