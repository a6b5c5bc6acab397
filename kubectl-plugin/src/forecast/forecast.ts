// Forecasts which known execs a change of policies would deny. Every preview, warning, refusal, next step and check of
// readiness filters the result of `forecast`, so that commands which make the same change cannot disagree.
import { isDeepStrictEqual } from 'node:util';
import { isProgramOf } from '@runtime-enforcer/api/learning/hook-command';
import {
  type AppliedPolicy,
  isImplicit,
  isTrial,
  managerOf,
  type NamespacePolicies,
  selectPolicies,
  summarizePolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { isAutoBound } from '@runtime-enforcer/api/policy/binding';
import { AFTER_ALL_ENDS, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { subjectOf } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  asViolation,
  decideRecorded,
  isHiddenByRedaction,
  listablePath,
  prepareRecorded,
} from '@runtime-enforcer/api/policy/recorded-exec';
import { listedCommands } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { MODE_LABEL, POLICY_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isConditionReason, type ViolationReason } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isMultiCall } from '@runtime-enforcer/api/shell/known-programs';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { labelsOf, toMs } from '../base/kube-types.ts';
import { oncePerObject } from '../base/memoize.ts';
import { rulesSinceOf } from '../evidence/observation.ts';
import type { Namespace } from '../model/namespace.ts';
import { type Workload, toWorkloadKey } from '../model/workload.ts';
import {
  type KnownExec,
  listEntrypoints,
  listKnownExecs,
  listHookPrograms,
  listPromoted,
} from './known-execs.ts';
import { pathKey, listedPaths } from '@runtime-enforcer/api/learning/learned-paths';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import { type ExecRole, findRole, isNamedByHook, type Sequel, startsAgain } from './exec-roles.ts';
import { hasNewImage, MonitoredStarts } from './later-starts.ts';

export interface Change {
  /** The policies that are added or replaced, as they will be. Only their denials are returned, unless `rollout` is set. */
  readonly after?: readonly WorkloadPolicy[];
  /** The workloads to look at. The default is all. */
  readonly workloads?: readonly Workload[] | undefined;
  /**
   * Set if the pods of `workloads` are replaced. `boundTo` is the policy that the new pods name, if it is a new one, and
   * `isUnbound` means that they name none.
   */
  readonly rollout?: { readonly boundTo: string | undefined; readonly isUnbound?: boolean };
}

/**
 * When a policy begins to deny an exec: with the change (`now`), once a temporary exception has ended (`later`), or
 * before the change (`earlier`). `never` means that the rules forbid the exec, but its container stays in monitor mode.
 * If the pods of a workload differ, the first value that applies to one of them counts.
 */
const BEGINNINGS = ['now', 'later', 'earlier', 'never'] as const;

interface Violation {
  readonly reason: ViolationReason;
  /**
   * Unless this is `certain`, the kernel may allow the exec. The decision then depends on a credential that was
   * `redacted`, or on something `unrecorded`, such as the shell command or whether the file is from the image.
   */
  readonly certainty: 'certain' | 'redacted' | 'unrecorded';
}

/** A known exec that a policy does not allow after a change. */
export type Denial = KnownExec &
  Violation & {
    readonly workload: Workload;
    readonly policy: WorkloadPolicy;
    readonly begins: (typeof BEGINNINGS)[number];
    readonly role: ExecRole;
    readonly isOutdated: Sequel['isOutdated'];
  };

type Labels = ReadonlyMap<string, string>;

/**
 * Returns the known execs of a namespace that its policies do not allow after a change, grouped by workload. It can
 * only use what was read. For example, if `namespace` has only policies, only their violations are checked.
 */
