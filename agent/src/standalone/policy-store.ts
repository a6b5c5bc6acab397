// Saves the last valid policies on disk, so that a restarted agent can enforce them even if a policy file is invalid.
// Each policy file is saved as a JSON file with the same name. Errors are logged and counted.

import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { writeFileAtomically } from '../base/atomic-file.ts';

const FORMAT_VERSION = 1;

export interface PolicyStore {
  files(): Promise<readonly string[]>;
  read(file: string): Promise<readonly WorkloadPolicy[]>;
  /** Stores the current policies of a file in the background, with retries. */
  update(file: string): void;
  /** Finishes pending writes. */
  stop(): Promise<void>;
}

export function createPolicyStore(parts: {
  readonly dataDirectory: string;
  readonly policyDirectory: string;
  readonly policiesOf: (file: string) => readonly WorkloadPolicy[];
  readonly log: Logger;
  readonly failures: (place: string) => void;
}): PolicyStore {
  const { policiesOf, log, failures } = parts;
  // Use a separate directory for each `--policy-dir`, so that the policies of another directory are never restored.
  const id = createHash('sha256').update(resolve(parts.policyDirectory)).digest('hex').slice(0, 16);
  const directory = join(parts.dataDirectory, `policies-${id}`);
  const pending = new Set<string>();

  const write = async (file: string): Promise<void> => {
    const path = join(directory, file);
    const policies = policiesOf(file).map(({ metadata, spec }) => workloadPolicyObject({ metadata, spec }));
    const text = JSON.stringify({ version: FORMAT_VERSION, policies });
    if (policies.length === 0) await rm(path, { force: true });
    else if (text !== (await readFile(path, 'utf8').catch(() => ''))) await writeFileAtomically(path, text);
  };
  const writePending = async (): Promise<undefined> => {
    if (pending.size > 0) await mkdir(directory, { recursive: true, mode: 0o700 });
    for (const file of pending) {
      pending.delete(file);
      await write(file).catch((error: unknown) => {
        pending.add(file);
        throw error;
      });
    }
  };
  const onFailure = (err: unknown): void => {
    failures('policy_store');
    log.error({ err, directory }, 'failed to store the last good policies; check --data-dir');
  };
  const queue = createWorkQueue({
    process: writePending,
    backOff: { baseMs: 5_000, maxMs: 300_000, jitter: 0 },
    maxFailures: Number.POSITIVE_INFINITY,
    onFailure: (_key, error) => onFailure(error),
  });
  queue.start();

  return {
    files: async () =>
      (await readdir(directory).catch(() => [])).filter((name) => !name.startsWith('.')).sort(),
    async read(file) {
      try {
        return parseStored(await readFile(join(directory, file), 'utf8'));
      } catch (err) {
        failures('policy_store');
        log.error({ err, file: join(directory, file) }, 'failed to read the last good policies of a file');
        return [];
      }
    },
    update(file) {
      pending.add(file);
      queue.add(directory);
    },
    async stop() {
      await queue.stop();
      await writePending().catch(onFailure);
    },
  };
}

function parseStored(text: string): WorkloadPolicy[] {
  const { version, policies } = JSON.parse(text) as { version: unknown; policies: unknown[] };
  if (version !== FORMAT_VERSION) throw new Error(`unknown format version, expected ${FORMAT_VERSION}`);
  return policies.map((object) => {
    const parsed = parseWorkloadPolicy(object);
    if (!parsed.ok) throw new Error(parsed.errors.map(formatFieldError).join('; '));
    return parsed.value;
  });
}
