// Parses the policy files that have changed, applies their policies to the node, and saves the last valid versions.

import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { finishSteps } from '@runtime-enforcer/api/base/steps';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { formatDocumentError } from '@runtime-enforcer/api/resources/policy-document';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { AgentCounters } from '../base/metrics.ts';
import type { RejectedFile } from '../node/agent-status.ts';
import type { PolicyApplier } from '../node/policy-applier.ts';
import { createPathSharing } from '../policies/path-interner.ts';
import type { FileChange } from './directory-scan.ts';
import type { PolicyParser } from './policy-parser.ts';
import type { FilePolicies, PolicySet, PolicyConflict } from './policy-set.ts';
import type { PolicyStore } from './policy-store.ts';

/** After parsing files for this long, the loader lets the event loop run. */
const TURN_MS = 20;
const MAX_LOGGED_ERRORS = 20;

export interface PolicyLoader {
  /**
   * Parses the policy files that have changed, and puts their policies into force. If `start` has not been called yet,
   * it only parses the files, and `start` applies them. Errors are logged and counted, and not thrown.
   */
  load(changes: readonly FileChange[]): Promise<void>;
  /**
   * Puts the policies into force that `load` has parsed so far. If a file is invalid, the agent uses the policies that
   * it saved when that file was last valid.
   */
  start(): Promise<void>;
  rejectedFiles(): readonly RejectedFile[];
}

export function createPolicyLoader(parts: {
  directory: string;
  parser: Pick<PolicyParser, 'parse'>;
  policies: PolicySet;
  store: PolicyStore;
  applier: PolicyApplier;
  log: Logger;
  counters: AgentCounters;
}): PolicyLoader {
  const { directory, parser, policies, store, applier, log, counters } = parts;
  const share = createPathSharing();
  const problems = new Map<string, string>();
  let initial: Map<string, FilePolicies> | undefined = new Map();

  const read = async (change: FileChange): Promise<FilePolicies> => {
    const { file } = change;
    const path = join(directory, file);
    problems.delete(file);
    if (change.kind === 'removed') return { file, policies: [] };
    if (change.kind === 'unreadable') {
      counters.add('policy_files_unreadable');
      log.error(
        { file: path, problem: change.problem },
        'the policy file is invalid; its previous policies stay in force',
      );
      problems.set(file, change.problem);
      return { file, policies: undefined };
    }
    const parsed = await parser.parse({ file: path, content: change.content });
    if (parsed.ok) return { file, policies: parsed.values.map((policy) => finishSteps(share(policy))) };
    counters.add('policy_files_broken');
    log.error(
      {
        file: path,
        errors: parsed.errors.slice(0, MAX_LOGGED_ERRORS).map(formatDocumentError),
        errorCount: parsed.errors.length,
      },
      'the policy file is rejected; its previous policies stay in force',
    );
    problems.set(file, parsed.errors.slice(0, 1).map(formatDocumentError).join(''));
    return { file, policies: undefined };
  };

  const apply = async (files: readonly FilePolicies[]): Promise<void> => {
    const change = policies.update(files);
    const changed = new Set([...files, ...change.apply].map(({ file }) => file));
    for (const conflict of policies
      .conflicts()
      .filter((each) => each.files.some((file) => changed.has(file)))) {
      const [other, file] = conflict.files.map((each) => join(directory, each));
      counters.add('policy_files_broken');
      log.error({ policy: conflict.policy, file, other }, describeConflict(conflict));
    }
    for (const file of changed) store.update(file);
    await Promise.all([
      ...change.apply.map(({ policy, file }) => applier.apply(policy, { file: join(directory, file) })),
      ...change.remove.map((key) => applier.remove(key)),
    ]);
  };

  return {
    async start() {
      const files = new Map(initial);
      initial = undefined;
      const keys = [...files.values()].flatMap(
        (each) => each.policies?.map(({ metadata }) => toPolicyKey(metadata)) ?? [],
      );
      const needsLastGood = problems.size > 0 || new Set(keys).size < keys.length;
      for (const file of await store.files()) {
        if (needsLastGood) policies.restore(file, await store.read(file));
        if (!files.has(file)) files.set(file, { file, policies: [] });
      }
      await apply([...files.values()]);
    },
    rejectedFiles: () => [
      ...Array.from(problems, ([file, problem]) => {
        const kept = policies
          .inForceFor(file)
          .map(({ metadata }) => toPolicyKey(metadata))
          .join(', ');
        return {
          file,
          problem: kept === '' ? problem : `${problem}; the last good version of ${kept} stays in force`,
        };
      }),
      ...policies
        .conflicts()
        .flatMap((conflict) => conflict.files.map((file) => ({ file, problem: describeConflict(conflict) }))),
    ],
    async load(changes) {
      const files: FilePolicies[] = [];
      let turnBegan = performance.now();
      for (const change of changes) {
        files.push(await read(change));
        if (performance.now() - turnBegan < TURN_MS) continue;
        await setImmediate();
        turnBegan = performance.now();
      }
      if (initial === undefined) await apply(files);
      else for (const each of files) initial.set(each.file, each);
    },
  };
}

function describeConflict({ policy, files }: PolicyConflict): string {
  const [first = '', second = ''] = files;
  return (
    `policy ${policy} is defined in two files, ${first} and ${second}; remove it from one of them. Until then, its last valid version stays in force, ` +
    `or the version in ${first} if there was no valid version before`
  );
}
