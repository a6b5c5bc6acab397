// This file finds the shell commands in `allowedShellCommands` that release 0.4.0 considers invalid. The CRDs of 0.4.0
// have that field, so the API server keeps those commands after a rollback. The agent and the controller of 0.4.0 then
// reject the whole policy or proposal.
import {
  distinctNamespaces,
  toPolicyCopy,
  withTrialAdopted,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { parseClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { formatShellCommand } from '@runtime-enforcer/api/resources/shell-commands';
import { readStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { exceedsReleasedLimits, findNewerSyntax } from '@runtime-enforcer/api/shell/released-entries';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { CLUSTER_POLICIES } from '../cluster/objects.ts';
import type { Finding } from './facts.ts';
import { FIELD_VERSIONS } from './gen/field-versions.ts';
import { isOfException, kubectlTarget, valuesAt } from './field-paths.ts';
import { kubectlPrefix, pluginPrefix } from '../base/programs.ts';

/** The first release that has the field `allowedShellCommands`. */
const RELEASE = '0.4.0';
const ENTRY_FIELDS = FIELD_VERSIONS.fields.filter(({ path }) => path.endsWith('.allowedShellCommands'));

export function pruneCommand(version: string): string {
  return `${pluginPrefix()} policy prune --rollback-to ${version}`;
}

/** Whether the release `version` lacks `allowedShellCommands`, or considers the shell command `entry` invalid. */
export function isRefusedEntry(entry: string, version: string): boolean {
  const { versions } = FIELD_VERSIONS;
  const distance = versions.indexOf(version.replace(/^v/, '')) - versions.indexOf(RELEASE);
  return distance < 0 || (distance === 0 && findNewerSyntax(entry) !== undefined);
}

/**
 * Checks the shell commands of a policy or proposal before a rollback to release 0.4.0. Reports each command that 0.4.0
 * considers invalid, and reports if all commands together exceed the size limits of 0.4.0. For any other `version`, the
 * result is empty.
 */
export function findRefusedEntries(object: KubeObject, version: string): Finding[] {
  if (version.replace(/^v/, '') !== RELEASE) return [];
  const edit = `${kubectlPrefix()} edit ${kubectlTarget(object.kind ?? '', object)}`;
  const prune = pruneCommand(version);
  const findings: Finding[] = [];
  const add = (message: string, repair: string): void => {
    const subject = `${object.kind ?? ''} ${objectKey(object)}`;
    findings.push({ check: 'rollback', severity: 'error', subject, message, repair });
  };
  const addEach = (entries: readonly unknown[], place: string, effect: string, repair: string): void => {
    for (const entry of entries.filter((each) => typeof each === 'string')) {
      const reason = findNewerSyntax(entry);
      if (reason === undefined) continue;
      add(
        `Version ${RELEASE} refuses ${formatShellCommand(entry)} in ${place}, because ${reason}. ${effect}`,
        repair,
      );
    }
  };

  for (const field of ENTRY_FIELDS.filter(({ kind }) => kind === object.kind)) {
    for (const { path, value } of valuesAt(object, field.path))
      addEach(
        Array.isArray(value) ? value : [],
        path,
        'That version would then reject the whole object.',
        isOfException(field) ? prune : edit,
      );
  }
  const temporary = readStoredExceptions(object.metadata).exceptions.flatMap(
    ({ executables }) => executables?.allowedShellCommands ?? [],
  );
  const ending =
    'After the rollback, the older version would therefore ignore all temporary exceptions of the policy, including temporary monitor mode.';
  addEach([...new Set(temporary)], 'a temporary exception', ending, prune);
  if (loadedPolicies(object).some(({ spec }) => exceedsReleasedLimits(spec))) {
    const cause = `The allowedShellCommands exceed the limits of ${RELEASE}, because that version counts the shell commands of all exceptions for each container`;
    add(`${cause}. Remove some shell commands or exceptions before the rollback:`, edit);
  }
  return findings;
}

/**
 * Returns the WorkloadPolicies that the agents would load for an object. For a cluster policy, these are the copies
 * that it would have after the adoption of its trial: one for each namespace that an exception names, and one for all
 * other namespaces. The list is empty for a proposal, and for an object that cannot be parsed.
 */
function loadedPolicies(object: KubeObject): WorkloadPolicy[] {
  const withoutStatus = { ...object, status: undefined };
  if (object.kind === WORKLOAD_POLICY_KIND) {
    const parsed = parseWorkloadPolicy(withoutStatus);
    return parsed.ok ? [parsed.value] : [];
  }
  if (object.kind !== CLUSTER_POLICIES.kind) return [];
  const parsed = parseClusterWorkloadPolicy(withoutStatus);
  if (!parsed.ok) return [];
  // Adopting a trial can add shell commands to the policy, but removes none. So the policy is largest after the
  // adoption, and that version must fit the size limits.
  const largest = withTrialAdopted(parsed.value);
  return Array.from(distinctNamespaces(largest), (namespace) => toPolicyCopy(largest, namespace));
}
