// Builds the warning of `protect cluster` about namespaces on which the nodes may depend: those of OpenShift, and those
// with a privileged DaemonSet. The warning includes a command that leaves them out of the policy.
import type { V1APIGroupList } from '@kubernetes/client-node';
import { NAMESPACE_NAME_LABEL, requirementsOf } from '@runtime-enforcer/api/policy/cluster-policy';
import type { Requirement } from '@runtime-enforcer/api/policy/label-requirement';
import type {
  ClusterWorkloadPolicy,
  NamespaceSelector,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type Command, plugin } from '../../base/command.ts';
import { listOf, unchecked } from '../../base/kube-types.ts';
import { indentLine } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import { counted } from '../../output/named.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import type { Namespace } from '../../model/namespace.ts';

/** A cluster that serves this API group is taken to be OpenShift. The Helm chart uses the same test. */
const OPENSHIFT_GROUP = 'security.openshift.io';
/** Matches the namespace names that OpenShift reserves for itself. On other clusters, anybody can use such a name. */
const OPENSHIFT_NAME = /^openshift(?:-|$)/;

/**
 * Warns if a cluster policy applies to namespaces of OpenShift, or to namespaces with a privileged DaemonSet.
 * @param covered the namespaces that the policy applies to
 */
export async function previewPlatform(
  client: ApiClient,
  policy: ClusterWorkloadPolicy,
  covered: readonly Namespace[],
): Promise<Warning[]> {
  let platform = covered.map(({ name }) => name).filter((name) => OPENSHIFT_NAME.test(name));
  if (platform.length > 0 && !(await isOpenShift(client))) platform = [];
  const lines =
    platform.length === 0
      ? []
      : [`OpenShift has ${counted(platform.length, 'namespace')}: ${platform.join(', ')}`];
  const names = [...platform];
  for (const namespace of covered.filter(({ name }) => !platform.includes(name))) {
    const line = describeNodeAgents(namespace);
    if (line === undefined) continue;
    lines.push(line);
    names.push(namespace.name);
  }
  if (names.length === 0) return [];

  const advice = {
    text: 'To leave these namespaces out of the policy, with all of their pods:',
    commands: [toExclusionCommand(policy, names)],
  };
  return [
    {
      warning:
        'the policy applies to software that nodes may depend on. Such software often runs programs from the host, or programs that it has written itself. If protect mode denies such a program, that can make a node unusable:',
      details: [...lines, advice].map(indentLine),
    },
  ];
}

/** Returns the command that leaves these namespaces out of a cluster policy. */
export function toExclusionCommand(
  { metadata, spec }: ClusterWorkloadPolicy,
  names: readonly string[],
): Command {
  const selector = withoutNamespaces(spec.namespaceSelector, names);
  return plugin`protect ${clusterWords(metadata.name)} -l ${selector}`;
}

async function isOpenShift(client: ApiClient): Promise<boolean> {
  const { groups } = unchecked<V1APIGroupList>(await client.request({ path: '/apis' }));
  return listOf(groups).some(({ name }) => name === OPENSHIFT_GROUP);
}

/**
 * Returns a line that names the privileged DaemonSets of a namespace, if it has any. A tenant can run such a DaemonSet
 * too, so the line also counts the other workloads that would go unprotected if the namespace were left out.
 */
function describeNodeAgents(state: Namespace): string | undefined {
  const agents: string[] = [];
  let others = 0;
  for (const { ref, isPrivilegedDaemonSet } of state.activeWorkloads.filter(({ isExempt }) => !isExempt)) {
    if (isPrivilegedDaemonSet) agents.push(ref.name);
    else others++;
  }
  if (agents.length === 0) return undefined;
  const rest = others === 0 ? '' : `, and ${counted(others, 'other workload')}`;
  return `Namespace ${state.name} has the privileged DaemonSet${agents.length === 1 ? '' : 's'} ${agents.join(', ')}${rest}.`;
}

/**
 * Returns a value for `--selector` that also excludes the given namespaces. The option replaces the policy's whole
 * selector, so the value repeats the existing requirements.
 */
function withoutNamespaces(selector: NamespaceSelector, names: readonly string[]): string {
  const { excluding = [], others = [] } = Object.groupBy(requirementsOf(selector), ({ key, operator }) =>
    key === NAMESPACE_NAME_LABEL && operator === 'NotIn' ? 'excluding' : 'others',
  );
  const values = [...new Set([...excluding.flatMap(valuesOf), ...names])].sort();
  return [...others, { key: NAMESPACE_NAME_LABEL, operator: 'NotIn', values } as const]
    .map(formatTerm)
    .join(',');
}

/** Returns a selector as a value for `--selector`. */
export function formatSelector(selector: NamespaceSelector): string {
  return requirementsOf(selector).map(formatTerm).join(',');
}

function valuesOf(term: Requirement): readonly string[] {
  return 'values' in term ? [...term.values] : [];
}

function formatTerm(term: Requirement): string {
  const { key, operator } = term;
  if (operator === 'Exists') return key;
  if (operator === 'DoesNotExist') return `!${key}`;
  return `${key} ${operator.toLowerCase()} (${valuesOf(term).join(',')})`;
}
