import { dirname } from 'node:path';
import { kubernetesBinary } from '../control-plane/kubernetes-binary.ts';
import type { Progress } from '../../../tools/host/progress.ts';

/** A directory that contains only kubectl. */
export async function kubectlDirectory(progress: Progress): Promise<string> {
  return dirname(await kubernetesBinary('kubectl', progress));
}
