import { commandKey, withoutCommandDefaults } from './allowed-command.ts';
import type { RulesByContainer, ContainerRules } from './container-rules.ts';
import { entriesOf, LIST_NAMES, SWITCHES } from './rule-settings.ts';
import { API_VERSION, WORKLOAD_POLICY_KIND, WORKLOAD_POLICY_PROPOSAL_KIND } from './api-names.ts';
import type { ObjectMeta } from './object-meta.ts';
import { DEFAULT_UNLISTED_CONTAINERS, type WorkloadPolicy } from './workload-policy.ts';
import type { WorkloadPolicyStatus } from './workload-policy-status.ts';
import type { WorkloadPolicyProposal } from './workload-policy-proposal.ts';
import { lastingExceptions, toStoredExceptions, withStoredExceptions } from './temporary-exceptions.ts';

/** An object that is ready to be written as JSON or YAML, with its fields in the order in which people read them. */
export type PlainObject = Readonly<Fields>;
type Fields = Record<string, unknown>;

/** Serializes a policy. Omits defaults, and sorts the containers and their lists. Exceptions stay as they are. */
export function workloadPolicyObject({ metadata, spec, status }: WorkloadPolicy): PlainObject {
  const temporary = toStoredExceptions(spec.exceptions);
  const object: Fields = {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: withStoredExceptions(metadataObject(metadata), temporary),
    spec: specObject(spec, { hasTemporaryExceptions: temporary !== undefined }),
  };
  if (status !== undefined) object['status'] = workloadPolicyStatusObject(status);
  return object;
}

function specObject(
  spec: WorkloadPolicy['spec'],
  { hasTemporaryExceptions }: { readonly hasTemporaryExceptions: boolean },
): PlainObject {
  const { mode, unlistedContainers, allowPodMonitorUntil, binding, defaultRules } = spec;
  const object: Fields = { mode };
  if (unlistedContainers !== DEFAULT_UNLISTED_CONTAINERS) object['unlistedContainers'] = unlistedContainers;
  if (allowPodMonitorUntil !== undefined) object['allowPodMonitorUntil'] = allowPodMonitorUntil;
  // Omit `binding` if it has only defaults. Parsing always adds the key `autoBind`, so one key means that no other is
  // set.
  const isDefaultBinding = !binding.autoBind && Object.keys(binding).length <= 1;
  if (!isDefaultBinding) object['binding'] = binding;
  if (defaultRules !== undefined) object['defaultRules'] = containerRulesObject(defaultRules);
  object['rulesByContainer'] = rulesObject(spec.rulesByContainer);
  const lasting = lastingExceptions(spec.exceptions);
  const hasOnlyTemporary = hasTemporaryExceptions && lasting.length === 0;
  if (spec.exceptions !== undefined && !hasOnlyTemporary) object['exceptions'] = lasting;
  return object;
}

export function workloadPolicyStatusObject(status: WorkloadPolicyStatus): PlainObject {
  return { ...status, nodesWithIssues: Object.fromEntries(sortedEntries(status.nodesWithIssues)) };
}

/** Serializes a proposal like {@link workloadPolicyObject}. */
export function workloadPolicyProposalObject({
  metadata,
  spec,
  status,
}: WorkloadPolicyProposal): PlainObject {
  const object: Fields = {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_PROPOSAL_KIND,
    metadata: metadataObject(metadata),
    spec: { rulesByContainer: rulesObject(spec.rulesByContainer) },
  };
  if (status !== undefined) object['status'] = { ...status };
  return object;
}

function rulesObject(rules: RulesByContainer): PlainObject {
  return Object.fromEntries(
    sortedEntries(rules).map(([container, each]) => [container, containerRulesObject(each)]),
  );
}

function containerRulesObject({ mode, extendsDefault, executables }: ContainerRules): PlainObject {
  const object: Fields = {};
  if (mode !== undefined) object['mode'] = mode;
  if (extendsDefault === true) object['extendsDefault'] = true;
  object['executables'] = executablesObject(executables);
  return object;
}

/** Serializes `executables` with sorted lists, and with the lists of paths before all other fields. */
function executablesObject(executables: ContainerRules['executables']): PlainObject {
  const { otherMountNamespaces, ...settings } = executables;
  const object: Fields = {};
  for (const name of LIST_NAMES) {
    if (executables[name] !== undefined) object[name] = entriesOf(executables, name).toSorted();
  }
  for (const [name, value] of Object.entries(settings)) object[name] ??= value;

  const { allowedCommands, allowedShellCommands } = executables;
  if (allowedCommands !== undefined) {
    object['allowedCommands'] = allowedCommands
      .toSorted((one, other) => (commandKey(one) < commandKey(other) ? -1 : 1))
      .map(withoutCommandDefaults);
  }
  if (allowedShellCommands !== undefined) object['allowedShellCommands'] = allowedShellCommands.toSorted();
  if (otherMountNamespaces !== SWITCHES.otherMountNamespaces.off)
    object['otherMountNamespaces'] = otherMountNamespaces;
  return object;
}

function metadataObject(metadata: ObjectMeta): PlainObject {
  const { name, namespace, labels, annotations, ownerReferences, ...rest } = metadata;
  const object: Fields = { name, namespace };
  if (labels.size > 0) object['labels'] = Object.fromEntries(sortedEntries(labels));
  if (annotations.size > 0) object['annotations'] = Object.fromEntries(sortedEntries(annotations));
  if (ownerReferences.length > 0) object['ownerReferences'] = ownerReferences;
  return { ...object, ...rest };
}

function sortedEntries<T>(map: ReadonlyMap<string, T>): [string, T][] {
  return [...map].toSorted(([one], [other]) => (one < other ? -1 : 1));
}