export function forecast(namespace: Namespace, change: Change): Denial[] {
  const { after = [], workloads = namespace.workloads } = change;
  // The stored policies are indexed once for each namespace. What a set remembers depends on the time, and is not kept.
  const before = new PolicySet([], storedPoliciesOf(namespace));
  const nowMs = clusterNowMs();
  const starts = new MonitoredStarts(namespace, nowMs);
  const outlook = { namespace, change, before, after: new PolicySet(after, before), nowMs, starts };
  const mayApply =
    change.rollout !== undefined || after.some(isImplicit) ? () => true : createLabelTest(namespace, after);
  return workloads.flatMap((workload) => {
    if (workload.isExempt || !mayApply(workload)) return [];
    const bound = listLabels(namespace, workload).flatMap((labels) => before.named(labels) ?? []);
    const intended = intendedPoliciesOf(namespace).get(workload.key);
    const own = [...new Set(intended === undefined ? bound : [...bound, intended])];
    const known = [...listKnownExecs(workload), ...listPromoted(workload, own)];
    if (after.length > 0 || change.rollout !== undefined)
      known.push(...listEntrypoints(workload, own), ...listHookPrograms(workload));
    return withoutRepeats(known.flatMap((each) => findDenials(outlook, workload, each)));
  });
}

/** Returns the forecast for the write of one policy. A command's preview and its review ask for the same one. */
export function forecastPolicy(namespace: Namespace, policy: WorkloadPolicy): readonly Denial[] {
  return forecastsOf(policy).getOrInsertComputed(namespace, () => forecast(namespace, { after: [policy] }));
}

const forecastsOf = oncePerObject((_policy: WorkloadPolicy) => new WeakMap<Namespace, readonly Denial[]>());

/** The policy that was promoted for each workload, whether or not the workload is bound to it. */
const intendedPoliciesOf = oncePerObject(({ policies }: Namespace) => {
  const byWorkload = new Map<string, WorkloadPolicy>();
  for (const policy of policies) {
    const proposal = policy.metadata.labels.get(PROMOTED_FROM_LABEL);
    const ref =
      proposal === undefined ? undefined : (policy.spec.binding.workload ?? workloadOfProposal(proposal));
    if (ref !== undefined) byWorkload.set(toWorkloadKey(ref), policy);
  }
  return byWorkload;
});

/** Returns a test whether the pods of a workload may name one of these policies in their label. */
function createLabelTest(
  namespace: Namespace,
  policies: readonly WorkloadPolicy[],
): (workload: Workload) => boolean {
  const names = new Set(policies.map(({ metadata }) => metadata.name));
  return (workload) => {
    const labels = listLabels(namespace, workload);
    return labels.length === 0 || labels.some((each) => names.has(each.get(POLICY_LABEL) ?? ''));
  };
}

/** Returns the forecast for a switch of one of the namespace's policies to protect mode. */
export function forecastSwitch(
  namespace: Namespace,
  policy: WorkloadPolicy,
  workloads?: readonly Workload[],
): Denial[] {
  const after = [{ ...policy, spec: { ...policy.spec, mode: 'protect' as const } }];
  return forecast(namespace, { after, workloads }).filter(({ begins }) => begins !== 'never');
}

/** Whether the change causes this denial, at once or when a temporary exception ends. */
export function isNew({ begins }: Denial): boolean {
  return begins === 'now' || begins === 'later';
}

/** Whether the change is certain to deny the entrypoint of a container. */
export function stopsContainer(denial: Denial): boolean {
  return isNew(denial) && denial.role === 'entrypoint' && denial.certainty === 'certain';
}

/** Whether the change is certain to deny a program that a privileged DaemonSet may need. */
export function endangersNode(denial: Denial): boolean {
  const { workload, exec, role, certainty, isOutdated } = denial;
  if (!isNew(denial) || certainty !== 'certain' || !workload.isPrivilegedDaemonSet) return false;
  if (!startsAgain(workload, exec.containerName)) return false;
  // In a container with exec probes, `role` cannot tell a probe from `kubectl exec`, which must never cause a refusal.
  if (exec.origin === 'exec' || exec.origin === 'probe') return isNamedByHook(workload, exec);
  return role === 'entrypoint' || (role === 'application' && !isOutdated);
}

/** Whether an exec is known from a violation of `policy` itself, or of its trial. */
export function isOwnViolation(known: KnownExec, policy: WorkloadPolicy): boolean {
  if (known.source !== 'violation') return false;
  const { reporter } = known;
  return (
    reporter.metadata.name === policy.metadata.name || (isTrial(reporter) && managerOf(policy) !== undefined)
  );
}

