// Keeps a copy on the node's disk of the policies that apply to pods although no pod label names them, such as cluster
// policies. If an agent starts while the API server is unavailable, it enforces those copies.

import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { parsePolicyInSteps, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { ImplicitPolicies } from '../containers/container-policies.ts';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readBoundedFile } from '../base/bounded-file.ts';

const SUFFIX = '.json';
/**
 * The part of a stored policy's file name that says how the policy applies. For example, `shop.cluster.json` holds the
 * cluster policy of the namespace `shop`. The name of a namespace has no dot, so the file names cannot collide.
 */
const INFIXES = [
  ['namespaceDefault', ''],
  ['namespaceWide', '.all-pods'],
  ['clusterWide', '.cluster'],
  ['clusterTrial', '.trial'],
] as const;
/** The size limit of a stored policy. It equals the API server's limit for a request. */
const MAX_FILE_BYTES = 3 * 1024 * 1024;

export interface ImplicitPolicyStore {
  /** Returns all stored policies. A file that cannot be read is logged and skipped. Never rejects. */
  read(): Promise<readonly WorkloadPolicy[]>;
  /** Writes or removes the namespace's files in the background. */
  update(namespace: string): void;
  /** Finishes pending writes. */
  stop(): Promise<void>;
}

export function createImplicitPolicyStore(parts: {
  readonly directory: string;
  readonly implicit: Pick<ImplicitPolicies, 'of'>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}): ImplicitPolicyStore {
  const { directory, implicit, log, failures } = parts;
  const pending = new Set<string>();
  const fail = (fields: object, message: string): void => {
    failures('default_store');
    log.warn({ directory, ...fields }, message);
  };

  const queue = createWorkQueue({
    async process(namespace): Promise<undefined> {
      pending.delete(namespace);
      const summary = implicit.of(namespace);
      const files = INFIXES.map(([role, infix]) => ({
        file: join(directory, `${namespace}${infix}${SUFFIX}`),
        policy: summary[role],
      }));
      await mkdir(directory, { recursive: true, mode: 0o700 });
      // Write the new files before removing the old ones. A policy moves to another file when, for example, it changes
      // from the namespace's default to `allPods`, and it must be in some file at all times.
      for (const { file, policy } of files)
        if (policy !== undefined)
          await writeFileAtomically(file, JSON.stringify(workloadPolicyObject(policy)));
      for (const { file, policy } of files) if (policy === undefined) await rm(file, { force: true });
    },
    onFailure: (namespace, err) =>
      fail({ namespace, err }, "failed to store the namespace's policies; will retry"),
  });
  queue.start();

  return {
    async read() {
      const names = await readdir(directory).catch((err: unknown) => {
        if ((err as NodeJS.ErrnoException).code !== 'ENOENT')
          fail({ err }, 'failed to list the stored policies');
        return [];
      });
      const policies: WorkloadPolicy[] = [];
      for (const file of names.filter((name) => name.endsWith(SUFFIX))) {
        try {
          policies.push(await readPolicy(join(directory, file)));
        } catch (err) {
          fail({ file, err }, 'invalid stored policy; the namespace lacks it until the API server answers');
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
  const parsed = await runInSlices(parsePolicyInSteps(JSON.parse(new TextDecoder().decode(read.content))));
  if (!parsed.ok) throw new Error(parsed.errors.map(formatFieldError).join('; '));
  return parsed.value;
}
