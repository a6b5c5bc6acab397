import { dirname } from 'node:path';
import { kubernetesBinary } from '../control-plane/kubernetes-binary.ts';

/** A directory that contains only kubectl. */
export async function kubectlDirectory(): Promise<string> {
  return dirname(await kubernetesBinary('kubectl'));
}