/** The policies of a namespace, before or after a change. */
class PolicySet {
  /** Whether the rules of some policy depend on the time. */
  readonly hasEnds: boolean;
  readonly #own: ReadonlyMap<string, WorkloadPolicy>;
  readonly #base: PolicySet | undefined;
  readonly #implicit: readonly WorkloadPolicy[];
  readonly #summary: NamespacePolicies;
  readonly #selections = new Map<string, readonly AppliedPolicy[]>();

  /** @param base the policies that stay in force, unless `policies` has one of the same name */
  constructor(policies: readonly WorkloadPolicy[], base?: PolicySet) {
    this.#own = new Map(policies.map((each) => [each.metadata.name, each]));
    this.#base = base;
    const kept = base ? base.#implicit.filter((each) => !this.#own.has(each.metadata.name)) : [];
    this.#implicit = [...kept, ...policies.filter(isImplicit)];
    this.#summary = summarizePolicies(this.#implicit);
    this.hasEnds =
      base?.hasEnds === true ||
      policies.some(({ spec }) => spec.allowPodMonitorUntil ?? spec.exceptions?.some(({ until }) => until));
  }

  named(labels: Labels): WorkloadPolicy | undefined {
    return this.#own.get(labels.get(POLICY_LABEL) ?? '') ?? this.#base?.named(labels);
  }

  /** Returns the policies that apply to the container of an exec, in a pod with these labels. */
  select({ exec }: KnownExec, labels: Labels, atMs: number): readonly AppliedPolicy[] {
    const { containerName, workloadKind, workloadName, podName, image } = exec;
    const key = [containerName, workloadKind, workloadName, podName, image, atMs, toLabelKey(labels)].join(
      ' ',
    );
    return this.#selections.getOrInsertComputed(
      key,
      () => selectPolicies({ ...subjectOf(exec, atMs), labels }, this.named(labels), this.#summary).applied,
    );
  }
}

const storedPoliciesOf = oncePerObject(({ policies }: Namespace) => new PolicySet(policies));

interface Outlook {
  readonly namespace: Namespace;
  readonly change: Change;
  readonly before: PolicySet;
  readonly after: PolicySet;
  readonly nowMs: number;
  readonly starts: MonitoredStarts;
}

/** Returns one denial for each policy that does not allow the exec in some pod of the workload. */
function findDenials(outlook: Outlook, workload: Workload, known: KnownExec): Denial[] {
  const { namespace, change, before, after, nowMs } = outlook;
  const byPolicy = new Map<WorkloadPolicy, Denial>();
  for (const labels of listLabels(namespace, workload, known)) {
    const labelsAfter = change.rollout ? toNextLabels(workload, change.rollout) : labels;
    for (const atMs of after.hasEnds ? [nowMs, AFTER_ALL_ENDS] : [nowMs]) {
      for (const { policy, rules } of after.select(known, labelsAfter, atMs)) {
        if (change.rollout === undefined && change.after?.includes(policy) !== true) continue;
        const found = findViolation(known, policy, rules);
        if (found === undefined) continue;
        if (
          found.certainty === 'unrecorded' &&
          isCheckedShell(workload, known, rules, before.select(known, labels, nowMs))
        )
          continue;
        const earlier = before.select(known, labels, atMs);
        const violation = checkInferred(workload, known, found, policy, earlier);
        if (violation === undefined) continue;
        let begins: Denial['begins'] = atMs === nowMs ? 'now' : 'later';
        if (rules.mode !== 'protect') begins = 'never';
        else if (earlier.some((each) => deniesAlready(each, known, policy, violation))) begins = 'earlier';
        const other = byPolicy.get(policy);
        if (other && BEGINNINGS.indexOf(other.begins) <= BEGINNINGS.indexOf(begins)) continue;
        const sequel = findSequel(outlook, workload, known);
        const role = findRole(namespace, workload, known, sequel);
        byPolicy.set(policy, {
          ...known,
          ...violation,
          workload,
          policy,
          begins,
          role,
          isOutdated: sequel.isOutdated,
        });
      }
    }
  }
  return [...byPolicy.values()];
}

