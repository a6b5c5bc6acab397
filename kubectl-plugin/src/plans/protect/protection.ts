// Builds the plan of `protect cluster`. `classifyRequest` decides which kind of change the user asks for, such as
// adding rules or starting a trial, and `toRuleEdit` builds the edit for that kind.
import { summarizePolicies, isEnforcedCopy } from '@runtime-enforcer/api/policy/applied-policies';
import {
  type LabelledNamespace,
  NAMESPACE_NAME_LABEL,
  selectClusterPolicies,
  toPolicyCopy,
  TRIAL_POLICY_NAME,
  withTrialAdopted,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { isClusterPause } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { hasEnded, describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  type ClusterWorkloadPolicy,
  clusterWorkloadPolicyObject,
  type NamespaceSelector,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { type Settings, hasSettings } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import { toUpdatedSpec } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { kubectl, plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { RECORDING_COST } from '../../advice/adviser.ts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { labelsOf, recordOf } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { findExemptNamespaces, hasAgentArgument } from '../../cluster/components.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  clusterPolicyOrOutlineOf,
  listObjects,
  objectAt,
  withSpec,
} from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { describeLost, findLostCopies } from '../rules/lost-violations.ts';
import {
  classifyRequest,
  type ClusterRequest,
  findUntriedModes,
  type Trial,
  withAdoption,
  withEnforcedRules,
  withRulesOnTrial,
} from '../../rules/cluster-trial.ts';
import { adding, editClusterExceptions } from '../../rules/policy-exceptions.ts';
import {
  describeImageSettings,
  INIT_FILES,
  INIT_FILES_EFFECT,
  NEW_SETTINGS,
} from '../policies/init-files.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import { describeUntriedRules, toNamespaceWrite } from './namespace-protection.ts';
import { type Plan, toWarnings } from '../plan.ts';
import { formatSelector, previewPlatform } from './platform-namespaces.ts';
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
import { rulesSinceOf } from '../../evidence/observation.ts';
import { findLeftoverExceptions } from '../../model/deleted-namespaces.ts';
import { planDraft } from './protection-plan.ts';
import { toGradualEdit, toGradualRefusal } from '../steps/gradual-protection.ts';
import { RECORDING } from '../rules/recording.ts';
import { awaitClusterPolicy } from '../waits.ts';
import type { Note } from '../../base/terminal.ts';
import type { Namespace } from '../../model/namespace.ts';
import { EVERYTHING, readNamespaces } from '../../model/namespace-reader.ts';
import {
  isPaused,
  withEnforcedMark,
  withMarkForPause,
  withoutEnforcedMark,
} from '../policies/enforced-mark.ts';
import { listCopyChanges } from '../changes.ts';

/** Describes how `protect cluster` changes the rules of the cluster policy, and what it prints about that. */
interface RuleEdit {
  readonly apply: (object: KubeObject) => KubeObject;
  /** Whether new exceptions are added to the enforced rules or to the trial. */
  readonly part: 'enforced' | 'trial';
  /**
   * Says whether a trial has tested the added rules (`trial`) or not (`none`). It is set only if the edit adds rules to
   * an existing policy itself, and not to its trial.
   */
  readonly evidence?: Evidence;
  readonly restartsEvidence: boolean;
  readonly deniesShells: boolean;
  readonly effect: string | undefined;
  readonly notes?: readonly Prose[];
}

/** The options that only `protect cluster` has. */
interface ClusterOptions {
  readonly name: string;
  readonly namespaceSelector?: NamespaceSelector | undefined;
  /** Whether to add `initFiles: Allow` (`--init-files`). That rule denies nothing, so it needs no trial first. */
  readonly addsInitFiles?: boolean;
}

/**
 * Returns a plan to create or update a ClusterWorkloadPolicy. An existing policy keeps whatever the options do not
 * mention.
 */
export async function planClusterProtection(
  connection: Connection,
  options: ClusterOptions,
  protection: Protection,
): Promise<Plan> {
  return await planDraft(connection, (current) => readDraft(current, options, protection), protection);
}

async function readDraft(
  connection: Connection,
  { name, namespaceSelector, addsInitFiles = false }: ClusterOptions,
  protection: Protection,
): Promise<ProtectionDraft> {
  const { reader } = connection;
  const [{ of: stateOf }, objects, namespaceObjects, exempt, learnsTexts] = await Promise.all([
    readNamespaces(reader, undefined, EVERYTHING),
    listObjects(reader, CLUSTER_POLICIES, undefined),
    listObjects(reader, NAMESPACES, undefined),
    findExemptNamespaces(reader).then(({ byAll }) => byAll),
    hasAgentArgument(reader, '--learn-commands'),
  ]);
  const existing = objects.find(({ metadata }) => metadata.name === name);
  const handle = objectAt(connection, CLUSTER_POLICIES, name);
  const scope = clusterWords(name);
  const cause = existing && clusterPolicyOrOutlineOf(existing).unreadable?.cause;
  // If the policy is in protect mode, `--mode protect` adopts its trial. That needs the parsed rules.
  const stored = recordOf(existing?.['spec']);
  const mayAdopt = stored['trial'] !== undefined && stored['mode'] === 'protect';
  const needsRules = mayAdopt || addsInitFiles || namespaceSelector !== undefined;
  if (existing && cause !== undefined && !needsRules && isOnlyProtectMode(protection)) {
    const write = toBlindProtection(handle, existing, cause, (change) => awaitClusterPolicy(handle, change));
    return {
      scope,
      changes: [],
      namespaces: [],
      shellTargets: undefined,
      toWrites: () => [write],
      describeNextSteps: () => describeNext('protect', scope, ['-A']),
    };
  }
  const previous = existing && clusterPolicyOf(existing);
  const current = existing ?? createClusterPolicy(name, NEW_SETTINGS);
  const edit = toRuleEdit(previous, protection, { learnsTexts });
  function withRequest(object: KubeObject, { exceptions, round }: Omit<Answers, 'converted'>): KubeObject {
    let edited = edit.apply(object);
    if (addsInitFiles) edited = withEnforcedRules(edited, INIT_FILES);
    if (protection.records === true) edited = withEnforcedRules(edited, RECORDING);
    if (protection.mode !== undefined) edited = withSpec(edited, { mode: protection.mode });
    if (namespaceSelector !== undefined) edited = withSpec(edited, { namespaceSelector });
    if (round !== undefined) edited = editClusterExceptions(edited, 'enforced', toGradualEdit(round));
    return exceptions.length === 0 ? edited : editClusterExceptions(edited, edit.part, adding(exceptions));
  }
  const policy = clusterPolicyOf(withRequest(current, { exceptions: [] }));

  const labelled = namespaceObjects.map((each) => ({ name: each.metadata.name, labels: labelsOf(each) }));
  const others = objects.filter((each) => each !== existing).map(clusterPolicyOf);
  const before = findWinners(previous ? [previous, ...others] : others, labelled, exempt);
  const after = findWinners([policy, ...others], labelled, exempt);
  const covered = [...after.keys()].filter((each) => after.get(each) === policy);
  const namespaces = covered.map(stateOf);
  const wasDenying = covered.every(
    (each) => previous?.spec.mode === 'protect' && before.get(each) === previous,
  );
  const evidence = edit.evidence ?? (wasDenying ? undefined : 'policy');
  // Adopting a trial deletes its violations. If some workloads are still in monitor mode, a later
  // `protect --ready-after` would miss their violations, and could wrongly find them ready. So the time for which they
  // have been monitored must be counted from zero again.
  const losesEvidence = evidence === 'trial' && policy.spec.exceptions.some(isUntilReady);
  let allowed = addsInitFiles ? INIT_FILES_EFFECT : undefined;
  if (existing === undefined) allowed = describeImageSettings(policy.spec.executables);

  const { enforcesPrivileged: privileged = [] } = protection;
  const changes = toWords(protection, namespaceSelector);
  const isStricter = edit.evidence !== undefined || covered.some((each) => before.get(each) !== previous);
  function withMark(object: KubeObject): KubeObject {
    if (policy.spec.mode === 'protect') return privileged.length > 0 ? withEnforcedMark(object) : object;
    return isStricter ? withoutEnforcedMark(object) : withMarkForPause(object);
  }
  const resumes = previous !== undefined && isPaused(previous) && !isStricter;

  const isEnforcedAnyway =
    edit.evidence === 'none' &&
    policy.spec.mode === 'monitor' &&
    policy.spec.exceptions.some((each) => each.mode === 'protect');

  function toWrites({ converted, ...answers }: Answers): readonly PolicyWrite[] {
    const changed = withRequest(withMark(current), answers);
    const change = (object: KubeObject) =>
      object === current ? changed : withRequest(withMark(object), answers);
    const write: PolicyWrite = {
      verb: existing ? 'update' : 'create',
      handle,
      current,
      change,
      mode: policy.spec.mode,
      targets: toTargets(clusterPolicyOf(changed), namespaces),
      evidence: policy.spec.mode === 'protect' ? evidence : undefined,
      resumes,
      pauses: previous?.spec.mode === 'protect' && policy.spec.mode === 'monitor' && !isStricter,
      rulesSinceMs: previous === undefined ? Infinity : rulesSinceOf({ metadata: previous.metadata }),
      restartsEvidence: edit.restartsEvidence || losesEvidence,
      effects,
      notes: edit.notes ?? [],
      losses: [
        ...describeLosses(before, after, name),
        ...(isEnforcedAnyway ? [describeUntriedRules(handle.title)] : []),
      ],
      wait: awaitClusterPolicy(handle, change),
    };
    const conversion = { mode: undefined, converts: true };
    return [
      write,
      ...converted.map((each) => toNamespaceWrite(connection, each, conversion, { exceptions: [] })),
    ];
  }
  const shellTargets = edit.deniesShells ? toShellTargets(policy, namespaces, edit.part) : undefined;
  const { mode, trial } = policy.spec;
  const describeNextSteps: ProtectionDraft['describeNextSteps'] = (writes) =>
    edit.part === 'trial' && mode === 'protect'
      ? describeTrialSteps(scope)
      : describeNext(mode, scope, ['-A'], writes.slice(0, 1));
  const effects = [allowed, edit.effect].filter((each) => each !== undefined);
  if (protection.mode === 'protect' && trial !== undefined)
    effects.push('The trial continues, so its rules still only report violations.');
  const mistakes = toWarnings(findSelectorMistakes(policy.spec.namespaceSelector, labelled));
  // Find the violations that this change deletes together with a copy of the policy. Adopting a trial deletes the
  // trial's copies, and a new selector deletes the copies in the namespaces that it no longer selects.
  const lost = Array.from(before).flatMap(([namespace, winner]) =>
    winner && winner !== after.get(namespace)
      ? findLostCopies(stateOf(namespace).policies, winner.metadata.name, () => after.get(namespace))
      : [],
  );
  const platform = await previewPlatform(
    reader,
    policy,
    namespaces.filter((each) => !privileged.includes(each.name)),
  );
  const leftovers = findLeftoverExceptions(policy, new Set(after.keys())).map(({ message, command }) => ({
    warning: `${message}. To remove those exceptions:`,
    commands: [command],
  }));
  const pauses = policy.spec.exceptions
    .filter(
      (each) => protection.mode === 'protect' && isClusterPause(each) && !hasEnded(each, clusterNowMs()),
    )
    .map(({ until = '' }) => ({
      warning: prose`the policy denies nothing until ${until}, because it is in temporary monitor mode. To end that now: ${plugin`unprotect ${scope} --for 0`}`,
    }));
  const notes = [
    describeReach(covered),
    ...pauses,
    ...mistakes,
    ...leftovers,
    ...platform,
    ...describeLost(lost),
  ];
  const handedOver = Array.from(after).flatMap(([namespace, heir]) =>
    previous !== undefined && before.get(namespace) === previous && heir !== undefined && heir !== policy
      ? listCopyChanges(stateOf(namespace).policies.filter(isEnforcedCopy), { before: previous, after: heir })
      : [],
  );
  return { scope, changes, notes, namespaces, shellTargets, handedOver, toWrites, describeNextSteps };
}

/** Returns the options with which the user has asked for stricter rules, for recording or for another selector. */
function toWords({ additions = {}, records }: Protection, selector: NamespaceSelector | undefined): string[] {
  const words = (additions.denied ?? []).flatMap((path) => ['--deny', path]);
  if (additions.shells === 'Deny') words.push('--restrict');
  if (records === true) words.push('--record');
  if (selector !== undefined) words.push('-l', formatSelector(selector));
  return words;
}

function toRuleEdit(
  previous: ClusterWorkloadPolicy | undefined,
  request: Protection,
  agents: { readonly learnsTexts: boolean },
): RuleEdit {
  const change = classifyRequest(previous?.spec, request);
  switch (change.kind) {
    case 'create':
    case 'change-mode':
      return keepRules(request);
    case 'add-rules':
      return addRules(change.additions);
    case 'start-trial':
      return agents.learnsTexts && change.additions.shells === 'Deny'
        ? startRecordingTrial(change.additions, previous?.spec.trial)
        : startTrial(change.additions, previous?.spec.trial);
    case 'adopt-trial':
      if (request.readyAfter !== undefined) throw refuseGradualAdoption(previous?.metadata.name ?? '');
      refuseUntriedModes(previous?.metadata.name ?? '', change.trial);
      return adoptTrial(change.trial, change.untried, request);
  }
}

/**
 * Returns the edit for a `protect cluster` that adds no rule to an existing policy. That is so if the policy is new, or
 * if it already has the requested rules.
 */
function keepRules({ additions }: ClusterRequest): RuleEdit {
  return {
    apply: (object) => withEnforcedRules(object, additions),
    part: 'enforced',
    restartsEvidence: false,
    deniesShells: additions?.shells === 'Deny',
    effect: describeShellRule(additions),
  };
}

function addRules(additions: Settings): RuleEdit {
  return { ...keepRules({ mode: undefined, additions }), evidence: 'none', restartsEvidence: true };
}

function startTrial(additions: Settings, running: Trial | undefined): RuleEdit {
  const rules = describeException({ executables: additions });
  return {
    apply: (object) => withRulesOnTrial(object, additions),
    part: 'trial',
    // Rules that are added to a running trial have not been tested yet, so the trial's time in monitor mode must be
    // counted from zero again. A new trial needs no reset, because its time counts from the creation of its copies.
    restartsEvidence: running !== undefined && !hasSettings(running.executables, additions),
    deniesShells: additions.shells === 'Deny',
    effect: `The trial tests these rules: ${rules}. They deny nothing, and report violations under the name ${TRIAL_POLICY_NAME}. The other rules of the policy keep their mode.`,
  };
}

/**
 * Returns an edit that starts a trial which records the arguments of its violations. If a running trial has turned
 * recording off, it stays off. The caller uses this only if the administrator has agreed to recording arguments, by
 * setting the chart value `learning.commands`.
 */
function startRecordingTrial(additions: Settings, running: Trial | undefined): RuleEdit {
  const violationArguments = running?.executables.violationArguments ?? 'Record';
  const edit = startTrial({ ...additions, violationArguments }, running);
  if (violationArguments !== 'Record') return edit;
  return {
    ...edit,
    notes: [
      `Because the chart value learning.commands is set, the trial records the arguments of its violations. Note that ${RECORDING_COST}.`,
    ],
  };
}

function adoptTrial(trial: Trial, untried: Settings | undefined, { additions }: ClusterRequest): RuleEdit {
  const exceptions = (trial.exceptions ?? []).map(
    (each) => `  ${describeScope(each)}: ${describeException(each)}`,
  );
  const notes: Prose[] = [];
  if ([trial, ...(trial.exceptions ?? [])].some((each) => each.executables?.violationArguments === 'Record'))
    notes.push(
      'If no pod of a workload has started since the trial began to record arguments, the shell commands that the workload runs only at start-up were not seen. To see those shell commands too, restart the workload.',
    );
  if (exceptions.length > 0)
    notes.push('These exceptions of the trial become exceptions of the whole policy:', ...exceptions);
  notes.push(
    prose`Adopting the trial deletes its violations. To save them, first run: ${plugin`violations -A -o yaml`}`,
    prose`To save the acknowledged violations too, run: ${plugin`violations -A --acknowledged -o yaml`}`,
  );
  return {
    apply: (object) => withEnforcedRules(withAdoption(object, trial), untried),
    part: 'enforced',
    evidence: untried === undefined ? 'trial' : 'none',
    restartsEvidence: untried !== undefined,
    deniesShells: (additions?.shells ?? trial.executables.shells) === 'Deny',
    effect: `The trial is adopted, so the policy now enforces these rules too: ${describeException({ executables: trial.executables })}.`,
    notes,
  };
}

function refuseGradualAdoption(name: string): Error {
  return toGradualRefusal(
    `ClusterWorkloadPolicy ${quote(name)} has a trial. Keeping a workload in monitor mode would also turn off the rules that already protect it`,
    prose`to adopt the trial, leave out --ready-after. To delete the trial instead: ${plugin`unprotect ${clusterWords(name)} --trial`}`,
  );
}

/** Throws a PluginError if an exception of the trial sets a mode. A trial cannot test a mode, so it is not adopted. */
function refuseUntriedModes(name: string, trial: Trial): void {
  const scopes = findUntriedModes(trial).map(describeScope);
  if (scopes.length === 0) return;
  const instead =
    trial.executables.shells === 'Deny' ? ', or replace it with "executables: {shells: Allow}"' : '';
  throw new PluginError(
    `the trial cannot be adopted, because an exception of the trial sets a mode for ${scopes.join(', ')}. A trial cannot test a mode, and after the adoption that mode would apply to all rules of the policy`,
    prose`remove "mode" from spec.trial.exceptions${instead}: ${kubectl`edit clusterworkloadpolicy ${name}`}`,
  );
}

function describeTrialSteps(scope: readonly string[]): readonly Prose[] {
  return [
    prose`To watch for violations: ${plugin`violations -w -A`}`,
    prose`To adopt the trial: ${plugin`protect ${scope} --mode protect`}`,
    prose`To delete the trial: ${plugin`unprotect ${scope} --trial`}`,
  ];
}

/**
 * Returns each namespace, together with the copy of `policy` that the controller will put there. If the namespace
 * already has a copy, the result keeps that copy's name and violations, because the controller updates it in place.
 */
function toTargets(policy: ClusterWorkloadPolicy, namespaces: readonly Namespace[]): PolicyWrite['targets'] {
  return namespaces.map((state) => {
    const { clusterWide } = summarizePolicies(state.policies);
    if (clusterWide === undefined) return { namespace: state, policy: toPolicyCopy(policy, state.name) };
    return { namespace: state, policy: { ...clusterWide, spec: toUpdatedSpec(clusterWide, policy) } };
  });
}

/**
 * Pairs each namespace with the policy that will deny shells there, so that exceptions can be suggested for it. If
 * `part` is `trial`, the policy gets the name of the trial's copy in the namespace. The suggested commands then use
 * that name, and so add their exceptions to the trial.
 */
function toShellTargets(
  policy: ClusterWorkloadPolicy,
  namespaces: readonly Namespace[],
  part: RuleEdit['part'],
): PolicyWrite['targets'] {
  const targets = toTargets(withTrialAdopted(policy), namespaces);
  if (part === 'enforced') return targets;
  return targets.map((target) => {
    const name =
      summarizePolicies(target.namespace.policies).clusterTrial?.metadata.name ?? TRIAL_POLICY_NAME;
    const { metadata, spec } = target.policy;
    const binding = { ...spec.binding, trial: true };
    return { ...target, policy: { metadata: { ...metadata, name }, spec: { ...spec, binding } } };
  });
}

function describeReach(covered: readonly string[]): Note {
  if (covered.length === 0) return { warning: 'the policy applies to none of the existing namespaces' };
  return `The policy applies to ${counted(covered.length, 'namespace')}: ${covered.join(', ')}`;
}

/** The cluster policy that applies in each namespace. */
type Winners = ReadonlyMap<string, ClusterWorkloadPolicy | undefined>;

function findWinners(
  policies: readonly ClusterWorkloadPolicy[],
  namespaces: readonly LabelledNamespace[],
  exempt: readonly string[],
): Winners {
  return new Map(namespaces.map((each) => [each.name, selectClusterPolicies(policies, each, exempt)[0]]));
}

/** Returns warnings about the namespaces to which the policy stops applying, or in which it replaces another policy. */
function describeLosses(before: Winners, after: Winners, name: string): readonly string[] {
  const changes = Map.groupBy(before.keys(), (namespace) => {
    const [from, to] = [before, after].map((each) => each.get(namespace)?.metadata.name);
    if (from === undefined || from === to) return '';
    return from === name
      ? 'the policy no longer applies to'
      : `the policy replaces the cluster policy ${quote(from)} in`;
  });
  changes.delete('');
  return Array.from(
    changes,
    ([text, names]) => `${text} ${counted(names.length, 'namespace')}: ${names.join(', ')}`,
  );
}

/** Yields a warning for each requirement of a selector that names a label no namespace has, which suggests a typo. */
function* findSelectorMistakes(
  { matchLabels = {}, matchExpressions = [] }: NamespaceSelector,
  namespaces: readonly LabelledNamespace[],
): Generator<string> {
  const equalities = Object.entries(matchLabels).map(([key, value]) => ({ key, values: [value] }));
  for (const { key, values = [] } of [...equalities, ...matchExpressions]) {
    const known = new Set(
      namespaces.flatMap(({ name, labels }) =>
        key === NAMESPACE_NAME_LABEL ? name : (labels.get(key) ?? []),
      ),
    );
    const unknown = values.filter((value) => !known.has(value));
    if (known.size > 0 && unknown.length === 0) continue;
    const label = known.size === 0 ? key : unknown.map((value) => `${key}=${value}`).join(' or ');
    const meant = unknown.filter((value) => namespaces.some(({ name }) => name === value));
    const hint = `. To match the namespace ${meant.join(', ')} by its name, use the key ${NAMESPACE_NAME_LABEL}`;
    yield `the selector may contain a mistake, because no namespace has the label ${label}${meant.length > 0 ? hint : ''}`;
  }
}

function createClusterPolicy(name: string, executables: Settings): KubeObject {
  const spec = {
    mode: 'monitor',
    namespaceSelector: {},
    priority: 0,
    executables,
    exceptions: [],
  } as const;
  return { ...clusterWorkloadPolicyObject({ metadata: { name }, spec }), metadata: { name } };
}
