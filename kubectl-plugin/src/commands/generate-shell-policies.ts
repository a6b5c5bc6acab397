// Implements `generate workload --deny-shells`, which reads neither a cluster nor an image.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatFieldError, quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeInQuotes, escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { type ManifestPolicies, nameOf } from '../drafts/manifest-policies.ts';
import { defaultPolicyName, labelOf, type ManifestWorkload } from '../drafts/manifest-workloads.ts';
import { applyWiderPolicies, listShellDenying } from '../model/wider-policies.ts';
import { printData } from '../output/print.ts';
import { RECORDING_WARNING } from '../plans/rules/recording.ts';
import { createShellPolicy, type ShellPolicyDraft } from '../plans/protect/shell-policy-draft.ts';
import { SHARED_BY_CONTAINERS } from '../rules/shell-policy.ts';

interface Request extends Pick<ShellPolicyDraft, 'mode' | 'records'> {
  readonly format: 'yaml' | 'json';
  readonly defaultNamespace: string;
  /** The cluster policies and namespace-wide policies that the files contain. */
  readonly policies: ManifestPolicies;
}

const WITHOUT_WIDER_POLICY =
  'The files have no policy for the cluster or for the namespace. If such a policy has exceptions for these workloads, pass its file with another -f, so that the new policies allow the same.';

/**
 * Prints a policy that denies shells for each workload. Workloads with the same policy label share one policy.
 * @throws PluginError if a cluster would reject one of the policies. Nothing is printed to standard output then.
 */
export function printShellPolicies(
  terminal: Terminal,
  workloads: readonly ManifestWorkload[],
  { mode, records, format, defaultNamespace, policies }: Request,
): void {
  const drafts = new Map<string, ShellPolicyDraft & { readonly widerRules: Settings[] }>();
  const warnings = new Set(records ? [RECORDING_WARNING] : []);
  for (const workload of workloads) {
    const { title, containers } = workload;
    const label = labelOf(workload);
    const name = label || defaultPolicyName(workload);
    const namespace = workload.namespace || defaultNamespace;
    const { implicit, doubts } = policies.in(namespace);
    const applied = applyWiderPolicies(implicit, workload, containers);
    const draft = { workload, name: label || undefined, namespace, mode, records, widerRules: [] };
    drafts
      .getOrInsert(`${namespace}/${name}`, draft)
      .widerRules.push(...applied.flatMap(({ rules }) => rules.executables ?? []));
    for (const doubt of doubts) warnings.add(doubt);
    for (const wider of listShellDenying(applied))
      warnings.add(
        `${title}: its shells are also forbidden by ${nameOf(wider)}, so a shell command is allowed only if it is listed there too`,
      );
    if (label === '')
      warnings.add(
        `${title}: the policy applies only after you give the pod template the label ${POLICY_LABEL}: ${name}`,
      );
  }

  const items = Array.from(drafts.values(), createShellPolicy);
  for (const item of items) {
    const parsed = parseWorkloadPolicy(item);
    if (!parsed.ok)
      throw new PluginError(
        `policy ${quote(item.metadata.name)}: ${parsed.errors.map(formatFieldError).join('\n')}`,
      );
  }
  const only = items.length === 1 ? items[0] : undefined;
  if (format === 'yaml') terminal.write(items.map((item) => escapeInQuotes(yamlText(item))).join('---\n'));
  else printData(terminal, { kind: 'json' }, only ?? { apiVersion: 'v1', kind: 'List', items });
  for (const warning of warnings) terminal.note(escapeUnprintable(`warning: ${warning}`));
  terminal.note(SHARED_BY_CONTAINERS);
  if (policies.cluster.length + policies.namespaced.length === 0) terminal.note(WITHOUT_WIDER_POLICY);
}