function findSequel(outlook: Outlook, workload: Workload, known: KnownExec): Sequel {
  const hasMonitoredStart = () => findMonitoredStart(outlook, workload, known) > 0;
  if (known.isAcknowledged !== true) return { isOutdated: false, hasMonitoredStart };
  // A learned exec is as outdated as the violations of its file.
  const isSame = ({ exec }: KnownExec) => pathKey(exec) === pathKey(known.exec);
  const reports = (known.source === 'violation' ? [known] : listKnownExecs(workload).filter(isSame)).filter(
    (each) => each.source === 'violation',
  );
  const isOutdated = reports.every(
    (each) =>
      each.isAcknowledged === true &&
      (hasNewImage(workload, each.exec) ||
        findMonitoredStart(outlook, workload, each) > toMs(each.exec.lastObservedTimestamp)),
  );
  return { isOutdated, hasMonitoredStart };
}

/** Returns when the latest pod was created whose start would have shown the exec as a violation, or 0 if none would. */
function findMonitoredStart(
  { namespace, before, nowMs, starts }: Outlook,
  workload: Workload,
  known: KnownExec,
): number {
  const [first = [], ...others] = listLabels(namespace, workload, known).map((labels) =>
    before
      .select(known, labels, nowMs)
      .filter(({ policy, rules }) => findViolation(known, policy, rules) !== undefined)
      .map(({ policy }) => policy),
  );
  const reporters = first.filter((policy) => others.every((each) => each.includes(policy)));
  return Math.max(0, ...reporters.map((policy) => starts.findLatest(workload, policy) ?? 0));
}

const deciderOf = oncePerObject(({ source, exec }: KnownExec) =>
  prepareRecorded(source === 'violation' ? asViolation(exec) : exec),
);

/** Decides a known exec under the rules of `policy`, whatever their mode. Returns undefined if they allow it. */
function findViolation(
  known: KnownExec,
  policy: WorkloadPolicy,
  rules: EffectiveRules,
): Violation | undefined {
  const { source, exec } = known;
  const { executables } = rules;
  if (source === 'host')
    return executables?.foreignRoot === 'Allow'
      ? undefined
      : { reason: 'ForeignMount', certainty: 'certain' };
  if (source === 'hook') return findHookViolation(known, rules);
  const decision = deciderOf(known)(rules);
  if (decision.outcome !== 'violation') return undefined;
  // The kernel usually sees the twin, so a denial of the path as it is written has no effect then.
  const twin = source === 'spec' ? known.twin : undefined;
  if (twin && decideRecorded(rules, { ...exec, executablePath: twin }).outcome !== 'violation')
    return undefined;
  const { reason } = decision;
  // An allow-list does not record whether a file is from the image, so another policy may allow the file.
  const isStateAssumed =
    source === 'violation' && exec.fileState === undefined && !isOwnViolation(known, policy);
  const isOnlyCounted = exec.executablePath === '' && exec.reason === undefined;
  if (isOnlyCounted || (isStateAssumed && decideRecorded(rules, exec).outcome !== 'violation'))
    return { reason, certainty: 'unrecorded' };
  if (!isConditionReason(reason)) return { reason, certainty: 'certain' };
  if (exec.arguments !== undefined)
    return { reason, certainty: isHiddenByRedaction(executables, exec) ? 'redacted' : 'certain' };
  const mayBeListed =
    listedCommands(executables).length > 0 ||
    executables?.allowedCommands?.some(({ startedBy }) => startedBy === 'Anyone') === true;
  return { reason, certainty: mayBeListed ? 'unrecorded' : 'certain' };
}

/** The name in a probe or a hook can be a symbolic link, of which a policy lists only the target. So the result is a guess. */
function findHookViolation(
  { exec, paths }: KnownExec & { source: 'hook' },
  rules: EffectiveRules,
): Violation | undefined {
  const reasons = paths.flatMap((executablePath) => {
    const decision = decideRecorded(rules, { ...exec, executablePath });
    return decision.outcome === 'violation' ? decision.reason : [];
  });
  if (reasons.includes('Denied')) return { reason: 'Denied', certainty: 'unrecorded' };
  const listed = rules.executables === undefined ? [] : listedPaths(rules.executables);
  if (reasons.length < paths.length || listed.some((path) => isProgramOf(exec.executablePath, path)))
    return undefined;
  return { reason: 'Unlisted', certainty: 'unrecorded' };
}

