import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { hasProtectMode, type RuleSpec } from '@runtime-enforcer/api/policy/binding';
import { writtenRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { RulesByContainer } from '@runtime-enforcer/api/resources/container-rules';
import { type Settings, hasSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { toNamespaceWords } from '../../base/command.ts';
import type { Prose } from '../../base/prose.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { objectAt, POLICIES, policyOf, withSpec } from '../../cluster/objects.ts';
import { adding, editExceptions } from '../../rules/policy-exceptions.ts';
import { editPolicy, type RuleChange } from '../../rules/rule-edits.ts';
import { describeImageSettings, NEW_SETTINGS } from '../policies/init-files.ts';
import { createImagePolicy, IMAGE_POLICY, toAllPods } from '../policies/namespace-policy.ts';
import type { Plan } from '../plan.ts';
import {
  type Answers,
  describeShellRule,
  describeNext,
  type Evidence,
  isOnlyProtectMode,
  toBlindProtection,
  type PolicyWrite,
  type Protection,
  type ProtectionDraft,
} from './protection-writes.ts';
import { recordsOf } from '../../evidence/links.ts';
import { rulesSinceOf } from '../../evidence/observation.ts';
import { planDraft } from './protection-plan.ts';
import { toGradualEdit } from '../steps/gradual-protection.ts';
import { RECORDING } from '../rules/recording.ts';
import { awaitPolicy } from '../waits.ts';
import type { Namespace } from '../../model/namespace.ts';
import { EVERYTHING, readNamespace } from '../../model/namespace-reader.ts';
import { isPaused, withMarkForPause, withoutEnforcedMark } from '../policies/enforced-mark.ts';

/** Builds the plan of `protect namespace`, which gives each named namespace a policy for all its pods. */
export async function planNamespaceProtection(
  connection: Connection,
  names: readonly string[],
  protection: Protection,
): Promise<Plan> {
  return await planDraft(connection, (current) => readDraft(current, names, protection), protection);
}

async function readDraft(
  connection: Connection,
  names: readonly string[],
  protection: Protection,
): Promise<ProtectionDraft> {
  const namespaces: Namespace[] = [];
  for (const name of names) namespaces.push(await readNamespace(connection.reader, name, EVERYTHING));
  const toWrites = ({ converted, ...answers }: Answers) =>
    namespaces.map((state) =>
      toNamespaceWrite(connection, state, { ...protection, converts: converted.includes(state) }, answers),
    );
  const scope = ['namespace', ...names];
  function describeNextSteps(writes: readonly PolicyWrite[]): readonly Prose[] {
    const where = toNamespaceWords(names.length === 1 ? names[0] : undefined);
    const monitored = writes.filter(({ mode }) => mode === 'monitor');
    if (monitored.length === 0) return describeNext('protect', scope, where);
    const monitoredNames = monitored.map(({ handle }) => handle.namespace);
    return describeNext('monitor', ['namespace', ...monitoredNames], where, monitored);
  }
  const shellTargets =
    protection.additions?.shells &&
    toWrites({ converted: [], exceptions: [] }).flatMap(({ targets }) => targets);
  const changes = shellTargets ? ['--restrict'] : [];
  if (protection.records === true) changes.push('--record');
  if (protection.converts) changes.push('--convert');
  return { scope, changes, namespaces, shellTargets, toWrites, describeNextSteps };
}

/**
 * Describes the write that `protect namespace` makes in one namespace. The write creates the policy for all pods,
 * updates the existing one, or converts the namespace's default policy into one.
 */
export function toNamespaceWrite(
  connection: Connection,
  state: Namespace,
  protection: Protection,
  { exceptions, round }: Omit<Answers, 'converted'>,
): PolicyWrite {
  const { mode, converts, additions, records = false } = protection;
  const { namespaceDefault, namespaceWide } = summarizePolicies(state.policies);
  const previous = converts ? namespaceDefault : namespaceWide;
  const name = previous?.metadata.name ?? IMAGE_POLICY;
  const handle = objectAt({ ...connection, namespace: state.name }, POLICIES, name);
  const existing = state.storedPolicies.find(({ metadata }) => metadata.name === name);
  if (previous === undefined && existing !== undefined) {
    throw new PluginError(
      `${handle.title} already exists, but does not apply to all pods of the namespace`,
      'set spec.binding.allPods: true in that policy, or delete the policy',
    );
  }
  if (existing && previous?.unreadable && !converts && isOnlyProtectMode(protection))
    return toBlindProtection(handle, existing, previous.unreadable.cause, (change) =>
      awaitPolicy(handle, { change }),
    );
  const untried = Array.from(previous ? findOwnRules(previous.spec) : [])
    .filter(([, rules]) => !hasSettings(rules.executables, additions))
    .map(([container]) => container);
  const isUntried = untried.length > 0;
  const wasDenying = previous?.spec.mode === 'protect';
  if (wasDenying && mode === undefined && untried.some((each) => !staysInMonitorMode(previous.spec, each))) {
    throw new PluginError(
      `${handle.title} is in "protect" mode, so the new rules would deny programs at once. Only a cluster policy can test new rules in a trial first`,
      'add --mode protect to enforce the new rules at once, or --mode monitor to switch the whole policy to monitor mode first',
    );
  }

  const own = exceptions.filter(({ namespace }) => namespace === state.name);
  function withRequest(object: KubeObject): KubeObject {
    let edited = withSpec(withAdditions(object, additions), mode ? { mode } : {});
    if (records) edited = withAdditions(edited, RECORDING);
    if (round !== undefined) edited = editExceptions(edited, toGradualEdit(round, state.name));
    return own.length > 0 ? editExceptions(edited, adding(own)) : edited;
  }
  function change(object: KubeObject): KubeObject {
    if (converts) return withRequest(toAllPods(object, state));
    if (isUntried) return withRequest(withoutEnforcedMark(object));
    return withRequest(mode === 'monitor' ? withMarkForPause(object) : object);
  }
  const current = existing ?? createImagePolicy(state.name, NEW_SETTINGS);
  const policy = policyOf(change(current));
  let verb: PolicyWrite['verb'] = converts ? 'convert' : 'update';
  if (existing === undefined) verb = 'create';
  let evidence: Evidence | undefined;
  if (policy.spec.mode === 'protect') {
    if (isUntried) evidence = 'none';
    else if (converts || !wasDenying) evidence = 'policy';
  }
  const isEnforcedAnyway = isUntried && policy.spec.mode === 'monitor' && hasProtectMode(policy.spec);
  const allowed =
    verb === 'update' ? undefined : describeImageSettings(policy.spec.defaultRules?.executables);
  return {
    verb,
    handle,
    current,
    change,
    mode: policy.spec.mode,
    targets: [{ namespace: state, policy }],
    evidence,
    resumes: previous !== undefined && (isPaused(previous) || hasDenied(previous)) && !isUntried && !converts,
    pauses: wasDenying && policy.spec.mode === 'monitor' && !isUntried && !converts,
    rulesSinceMs: previous === undefined ? Infinity : rulesSinceOf(previous),
    restartsEvidence: isUntried,
    effects: [allowed, describeShellRule(additions)].filter((each) => each !== undefined),
    notes: [],
    losses: isEnforcedAnyway ? [describeUntriedRules(handle.title)] : [],
    wait: awaitPolicy(handle, { change: withRequest }),
  };
}

/**
 * Whether a policy that denies nothing now has denied an exec under its present rules. This reveals a switch to monitor
 * mode that left no annotation, such as one from git or from an older plugin.
 */
function hasDenied(policy: WorkloadPolicy): boolean {
  if (hasProtectMode(policy.spec)) return false;
  return recordsOf(policy).some(
    (each) => each.action === 'protect' && Date.parse(each.lastObservedTimestamp) > rulesSinceOf(policy),
  );
}

/** Returns a policy's `defaultRules`, and the rules of each container that does not inherit from `defaultRules`. */
function findOwnRules(spec: RuleSpec): RulesByContainer {
  return new Map(Array.from(writtenRules(spec)).filter(([, rules]) => rules.extendsDefault !== true));
}

/** Returns whether a container's own rules set monitor mode, and no exception can override that. */
function staysInMonitorMode(
  { rulesByContainer, exceptions = [] }: WorkloadPolicySpec,
  container: string,
): boolean {
  const own = exceptions.filter((each) => (each.container ?? container) === container);
  return rulesByContainer.get(container)?.mode === 'monitor' && own.every(({ mode }) => mode !== 'protect');
}

/** Adds rules such as `shells: Deny` for all containers of a policy. */
function withAdditions(object: KubeObject, additions: Settings | undefined): KubeObject {
  if (additions === undefined) return object;
  const changes: RuleChange[] = [];
  for (const container of findOwnRules(policyOf(object).spec).keys())
    changes.push({ verb: 'allow', container, settings: additions });
  return editPolicy(object, changes).object;
}

/** Warns that new rules of a policy in monitor mode deny programs, because a part of the policy sets protect mode. */
export function describeUntriedRules(title: string): string {
  return `the new rules of ${title} are enforced at once wherever an exception or the rules of a container set protect mode. To test the new rules first, remove those "mode: protect" fields from the policy`;
}
