// Warns of the risks of a change of rules, and of a change that cannot have the effect that the user wants.
import { findListedTokens, TOKEN_CAVEAT } from '@runtime-enforcer/api/credentials/token-shape';
import { settingsIn } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { describeLink, followLink } from '../../evidence/links.ts';
import { describePolicyLosses } from '@runtime-enforcer/api/policy/changes/losses';
import { pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import { allRules, OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasSettings, hasNoSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describeCosts, formatSettings } from '@runtime-enforcer/api/policy/setting-texts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Note, Warning } from '../../base/terminal.ts';
import { clusterPolicyOf } from '../../cluster/objects.ts';
import { toExceptions } from '../../rules/policy-exceptions.ts';
import { changeWarnings, type RuleChange } from '../../rules/rule-edits.ts';
import { remedyCommand } from '../../views/advice/violation-remedies.ts';
import { type ChangedPolicy, findOtherExceptions, settingsInForce } from './exception-notes.ts';
import { warnAfterClusterOmit, warnAfterOmit } from './recording.ts';
import { type RuleSource, toChangedPolicy } from './rule-source.ts';
import { describeWithdrawn, type Withdrawal } from './withdrawal.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { followsDefault } from '../../rules/needs.ts';
import { onlyAdds, type RuleEdit, type RuleEffect, type RuleRequest } from './rule-edit.ts';

/**
 * Compares the policy before and after the update, and returns the warnings and what is removed from exceptions.
 * @throws PluginError if the update cannot have the effect that the user wants
 */
export function reviewEffect(
  source: RuleSource,
  { edit, edited, reach, flattened }: RuleEffect,
  review: RuleRequest['review'],
): { readonly warnings: readonly (Prose | Warning)[]; readonly withdrawn: readonly string[] } {
  const before = toChangedPolicy(source, source.object, reach);
  const after = toChangedPolicy(source, edited ?? source.object, reach);
  if (edited === undefined && edit.plain.length === 0)
    refuseFutileWithdrawal(source, after, edit.withdrawals);
  const warnings = [
    // `review` checks the edited policy. It normally gets `flattened`, a version that has the additions in its own
    // rules but still has the old exceptions. That version would not show a removal from an exception, so pass the real
    // result (`after`) in that case.
    ...(review?.(edit.withdrawals.length > 0 ? after.policy : flattened) ?? []),
    ...findWarnings(source.policy, flattened, edit.written),
    // The admission webhook also warns of lowered protection, by comparing the policy before and after the write.
    // Compare the same two versions here, and not `flattened`, so that the warnings agree with those of the webhook.
    ...describePolicyLosses(before.policy.spec, after.policy.spec, clusterNowMs()),
    ...checkEnds(after, edit.granted),
    ...describeRemaining(after, edit),
  ];
  return { warnings, withdrawn: describeWithdrawn(before.exceptions, edit.withdrawals) };
}

/** Warns if the update sets `violationArguments=Omit`, but another part of the policy still records arguments. */
export function warnOfRemainingRecordings(source: RuleSource, { edit, edited, reach }: RuleEffect): Note[] {
  const omitting = edit.written.filter(
    ({ verb, settings }) => verb === 'allow' && settings.violationArguments === 'Omit',
  );
  if (omitting.length === 0) return [];
  const scopes = toExceptions(omitting, {});
  const result = edited ?? source.object;
  if (reach === 'all' && source.part === 'enforced' && result.metadata.namespace === undefined)
    return warnAfterClusterOmit(clusterPolicyOf(result), scopes);
  return warnAfterOmit(toChangedPolicy(source, result, reach), scopes);
}

/**
 * Throws a PluginError that explains why the command found nothing to remove from the exceptions. For example, the user
 * named the wrong workload, or the program is allowed by the policy's own rules and not by an exception. Does nothing
 * if `withdrawals` is empty.
 */
function refuseFutileWithdrawal(
  source: RuleSource,
  result: ChangedPolicy,
  withdrawals: readonly Withdrawal[],
): void {
  const [first] = withdrawals;
  if (first === undefined) return;
  const { executables = {}, container = OTHER_CONTAINERS, ...scope } = first.wanted;
  const missing = `no exception for ${describeScope(first.wanted)} contains ${formatSettings(executables)}`;
  const [other] = findOtherExceptions(result, first.wanted, clusterNowMs());
  if (other !== undefined)
    throw new PluginError(
      `${missing}, but ${other.text}`,
      prose`to withdraw it from that exception: ${other.command}`,
    );
  if (
    !hasNoSettings(settingsInForce(result, first.wanted, clusterNowMs())) &&
    source.handle !== source.target
  )
    throw onlyAdds(source);
  const { allowed } = executables;
  const list = prose`list the exceptions with: ${plugin`policy exceptions -n ${source.target.namespace}`}`;
  if (allowed === undefined || first.reach === 'same') throw new PluginError(missing, list);
  const denial = remedyCommand(source.policy, container, { denied: allowed }, scope);
  throw new PluginError(missing, prose`${list}. To deny ${allowed.join(', ')}: ${denial}`);
}

/**
 * Warns if the end of a new temporary exception (`--for`) would not end what it allows. That happens if the policy's
 * own rules or another exception allow the same. Throws a PluginError if nothing at all would end.
 */
function checkEnds(result: ChangedPolicy, granted: readonly PolicyException[]): Prose[] {
  const futile: PluginError[] = [];
  const warnings: Prose[] = [];
  for (const exception of granted) {
    if (exception.until === undefined) continue;
    const endMs = Date.parse(exception.until);
    const staying = settingsInForce(result, exception, endMs);
    if (hasNoSettings(staying)) continue;
    const [other] = findOtherExceptions(result, { ...exception, executables: staying }, endMs);
    const problem = `${formatSettings(staying)} would stay in force after the time of --for, because ${other?.text ?? 'the rules of the policy already contain it'}`;
    const remedy =
      other === undefined
        ? 'first remove it from the rules of the policy'
        : prose`first withdraw it from that exception: ${other.command}`;
    warnings.push(prose`${problem}; ${remedy}`);
    if (hasSettings(staying, settingsIn(exception))) futile.push(new PluginError(problem, remedy));
  }
  if (futile[0] !== undefined && futile.length === granted.length) throw futile[0];
  return warnings;
}

/**
 * Returns a warning for each further exception that still contains a path or another rule which the user is removing.
 */
function describeRemaining(result: ChangedPolicy, { withdrawals }: RuleEdit): Prose[] {
  return withdrawals
    .flatMap(({ wanted }) => findOtherExceptions(result, wanted, clusterNowMs()))
    .map(({ text, command }) => prose`${text} too. To withdraw it from that exception: ${command}`);
}

function* findWarnings(
  before: WorkloadPolicy,
  after: WorkloadPolicy,
  changes: readonly RuleChange[],
): Generator<Prose | Warning> {
  for (const change of changes) yield* changeWarnings(change, allRules(after.spec));
  for (const { verb, container, settings } of changes) {
    const scope = { container: container === OTHER_CONTAINERS ? undefined : container };
    for (const path of verb === 'allow' ? (settings.allowed ?? []) : []) {
      const link = followLink(path, [before], scope);
      const text = describeLink(path, link);
      const command = link.target && remedyCommand(after, container, { allowed: [link.target] });
      if (text !== undefined && !settings.allowed?.includes(link.target ?? link.possible[0] ?? path))
        yield command === undefined ? text : prose`${text}. To allow the target of the link: ${command}`;
    }
  }
  for (const { verb, container, settings } of changes) {
    if (verb !== 'deny' && findListedTokens(settings).length > 0)
      yield `in a command that is allowed for container ${container}, ${TOKEN_CAVEAT}`;
  }
  const known = new Set(pathWarnings(before.spec));
  yield* pathWarnings(after.spec).filter((warning) => !known.has(warning));
  for (const { settings } of changes.filter(({ verb }) => verb === 'allow')) {
    const {
      allowedPatterns = [],
      allowedLibraries = [],
      allowedInScripts = [],
      violationArguments = 'Omit',
    } = settings;
    const { allowedDrift = [], shellCallers = [] } = settings;
    yield* describeCosts({
      allowedPatterns,
      allowedLibraries,
      allowedInScripts,
      allowedDrift,
      shellCallers,
      violationArguments,
    });
  }
  const unreached = [...after.spec.rulesByContainer.keys()].filter((name) => !followsDefault(after, name));
  if (unreached.length > 0 && changes.some(({ container }) => container === OTHER_CONTAINERS))
    yield `a change of '*' does not apply to these containers, because they have their own rules: ${unreached.join(', ')}`;
}