/**
 * Checks the violation of an exec that was only inferred against the policies before the change. Returns undefined if
 * they show that the exec does not occur in this form.
 */
function checkInferred(
  workload: Workload,
  known: KnownExec,
  violation: Violation,
  policy: WorkloadPolicy,
  earlier: readonly AppliedPolicy[],
): Violation | undefined {
  const { source, exec } = known;
  const forbids = (each: AppliedPolicy) => findViolation(known, each.policy, each.rules) !== undefined;
  const stored = earlier.find((each) => each.policy.metadata.name === policy.metadata.name);
  // A probe repeats all the time, so the policy has a violation for it if the guess is right.
  if (source === 'hook')
    return known.isProbe && workload.pods.length > 0 && stored !== undefined && forbids(stored)
      ? undefined
      : violation;
  // The review before the promotion has compared a policy with its own proposal, and `--restrict` is derived from it. So
  // for that policy, only a file that the change takes away counts.
  if (source === 'learning' && known.promotedTo === policy.metadata.name)
    return stored === undefined || forbids(stored) || isConditionReason(violation.reason)
      ? undefined
      : violation;
  if (source === 'entrypoint') {
    if (stored !== undefined && !forbids(stored)) return violation;
    // The path may be a symbolic link, of which an allow-list has only the target. So unless the change takes its
    // permission away, the guess is worth a warning only if the list `denied` matches it.
    return violation.reason === 'Denied' ? { ...violation, certainty: 'unrecorded' } : undefined;
  }
  // Another policy's violation may lack a fact, such as whether the file is from the image. If `policy` already had its
  // rules when the exec last ran, then it has a violation of its own, or it allows the exec.
  if (source === 'violation' && violation.certainty === 'unrecorded' && !isOwnViolation(known, policy)) {
    const wasChecked = stored !== undefined && forbids(stored);
    return wasChecked && Date.parse(exec.lastObservedTimestamp) > rulesSinceOf(stored.policy)
      ? undefined
      : violation;
  }
  // A multi-call program such as busybox may have run as a harmless tool and not as a shell. If it last ran under
  // rules that forbid that shell, a shell would have caused a violation.
  if (source !== 'learning' || exec.arguments !== undefined || !isMultiCall(exec.executablePath))
    return violation;
  const lastSeenMs = Date.parse(exec.lastSeen ?? '');
  return earlier.some((each) => forbids(each) && lastSeenMs > rulesSinceOf(each.policy))
    ? undefined
    : violation;
}

/**
 * Whether a shell that learning saw without its command has already been checked against `rules`. Each forbidden
 * command then has a violation of its own. That holds if a policy has had these rules since learning first saw the
 * shell, or since one of the workload's pods started.
 * @param current the policies that apply to the shell now
 */
function isCheckedShell(
  { allPods }: Workload,
  { source, exec }: KnownExec,
  rules: EffectiveRules,
  current: readonly AppliedPolicy[],
): boolean {
  if (source !== 'learning' || exec.arguments !== undefined) return false;
  // A CronJob may have no pod left, so its last shell stands in for the start of a pod.
  const starts =
    allPods.length > 0 ? allPods.map(({ metadata }) => metadata.creationTimestamp) : [exec.lastSeen];
  const toChecks = ({ executables }: EffectiveRules) => ({ ...executables, violationArguments: undefined });
  return current.some(
    (each) =>
      isDeepStrictEqual(toChecks(each.rules), toChecks(rules)) &&
      [exec.firstSeen, ...starts].some((time = '') => Date.parse(time) > rulesSinceOf(each.policy)),
  );
}

/** Whether `earlier` denies the exec, and is either the previous version of `policy` or the policy that reported it. */
function deniesAlready(
  earlier: AppliedPolicy,
  known: KnownExec,
  policy: WorkloadPolicy,
  { certainty }: Violation,
): boolean {
  const { name } = earlier.policy.metadata;
  const isReporter = known.source === 'violation' && known.reporter.metadata.name === name;
  if (earlier.mode !== 'protect' || (name !== policy.metadata.name && !isReporter)) return false;
  const before = findViolation(known, earlier.policy, earlier.rules);
  return before !== undefined && (before.certainty === 'certain' || certainty !== 'certain');
}

