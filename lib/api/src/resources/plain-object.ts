import { commandKey, withoutCommandDefaults } from './allowed-command.ts';
import type { RulesByContainer, ContainerRules } from './container-rules.ts';
import { entriesOf, LIST_NAMES, SWITCHES } from './rule-settings.ts';
import { API_VERSION, WORKLOAD_POLICY_KIND, WORKLOAD_POLICY_PROPOSAL_KIND } from './api-names.ts';
import type { ObjectMeta } from './object-meta.ts';
import { DEFAULT_UNLISTED_CONTAINERS, type WorkloadPolicy } from './workload-policy.ts';
import type { WorkloadPolicyStatus } from './workload-policy-status.ts';
import type { WorkloadPolicyProposal } from './workload-policy-proposal.ts';
import { lastingExceptions, toStoredExceptions, withStoredExceptions } from './temporary-exceptions.ts';

/** A plain object for JSON or YAML, its fields in the order in which people read them. */
export type PlainObject = Readonly<Record<string, unknown>>;

/** Serializes a policy. Omits defaults and sorts containers and paths, so that equal policies are equal objects. */
export function workloadPolicyObject({ metadata, spec, status }: WorkloadPolicy): PlainObject {
  const exceptions = lastingExceptions(spec.exceptions);
  const temporary = toStoredExceptions(spec.exceptions);
  const hasOnlyTemporary = temporary !== undefined && exceptions.length === 0;
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: withStoredExceptions(metadataObject(metadata), temporary),
    spec: {
      mode: spec.mode,
      ...(spec.unlistedContainers !== DEFAULT_UNLISTED_CONTAINERS && {
        unlistedContainers: spec.unlistedContainers,
      }),
      ...(spec.allowPodMonitorUntil !== undefined && { allowPodMonitorUntil: spec.allowPodMonitorUntil }),
      ...((spec.binding.autoBind || Object.keys(spec.binding).length > 1) && { binding: spec.binding }),
      ...(spec.defaultRules && { defaultRules: containerRulesObject(spec.defaultRules) }),
      rulesByContainer: rulesObject(spec.rulesByContainer),
      ...(spec.exceptions && !hasOnlyTemporary && { exceptions }),
    },
    ...(status && { status: workloadPolicyStatusObject(status) }),
  };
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
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_PROPOSAL_KIND,
    metadata: metadataObject(metadata),
    spec: { rulesByContainer: rulesObject(spec.rulesByContainer) },
    ...(status && { status: { ...status } }),
  };
}

function rulesObject(rules: RulesByContainer): PlainObject {
  return Object.fromEntries(
    sortedEntries(rules).map(([container, each]) => [container, containerRulesObject(each)]),
  );
}

function containerRulesObject({ mode, extendsDefault, executables }: ContainerRules): PlainObject {
  const { otherMountNamespaces, ...settings } = executables;
  const lists = LIST_NAMES.filter((name) => executables[name] !== undefined);
  const sorted = Object.fromEntries(lists.map((name) => [name, entriesOf(executables, name).toSorted()]));
  const allowedCommands = executables.allowedCommands
    ?.toSorted((one, other) => (commandKey(one) < commandKey(other) ? -1 : 1))
    .map(withoutCommandDefaults);
  const allowedShellCommands = executables.allowedShellCommands?.toSorted();
  return {
    ...(mode !== undefined && { mode }),
    ...(extendsDefault === true && { extendsDefault }),
    executables: {
      // The first spread puts the lists first, the last one sorts them.
      ...sorted,
      ...settings,
      ...sorted,
      ...(allowedCommands && { allowedCommands }),
      ...(allowedShellCommands && { allowedShellCommands }),
      ...(otherMountNamespaces !== SWITCHES.otherMountNamespaces.off && { otherMountNamespaces }),
    },
  };
}

function metadataObject(metadata: ObjectMeta): PlainObject {
  const { name, namespace, labels, annotations, ownerReferences, ...rest } = metadata;
  return {
    name,
    namespace,
    ...(labels.size > 0 && { labels: Object.fromEntries(sortedEntries(labels)) }),
    ...(annotations.size > 0 && { annotations: Object.fromEntries(sortedEntries(annotations)) }),
    ...(ownerReferences.length > 0 && { ownerReferences }),
    ...rest,
  };
}

function sortedEntries<T>(map: ReadonlyMap<string, T>): [string, T][] {
  return [...map].toSorted(([one], [other]) => (one < other ? -1 : 1));
}
