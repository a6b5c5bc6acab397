import { generatedPattern } from '@runtime-enforcer/api/paths/generated-name';
import { findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { followLink } from '@runtime-enforcer/api/policy/links';
import { decidePath } from '@runtime-enforcer/api/policy/matcher';
import { listablePath, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { describeRemedy, findRemedy } from '@runtime-enforcer/api/policy/remedy';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/rule-changes';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isSameImage } from '@runtime-enforcer/api/schema/image-reference';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { isSameWorkload, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { resolveRules, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { workloadOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import { PluginError } from '../base/plugin-error.ts';
import { policyStatusOf } from '../cluster/objects.ts';
import type { NarrowScope, RuleChange } from '../rules/rule-edits.ts';
import { planRemedies, remedyCommand, rulesFor } from '../views/violation-remedies.ts';
import { toWarnings } from './plan.ts';
import type { RuleUpdate } from './rule-update.ts';

/** Which active violations to resolve. An empty list selects all. */
export interface ViolationChoice {
  readonly container: string | undefined;
  readonly paths: readonly string[];
  readonly ids: readonly number[];
  readonly image?: string | undefined;
  readonly workload?: WorkloadReference | undefined;
  /** Replaces the narrowest scope of each exception. */
  readonly scope?: NarrowScope | undefined;
  /** Whether the user has given an option such as `allow-drift`. */
  readonly consents: (option: string) => boolean;
}

/** The narrowest changes that resolve violations. */
export function requestRemedies({
  container,
  paths,
  ids,
  image,
  workload,
  scope,
  consents,
}: ViolationChoice): RuleUpdate['request'] {
  return (policy, object) => {
    const targets = paths.map(
      (path) =>
        followLink(path, [policy], { container: container === OTHER_CONTAINERS ? undefined : container })
          .target ?? path,
    );
    const active = policyStatusOf(object).violations.filter(
      ({ id, containerName, executablePath, ...record }) =>
        (workload === undefined ||
          isSameWorkload(workload, workloadOfRecord(record) ?? { kind: 'Pod', name: record.podName })) &&
        (ids.length === 0 || ids.includes(id)) &&
        [undefined, OTHER_CONTAINERS, containerName].includes(container) &&
        (paths.length === 0 || targets.includes(executablePath)),
    );
    if (active.length === 0) return { changes: [], unchanged: 'no active violation matches' };
    const { changes, unresolved, advice } = planRemedies(policy, ofImage(active, image), container, consents);
    return {
      changes: scope === undefined ? changes : changes.map((each) => ({ ...each, scope })),
      listsEntries: true,
      notes: [...advice, ...toWarnings(unresolved)],
      ...(unresolved.length > 0 && { unchanged: 'no violation was resolved' }),
    };
  };
}

/** Adds the entries that the user has named. */
export function requestAddition(change: RuleChange): RuleUpdate['request'] {
  return (before) => ({ changes: [change], review: (after) => reviewAllowed(before, after, change) });
}

/** Removing a path does not deny it if it was not listed, or if another rule allows it. That takes `denied`. */
export function requestChanges(changes: readonly RuleChange[]): RuleUpdate['request'] {
  /** For the removed paths that run, or for those that do not. */
  const advise = (policy: WorkloadPolicy, runs: boolean) =>
    changes.flatMap(({ verb, container, scope, settings: { allowed = [] } }) => {
      const paths = allowed.filter(
        (path) => runs === (decidePath(rulesInScope(policy, container, scope), path).outcome !== 'violation'),
      );
      const command = remedyCommand(policy, container, { denied: paths });
      return verb === 'deny' && paths.length > 0
        ? `this only removes entries from allowed. To deny ${paths.join(', ')}: ${command}`
        : [];
    });
  return (before) => ({
    changes,
    notes: advise(before, false),
    review: (after) => advise(after, true),
  });
}

/** Warns of each entry that cannot help, or not at the next start. Throws a PluginError if none can help. */
function reviewAllowed(
  before: WorkloadPolicy,
  after: WorkloadPolicy,
  { container, scope, settings }: RuleChange,
): readonly string[] {
  const { allowed = [], allowedPatterns = [] } = settings;
  const { rulesByContainer } = before.spec;
  const isReached = (name: string) =>
    !rulesByContainer.has(name) || rulesByContainer.get(name)?.extendsDefault === true;
  // The container can have a file of its own at the path of another mount namespace's file.
  const own = (before.status?.violations ?? []).filter(
    ({ containerName, reason }) =>
      (containerName === container || (container === OTHER_CONTAINERS && isReached(containerName))) &&
      reason !== 'ForeignMount' &&
      reason !== 'OtherMountNamespace',
  );
  const futile = [
    ...allowed.map((path) => {
      const decision = decidePath(rulesInScope(after, container, scope), path);
      if (decision.outcome === 'violation' && (decision.reason === 'Denied' || decision.reason === 'Caller'))
        return decision.reason === 'Denied'
          ? whyFutile(after, [{ containerName: container, executablePath: path }])
          : whyRestricted(container, path);
      return whyFutile(
        after,
        own.filter((each) => listablePath(each) === path),
      );
    }),
    ...allowedPatterns.map((pattern) =>
      whyFutile(
        after,
        own.filter((each) => findPattern([pattern], listablePath(each) ?? new Uint8Array())),
      ),
    ),
  ];
  const problems = futile.filter((each) => each !== undefined);
  const [first] = problems;
  if (first !== undefined && problems.length === futile.length && settings.foreignRoot === undefined) {
    const remedy = findRemedy(rulesFor(before, first.exec), first.exec);
    const command =
      remedy.kind === 'change' ? remedyCommand(before, first.exec.containerName, remedy.settings) : undefined;
    throw new PluginError(escapeUnprintable(first.why), command && escapeUnprintable(command));
  }
  const generated = allowed.flatMap((path) => {
    const pattern = generatedPattern(path, { isCreated: false, hasSiblings: false });
    return pattern === undefined
      ? []
      : [`the name ${path} looks generated; the pattern ${pattern} would match the next one too`];
  });
  return [...problems.map(({ why }) => why), ...generated];
}

/** The rules that a policy has now for the containers that a change reaches. */
function rulesInScope({ spec }: WorkloadPolicy, container: string, scope: NarrowScope = {}): EffectiveRules {
  return resolveRules(spec, { container, workload: scope.workload, image: scope.image }, Date.now());
}

function whyRestricted(containerName: string, executablePath: string) {
  const why = `listing ${executablePath} does not allow it: allowedInScripts overrides allowed; to let every program start it, first run: policy set POLICY CONTAINER allowedInScripts-=ENTRY`;
  return { why, exec: { containerName, executablePath } };
}

/** Undefined unless there are execs, and all of them stay violations. */
function whyFutile(after: WorkloadPolicy, execs: readonly RecordedExec[]) {
  const [exec] = execs;
  const remedies = execs.map((each) => findRemedy(rulesFor(after, each), each));
  if (exec === undefined || remedies.some(({ kind }) => kind === 'allowed')) return undefined;
  const cause = describeRemedy(exec, rulesFor(after, exec)) ?? 'another rule forbids it';
  return { why: `listing ${exec.executablePath} does not allow it: ${cause}`, exec };
}

/** Throws a PluginError if only other images have violations, because the name may be mistyped. */
function ofImage(
  violations: readonly ViolationRecord[],
  wanted: string | undefined,
): readonly ViolationRecord[] {
  if (wanted === undefined || violations.length === 0) return violations;
  const matching = violations.filter(({ image = '' }) => isSameImage(wanted, image));
  if (matching.length > 0) return matching;
  const images = new Set(violations.map(({ image = 'unknown' }) => escapeUnprintable(image)));
  throw new PluginError(
    `no active violation is from image ${quote(wanted)}`,
    `images with violations: ${[...images].join(', ')}`,
  );
}