const toLabelKey = oncePerObject((labels: Labels) =>
  JSON.stringify([labels.get(POLICY_LABEL), labels.get(MODE_LABEL)]),
);

const labelsOfSpecs = oncePerObject(({ specs, allSpecs }: Workload): Labels[] => {
  const all = (specs.length > 0 ? specs : allSpecs).map(labelsOf);
  return [...new Map(all.map((labels) => [toLabelKey(labels), labels])).values()];
});

const autoBindersOf = oncePerObject(({ policies }: Namespace) =>
  policies.filter(({ spec }) => spec.binding.autoBind),
);

/**
 * Returns the labels of the workload's template and pods, as far as they select different rules. If no pod spec is
 * known, the labels are inferred from the violation `known`.
 */
function listLabels(namespace: Namespace, workload: Workload, known?: KnownExec): readonly Labels[] {
  const labels = labelsOfSpecs(workload);
  // `autoBind` labels only pods. While none runs, as between the Jobs of a CronJob, no pod spec shows that binding.
  if (workload.pods.length === 0 && workload.template !== undefined && !labels[0]?.has(POLICY_LABEL)) {
    const binder = autoBindersOf(namespace).find((each) => isAutoBound(each, workload.ref));
    if (binder !== undefined)
      return labels.map((each) => new Map(each).set(POLICY_LABEL, binder.metadata.name));
  }
  if (labels.length > 0 || known?.source !== 'violation') return labels;
  const inferred = new Map([[MODE_LABEL, known.exec.action]]);
  if (isImplicit(known.reporter)) return [inferred];
  return [new Map([...inferred, [POLICY_LABEL, known.reporter.metadata.name]])];
}

function toNextLabels(
  { specs: [pod] }: Workload,
  { boundTo, isUnbound }: NonNullable<Change['rollout']>,
): Labels {
  const labels = new Map(pod && labelsOf(pod));
  if (isUnbound === true) labels.delete(POLICY_LABEL);
  return boundTo === undefined ? labels : labels.set(POLICY_LABEL, boundTo);
}

/**
 * Leaves out the second path of a file in the pod spec, and the violations that further policies have recorded for the
 * same exec. The violation of the denying policy is kept, or else one that has the arguments.
 */
function withoutRepeats(denials: readonly Denial[]): Denial[] {
  const rank = (each: Denial): number => {
    if (each.source !== 'violation') return each.source === 'spec' || each.source === 'host' ? 0 : 4;
    if (isOwnViolation(each, each.policy)) return 1;
    return each.exec.arguments === undefined ? 3 : 2;
  };
  const kept = new Map<string, Denial[]>();
  return denials
    .filter((each) => each.source !== 'hook' || !denials.some((other) => showsHook(other, each)))
    .toSorted((one, other) => rank(one) - rank(other))
    .filter((denial) => {
      const { policy, source, exec } = denial;
      const path = source === 'spec' ? (denial.twin ?? exec.executablePath) : exec.executablePath;
      const key = JSON.stringify([
        policy.metadata.name,
        source,
        exec.containerName,
        path,
        exec.caller,
        exec.origin,
      ]);
      const alike = kept.getOrInsert(key, []);
      if (alike.some((each) => isRepeat(denial, each))) return false;
      alike.push(denial);
      return true;
    });
}

/** Whether a denial is of the file that the guess `hook` only names. */
function showsHook({ source, policy, exec }: Denial, hook: Denial): boolean {
  if (source === 'hook' || policy !== hook.policy || exec.containerName !== hook.exec.containerName)
    return false;
  const path = listablePath(exec);
  return path !== undefined && isProgramOf(hook.exec.executablePath, path);
}

function isRepeat(one: Denial, other: Denial): boolean {
  if (one.source !== 'violation' || other.source !== 'violation') return one.source === 'spec';
  const [given, known] = [one.exec.arguments, other.exec.arguments];
  return one.reporter !== other.reporter && (!given || !known || isDeepStrictEqual(given, known));
}
