// Builds the request of a `policy allow`, `policy deny` or `policy set` in which the user names the paths or settings,
// and checks whether the change would have the effect that the user wants.
import { generatedPattern } from '@runtime-enforcer/api/paths/generated-name';
import { findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { plugin } from '../../base/command.ts';
import { type Prose, prose } from '../../base/prose.ts';
import { decidePath, isRestrictedPath } from '@runtime-enforcer/api/policy/matcher';
import { listablePath, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isOfImage } from '@runtime-enforcer/api/schema/image-reference';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { resolveRules, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { isWorldWritable } from '@runtime-enforcer/api/paths/world-writable';
import type { NarrowScope } from '../../evidence/narrow-scope.ts';
import { listPrinted } from '../../advice/outlets.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { policyOf } from '../../cluster/objects.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import type { RuleChange } from '../../rules/rule-edits.ts';
import { toRuleContainer } from '../../rules/shell-policy.ts';
import type { RequestContext, RuleUpdate } from './rule-edit.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { escapeProse } from '../../base/line.ts';
import { isOfWorkload } from '../../model/workload-rows.ts';
import { remedyCommand } from '../../views/advice/violation-remedies.ts';
import { adviseNow } from '../../advice/present-advice.ts';
import { listReachedPolicies } from './violation-requests.ts';

/**
 * Handles a `policy allow` in which the user names what to allow. The returned function yields the change, together
 * with a check (`review`) of the edited policy. See {@link reviewAllowed} for when that check fails.
 */
export function requestAddition(given: RuleChange): RuleUpdate['request'] {
  return async (context) => {
    const change = { ...given, container: toRuleContainer(context.policy, given.container) };
    const { workload, image } = change.scope ?? {};
    const violations = (await listReachedPolicies(context))
      .flatMap((object) => policyOf(object).status?.violations ?? [])
      .filter((record) => workload === undefined || isOfWorkload(record, workload))
      .filter((record) => image === undefined || isOfImage(image, record.image ?? ''));
    return { changes: [change], review: (after) => reviewAllowed(context, after, change, violations) };
  };
}

/**
 * Returns a function that hands `changes` to the policy update as they are, and adds a hint for `policy deny`. That
 * command only removes a path from the allow-list. If the path was not allowed before, or if another rule still allows
 * it, the hint suggests adding the path to the list `denied`.
 */
export function requestChanges(changes: readonly RuleChange[]): RuleUpdate['request'] {
  /**
   * Suggests a command that adds paths which the user gave to `policy deny` to the list `denied`. If `runs` is true,
   * the command has the paths that `policy` allows. If `runs` is false, it has the other paths.
   */
  const advise = (policy: WorkloadPolicy, runs: boolean) =>
    changes.flatMap(({ verb, container, scope, settings: { allowed = [] } }) => {
      const paths = allowed.filter(
        (path) => runs === (decidePath(rulesInScope(policy, container, scope), path).outcome !== 'violation'),
      );
      const command = remedyCommand(policy, container, { denied: paths }, scope);
      return verb === 'deny' && paths.length > 0
        ? prose`This command only removes entries from the allow-list, and other rules may still allow a program. To deny ${paths.join(', ')}: ${command}`
        : [];
    });
  return ({ policy }) => ({
    changes,
    notes: advise(policy, false),
    review: (after) => advise(after, true),
  });
}

/**
 * Warns of each added path or pattern that does not allow its file, as far as the rules and the violations show. Also
 * warns of a path whose name looks generated.
 * @throws PluginError if none of the added paths and patterns would allow its file, unless the change also sets
 *   `foreignRoot`
 */
function reviewAllowed(
  { policy: before, isEverywhere }: RequestContext,
  after: WorkloadPolicy,
  change: RuleChange,
  violations: readonly ViolationRecord[],
): readonly string[] {
  const { container, scope, settings } = change;
  const { allowed = [], allowedPatterns = [] } = settings;
  const rules = rulesInScope(after, container, scope);
  const own = violations.filter((each) => isOfOwnFile(each, before, container));
  const violationsOf = (path: ExecutablePath) => own.filter((each) => listablePath(each) === path);

  const results: (Futility | undefined)[] = [];
  for (const path of allowed) {
    const decision = decidePath(rules, path);
    const reason = decision.outcome === 'violation' ? decision.reason : undefined;
    if (reason === 'Denied')
      results.push(whyFutile(after, [{ containerName: container, executablePath: path }]));
    else if (reason === 'Caller') results.push(whyRestricted(after, change, path, isEverywhere));
    else results.push(whyFutile(after, violationsOf(path)));
  }
  for (const pattern of allowedPatterns) {
    const matching = own.filter((each) => findPattern([pattern], listablePath(each) ?? new Uint8Array()));
    results.push(whyFutile(after, matching));
  }
  const futile = results.filter((each) => each !== undefined);
  const [first] = futile;
  if (first !== undefined && futile.length === results.length && settings.foreignRoot === undefined)
    throw toFutilityError(first, before, { ...scope, isEverywhere });

  const warnings = [...futile.map(({ why }) => why), ...allowed.flatMap(describeGeneratedName)];
  if (!isEnabled(rules.executables, 'drift')) return warnings;
  for (const path of allowed) {
    if (isWorldWritable(path) && violationsOf(path).length === 0)
      warnings.push(
        `${path} is still not allowed if the container creates it outside a volume, because drift: Deny takes precedence over the allow-list`,
      );
  }
  return warnings;
}

/**
 * Returns whether editing the rules for `container` would affect the file of a violation. That is so if the violation
 * happened in that container. The name `*` stands for `defaultRules`, and so matches each container that uses them.
 */
function isOfOwnFile(
  { containerName, reason }: ViolationRecord,
  { spec }: WorkloadPolicy,
  container: string,
): boolean {
  // With these two reasons, the file came from another mount namespace. Such a violation says nothing about the file
  // that the container itself has at the same path.
  if (reason === 'ForeignMount' || reason === 'OtherMountNamespace') return false;
  if (containerName === container) return true;
  const entry = spec.rulesByContainer.get(containerName);
  return container === OTHER_CONTAINERS && (entry === undefined || entry.extendsDefault === true);
}

function toFutilityError(
  { why, exec, remedy }: Futility,
  policy: WorkloadPolicy,
  scope: NarrowScope & { readonly isEverywhere: boolean },
): PluginError {
  const [option] = adviseNow(policy, [policy], [exec]).flatMap(({ options }) =>
    listPrinted(options, 'explain'),
  );
  const isChange = option !== undefined && option.kind !== 'record';
  const command =
    remedy ??
    (isChange
      ? remedyCommand(policy, toRuleContainer(policy, exec.containerName), option.settings, scope)
      : undefined);
  return new PluginError(escapeUnprintable(why), command && escapeProse(command));
}

function describeGeneratedName(path: ExecutablePath): string[] {
  const pattern = generatedPattern(path, { isCreated: false, hasSiblings: false });
  if (pattern === undefined) return [];
  return [
    `the name ${path} looks generated, so the file may have another name next time. The pattern ${pattern} would match such names too`,
  ];
}

/** Explains why adding a path to the allow-list would not allow an exec, and what to do instead. */
interface Futility {
  readonly why: string;
  readonly exec: RecordedExec;
  readonly remedy?: Prose;
}

/** Returns the rules that now apply to `container` in the given workload or image, including the exceptions. */
function rulesInScope({ spec }: WorkloadPolicy, container: string, scope: NarrowScope = {}): EffectiveRules {
  const { workload } = scope;
  return resolveRules(spec, { container, workload, image: scope.image }, clusterNowMs());
}

/** Explains why adding `path` to the allow-list does not help when the policy lets only certain callers start it. */
function whyRestricted(
  policy: WorkloadPolicy,
  { container, scope }: RuleChange,
  path: ExecutablePath,
  isEverywhere: boolean,
): Futility {
  const exec = { containerName: container, executablePath: path };
  const start = `adding ${path} to the allow-list does not allow it`;
  if (isRestrictedPath(rulesInScope(policy, container, scope).executables, path)) {
    const why = `${start}, because allowedInScripts reserves it for scripts. To let every program start it, first remove it from that list: policy set POLICY CONTAINER allowedInScripts-=ENTRY`;
    return { why, exec };
  }
  const { name, namespace } = policy.metadata;
  const where = isEverywhere ? ['-A'] : ['-n', namespace];
  const words = [name, container, path, '--from-violations', ...where];
  if (scope?.workload) words.push('--workload', workloadOperand(scope.workload));
  if (scope?.image !== undefined) words.push('--image', scope.image);
  return {
    why: `${start}. With shells: Deny, an application may start a shell only to run an allowed shell command, or if shellCallers lists the application`,
    exec,
    remedy: prose`wait until the application has tried to start the shell, and then allow what the violation has recorded: ${plugin`policy allow ${words}`}`,
  };
}

/**
 * Explains why adding their path to the allow-list has not allowed these execs. `after` is the policy with the path
 * added. Returns undefined if `after` allows at least one of the execs, or if `execs` is empty.
 */
function whyFutile(after: WorkloadPolicy, execs: readonly RecordedExec[]): Futility | undefined {
  const steps = adviseNow(after, [after], execs);
  if (steps[0] === undefined || steps.some(({ isAllowed }) => isAllowed)) return undefined;
  const { exec, cause = 'another rule forbids it' } = steps[0];
  return { why: `adding ${exec.executablePath} to the allow-list does not allow it: ${cause}`, exec };
}
