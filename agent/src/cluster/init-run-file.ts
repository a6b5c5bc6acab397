import { join } from 'node:path';
import {
  flag,
  list,
  object,
  text,
  tolerant,
  type ValueOf,
  wholeNumber,
} from '@runtime-enforcer/api/schema/validators';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readStateFile } from '../base/bounded-file.ts';

const FILE_NAME = 'init-runs.json';

const name = text({ max: 4_096 });
const number = wholeNumber({ min: 0 });
const any = { max: Infinity };
const storedPod = object(
  {
    podUid: name,
    layout: object(
      {
        initContainers: list(object({ name, isSidecar: flag }, {}), any),
        volumes: list(object({ name, beforeSidecar: number }, {}), any),
      },
      {},
    ),
    runs: list(
      object({ sandboxId: name, starts: list(object({ container: name, atMs: number }, {}), any) }, {}),
      any,
    ),
  },
  {},
);
const runFile = tolerant(object({ pods: list(storedPod, any) }, {}));

/** The times at which a pod's init containers ran, as an agent stores them for the next agent, also across a reboot. */
type StoredRuns = ValueOf<typeof storedPod>;

/**
 * Reads the stored times of init containers. Returns an empty list if there is no file, and rejects if it is invalid.
 */
export async function readInitRunFile(directory: string): Promise<readonly StoredRuns[]> {
  return (await readStateFile(join(directory, FILE_NAME), runFile))?.pods ?? [];
}

export async function writeInitRunFile(directory: string, pods: readonly object[]): Promise<void> {
  await writeFileAtomically(join(directory, FILE_NAME), JSON.stringify({ pods }));
}
