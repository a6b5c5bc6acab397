import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { NamespaceDefaults } from '../containers/policy-choice.ts';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readBoundedFile } from '../base/bounded-file.ts';

const SUFFIX = '.json';
/** The API server's limit for a request. */
const MAX_FILE_BYTES = 3 * 1024 * 1024;

/** Keeps each namespace's default policy in a file, for an agent that starts while the API server is unavailable. */
export interface DefaultStore {
  /** Skips and counts files that cannot be read. Never rejects. */
  read(): Promise<readonly WorkloadPolicy[]>;
  /** Writes or removes the namespace's file in the background. */
  update(namespace: string): void;
  /** Finishes pending writes. */
  stop(): Promise<void>;
}

export function createDefaultStore(parts: {
  readonly directory: string;
  readonly defaults: Pick<NamespaceDefaults, 'of'>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}): DefaultStore {
  const { directory, defaults, log, failures } = parts;
  const pending = new Set<string>();
  const fail = (fields: object, message: string): void => {
    failures('default_store');
    log.warn({ directory, ...fields }, message);
  };

  const queue = createWorkQueue({
    async process(namespace): Promise<undefined> {
      pending.delete(namespace);
      const file = join(directory, `${namespace}${SUFFIX}`);
      const policy = defaults.of(namespace);
      await mkdir(directory, { recursive: true, mode: 0o700 });
      if (policy === undefined) await rm(file, { force: true });
      else await writeFileAtomically(file, JSON.stringify(workloadPolicyObject(policy)));
    },
    onFailure: (namespace, err) =>
      fail({ namespace, err }, "failed to store the namespace's default policy; will retry"),
  });
  queue.start();

  return {
    async read() {
      const names = await readdir(directory).catch((err: unknown) => {
        if ((err as NodeJS.ErrnoException).code !== 'ENOENT')
          fail({ err }, 'failed to list the stored default policies');
        return [];
      });
      const policies: WorkloadPolicy[] = [];
      for (const file of names.filter((name) => name.endsWith(SUFFIX))) {
        try {
          policies.push(await readPolicy(join(directory, file)));
        } catch (err) {
          fail(
            { file, err },
            'invalid stored default policy; the namespace has none until the API server answers',
          );
        }
      }
      return policies;
    },
    update(namespace) {
      pending.add(namespace);
      queue.add(namespace);
    },
    async stop() {
      await Promise.all(Array.from(pending, (namespace) => queue.flush(namespace)));
      await queue.stop();
    },
  };
}

async function readPolicy(file: string): Promise<WorkloadPolicy> {
  const read = await readBoundedFile(file, MAX_FILE_BYTES);
  if (!read.ok) throw new Error(read.problem);
  const parsed = parseWorkloadPolicy(JSON.parse(new TextDecoder().decode(read.content)));
  if (!parsed.ok) throw new Error(parsed.errors.map(formatFieldError).join('; '));
  return parsed.value;
}
