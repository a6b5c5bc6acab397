// Decides which version of each policy in the policy directory is in force. Normally, exactly one valid file defines a
// policy, and that version is used. If the file becomes invalid, or if several files define the policy, the last valid
// version stays in force. If several files define a policy that has no earlier version, the file whose name sorts first
// is used.

import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';

/** The policies in a file that has changed. */
export interface FilePolicies {
  readonly file: string;
  /**
   * The file's policies. The array is empty if the file was deleted, and undefined if the file is empty, invalid or
   * unreadable.
   */
  readonly policies: readonly WorkloadPolicy[] | undefined;
}

/** The policy changes that result from changed files. */
export interface PolicySetChange {
  /** New or changed policies, each with its file. */
  readonly apply: readonly { readonly policy: WorkloadPolicy; readonly file: string }[];
  /** The `namespace/name` of each policy that no file defines any more. */
  readonly remove: readonly string[];
}

export interface PolicyConflict {
  readonly policy: string;
  /** The files that define the policy, sorted by name. */
  readonly files: readonly string[];
}

export interface PolicySet {
  /**
   * Restores the last valid policies of a file, as the previous agent saved them. The next call of `update` must
   * include every restored file.
   */
  restore(file: string, policies: readonly WorkloadPolicy[]): void;
  update(changes: readonly FilePolicies[]): PolicySetChange;
  policy(namespacedName: string): WorkloadPolicy | undefined;
  policies(): Iterable<WorkloadPolicy>;
  /** Whether the namespace has a policy that was promoted from this proposal, or that has the proposal's name. */
  isPromoted(namespace: string, proposal: string): boolean;
  /** Returns the enforced versions of the policies that a file defines, or that it defined when it was last valid. */
  inForceFor(file: string): readonly WorkloadPolicy[];
  conflicts(): readonly PolicyConflict[];
}

export function createPolicySet(): PolicySet {
  /**
   * The definitions of each policy, by `namespace/name` and then by file. The value is undefined if the file defined
   * the policy earlier and is invalid now.
   */
  const definitions = new Map<string, Map<string, WorkloadPolicy | undefined>>();
  const keysOfFile = new Map<string, readonly string[]>();
  const inForce = new Map<string, WorkloadPolicy>();
  const restored = new Map<string, WorkloadPolicy>();

  /**
   * Records which policies a file defines now. Returns the `namespace/name` of every policy that may have changed: the
   * policies that the file defined before, and those that it defines now.
   */
  const define = ({ file, policies }: FilePolicies): readonly string[] => {
    const before = keysOfFile.get(file) ?? [];
    if (policies === undefined) {
      for (const key of before) definitions.get(key)?.set(file, undefined);
      return before;
    }
    for (const key of before) definitions.get(key)?.delete(file);
    const keys = policies.map((policy) => {
      const key = toPolicyKey(policy.metadata);
      definitions.set(
        key,
        (definitions.get(key) ?? new Map<string, WorkloadPolicy | undefined>()).set(file, policy),
      );
      return key;
    });
    if (keys.length === 0) keysOfFile.delete(file);
    else keysOfFile.set(file, keys);
    return [...before, ...keys];
  };
  const filesOf = (key: string): string[] => [...(definitions.get(key)?.keys() ?? [])].sort();

  return {
    restore(file, policies) {
      define({ file, policies });
      for (const policy of policies) restored.set(toPolicyKey(policy.metadata), policy);
    },
    update(changes) {
      const apply: PolicySetChange['apply'][number][] = [];
      const remove: string[] = [];
      for (const key of new Set(changes.flatMap(define))) {
        const [file, ...others] = filesOf(key);
        if (file === undefined) {
          definitions.delete(key);
          if (inForce.delete(key)) remove.push(key);
          continue;
        }
        const first = definitions.get(key)?.get(file);
        const lastGood = inForce.get(key) ?? restored.get(key);
        const policy = others.length === 0 ? (first ?? lastGood) : (lastGood ?? first);
        if (policy === undefined || policy === inForce.get(key)) continue;
        inForce.set(key, policy);
        apply.push({ policy, file });
      }
      restored.clear();
      return { apply, remove };
    },
    policy: (key) => inForce.get(key),
    policies: () => inForce.values(),
    isPromoted(namespace, proposal) {
      if (inForce.has(`${namespace}/${proposal}`)) return true;
      const label = shortName(proposal);
      return inForce
        .values()
        .some(
          ({ metadata }) =>
            metadata.namespace === namespace && metadata.labels.get(PROMOTED_FROM_LABEL) === label,
        );
    },
    inForceFor: (file) => (keysOfFile.get(file) ?? []).flatMap((key) => inForce.get(key) ?? []),
    conflicts: () =>
      definitions
        .entries()
        .filter(([, files]) => files.size > 1)
        .map(([policy]) => ({ policy, files: filesOf(policy) }))
        .toArray(),
  };
}
