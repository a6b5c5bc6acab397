import { join } from 'node:path';
import { list, object, text, tolerant, type ValueOf } from '@runtime-enforcer/api/schema/validators';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readStateFile } from '../base/bounded-file.ts';

const FILE_NAME = 'pod-identities.json';

const name = text({ max: 4_096 });
const reference = { kind: name, name };
const storedPod = object(
  {
    namespace: name,
    podName: name,
    podUid: name,
    workload: object(reference, { alias: object(reference, {}) }),
    containers: list(object({ id: name, name, reported: name, image: name }, {}), { max: Infinity }),
  },
  {},
);
const identityFile = tolerant(object({ pods: list(storedPod, { max: Infinity }) }, {}));

/** The workload and the images of one pod, as an agent stores them for the next agent. */
export type StoredPod = ValueOf<typeof storedPod>;

/**
 * Reads the pods that the previous agent stored. Returns an empty list if there is no file, and rejects if it is
 * invalid.
 */
export async function readIdentityFile(stateDirectory: string): Promise<readonly StoredPod[]> {
  return (await readStateFile(join(stateDirectory, FILE_NAME), identityFile))?.pods ?? [];
}

export async function writeIdentityFile(stateDirectory: string, pods: readonly StoredPod[]): Promise<void> {
  await writeFileAtomically(join(stateDirectory, FILE_NAME), JSON.stringify({ pods }));
}
