// Warns if a workload's own policy lists its shell commands, while the policy of the namespace or of the cluster denies
// that workload's shells too.
import { isDeepStrictEqual } from 'node:util';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import type { Warning } from '../../base/terminal.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';
import type { Namespace } from '../../model/namespace.ts';
import { describeWorkloads } from '../../model/workload-rows.ts';
import { isShellPolicy } from '../../rules/shell-policy.ts';
import { warnOfWiderShellRule } from '../../views/advice/wider-shell-rule.ts';
import type { PolicyChange } from '../changes.ts';
import type { CheckInput, Findings } from './check.ts';

/** Also checks a change that only allows more, because the wider policy still denies a shell command that is added. */
export async function checkWiderShells({ reader, declared, namespaces }: CheckInput): Promise<Findings> {
  const warnings: Warning[] = [];
  for (const [name, changes] of Map.groupBy(declared, ({ after }) => after.metadata.namespace)) {
    if (!changes.some(changesShellRules)) continue;
    const known = namespaces.find((each) => each.namespace.name === name)?.namespace;
    // Usually no wider policy denies shells. The policies alone show that, and a list of all pods can take seconds.
    const { policies } = known ?? (await readNamespace(reader, name, { policies: 'optional' }));
    if (![...policies, ...changes.map(({ after }) => after)].some(mayDenyShellsOfAllPods)) continue;
    const namespace =
      known ?? (await readNamespace(reader, name, { ...PODS_AND_OBJECTS, policies: 'optional' }));
    warnings.push(...warnInNamespace(namespace, changes));
  }
  return { warnings };
}

function mayDenyShellsOfAllPods({ spec }: WorkloadPolicy): boolean {
  const parts = [spec.defaultRules, ...spec.rulesByContainer.values(), ...(spec.exceptions ?? [])];
  return spec.binding.allPods === true && parts.some((each) => isEnabled(each?.executables, 'shells'));
}

function changesShellRules({ before, after }: PolicyChange): boolean {
  if (!isShellPolicy(after)) return false;
  const isEnforced = after.spec.mode === 'protect' && before?.spec.mode !== 'protect';
  return isEnforced || !isDeepStrictEqual(before?.spec.defaultRules, after.spec.defaultRules);
}

function warnInNamespace(namespace: Namespace, changes: readonly PolicyChange[]): Warning[] {
  const policies = [...namespace.policies, ...changes.map(({ after }) => after)];
  const byName = new Map(policies.map((each) => [each.metadata.name, each]));
  const changed = new Set(changes.filter(changesShellRules).map(({ after }) => after.metadata.name));
  return describeWorkloads(namespace.withPolicies([...byName.values()])).flatMap((workload) => {
    const { own, ref } = workload;
    if (own === undefined || !changed.has(own.metadata.name)) return [];
    const subject = { containerName: '', workloadKind: ref.kind, workloadName: ref.name };
    return warnOfWiderShellRule(workload, rulesForRecord(own.spec, subject, clusterNowMs()).mode);
  });
}
