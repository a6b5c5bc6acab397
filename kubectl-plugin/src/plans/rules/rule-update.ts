// Builds the plan that `policy allow`, `policy deny` and `policy set` share. A permanent change for every pod goes into
// the policy's own rules. An added rule becomes an exception if it has an end time, if it is limited to a workload or
// an image, or if the policy is the copy of a cluster policy. A removed rule is also taken out of the matching
// exceptions.
import { findListedTokens, TOKEN_CAVEAT } from '@runtime-enforcer/api/credentials/token-shape';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { hasFallback, lacksContainer } from '@runtime-enforcer/api/policy/container-coverage';
import {
  isSameScope,
  withdrawSettings,
  settingsIn,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { kubectl, plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { describeLink, followLink } from '../../evidence/links.ts';
import { describePolicyLosses } from '@runtime-enforcer/api/policy/changes/losses';
import { pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import { allRules, HOST_FILES, OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  type Settings,
  hasSettings,
  hasNoSettings,
  withoutServerDefault,
} from '@runtime-enforcer/api/resources/rule-settings';
import { isTemporary } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { describeCosts, formatSettings } from '@runtime-enforcer/api/policy/setting-texts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PluginError, validValue } from '../../base/plugin-error.ts';
import { isWarning, type Note, type Terminal, type Warning } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { type Change, clusterPolicyOf, ignoreForbidden } from '../../cluster/objects.ts';
import { findPolicy, listCopies } from '../../cluster/policy-lookup.ts';
import {
  adding,
  type ExceptionEdit,
  toExceptionChange,
  toExceptions,
} from '../../rules/policy-exceptions.ts';
import { changeWarnings, editPolicy, refusalError, type RuleChange } from '../../rules/rule-edits.ts';
import { listCopyChanges, warnOfChanges } from '../denial-preview.ts';
import { adviseOnLeftAlerts } from '../../views/advice/release-steps.ts';
import { remedyCommand } from '../../views/advice/violation-remedies.ts';
import {
  type ChangedPolicy,
  describeCoverage,
  findOtherExceptions,
  settingsInForce,
} from './exception-notes.ts';
import { awaitEdit } from '../exception-waits.ts';
import { describeLost, findLost, findLostCopies, findEvidence } from './lost-violations.ts';
import { type Plan, saying, type Shortfall, toWarnings, type Wait } from '../plan.ts';
import { warnAfterClusterOmit, warnAfterOmit } from '../protect/recording.ts';
import { readRuleSource, type RuleSource, toChangedPolicy } from './rule-source.ts';
import { describeWithdrawn, type Withdrawal, withdrawing } from './withdrawal.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';
import { detachShellCommands, listDetachedRemovals, shellCommandsIn } from '../../rules/only-container.ts';
import { followsDefault } from '../../rules/needs.ts';

const DIFFERENCE_VERBS = new Map<RuleChange['verb'], string>([
  ['allow', 'add'],
  ['deny', 'remove'],
]);

export interface RuleRequest {
  readonly changes: readonly RuleChange[];
  readonly notes?: readonly Note[];
  /** Notes on what the command has left undone, which are printed last. */
  readonly closingNotes?: readonly Note[];
  /** The problem with which the command fails, after it has made the changes that were possible. */
  readonly shortfall?: Shortfall | undefined;
  /** The reason to print if nothing changes, instead of the default "No changes required". */
  readonly unchanged?: string | undefined;
  /**
   * Checks the policy as it will be after the change, and returns warnings. Throws a PluginError if the change is
   * useless.
   */
  readonly review?: (after: WorkloadPolicy) => readonly Prose[];
  /**
   * Makes the report list what was added. It is set when the plugin chose the paths, and the user did not name them.
   */
  readonly listsEntries?: boolean;
}

export interface RequestContext {
  readonly connection: Connection;
  readonly policy: WorkloadPolicy;
  readonly object: KubeObject;
  readonly isEverywhere: boolean;
}

export interface RuleUpdate {
  /** The name of the policy or of its cluster policy, as the user typed it. */
  readonly name: string;
  /** The verb for the report of a dry run, such as "allow" in "Would allow executables". */
  readonly verb: string;
  readonly addsContainer?: boolean;
  /**
   * The reason and the times for any exceptions that the update writes. If `until` is set, each addition is written as
   * an exception, because a policy's own rules cannot expire.
   */
  readonly exception?: Pick<PolicyException, 'reason' | 'since' | 'until'>;
  /** Set by `--for 0`: removes the requested settings from the exceptions instead of adding them. */
  readonly withdraws?: boolean;
  /** Set by `-A`: the exceptions that are added to a cluster policy apply in all namespaces. */
  readonly isEverywhere?: boolean;
  /**
   * Computes the changes to make. It runs only once, and not again when a write is retried after a conflict, so a retry
   * does not pick up violations that arrived after the warnings were computed.
   */
  readonly request: (context: RequestContext) => RuleRequest | Promise<RuleRequest>;
}

/**
 * What the user has asked for, divided into three parts: edits of the policy's own rules, new exceptions, and removals
 * from existing exceptions.
 */
interface RuleEdit {
  /** The changes of the policy's own rules. */
  readonly plain: readonly RuleChange[];
  /** The changes that become exceptions. */
  readonly excepted: readonly RuleChange[];
  readonly granted: readonly PolicyException[];
  readonly withdrawals: readonly Withdrawal[];
  /** All changes except those that only remove something from exceptions. */
  readonly written: readonly RuleChange[];
}

/** The computed result of an update, before anything is written. */
interface RuleEffect {
  readonly edit: RuleEdit;
  readonly change: Change;
  /** The policy or cluster policy as it will be written. Undefined if nothing changes. */
  readonly edited: KubeObject | undefined;
  readonly reach: 'namespace' | 'all';
  /**
   * A version of the policy that is used only for warnings and reports, and is never written. Whatever the command adds
   * as an exception is in this version's own rules instead.
   */
  readonly flattened: WorkloadPolicy;
}

/** Returns a plan to change the rules or the exceptions of a policy, with warnings about the risks of the change. */
export async function planRuleUpdate(
  connection: Connection,
  update: RuleUpdate,
  terminal: Terminal,
): Promise<Plan> {
  const { isEverywhere = false } = update;
  const stored = await findPolicy(connection, update.name);
  const source = await readRuleSource(connection, stored);
  const { target, handle, policy } = source;
  if (isEverywhere && handle === target)
    throw new PluginError(
      `WorkloadPolicy ${quote(target.name)} applies in only one namespace, and --all-namespaces works only with a cluster policy`,
    );
  const request = await update.request({ connection, policy, object: stored, isEverywhere });
  if (update.addsContainer !== true) refuseUnknownContainer(policy, request.changes);
  const requested = toRuleEdit(source, stored, update, request);
  const fitted = isEverywhere ? requested : await fitToOnlyContainers(connection, source, requested);
  const effect = findEffect(source, stored, update, fitted);
  const { edit, change, edited, reach } = effect;
  const { warnings, withdrawn } = reviewEffect(
    source,
    effect,
    update.withdraws === true ? undefined : request.review,
  );
  const ofRequest = withdrawn.length > 0 ? [] : (request.notes ?? []);
  const notes = [...ofRequest, ...toWarnings(warnings), ...warnOfRemainingRecordings(source, effect)];
  const closingNotes = withdrawn.length > 0 ? [] : request.closingNotes;
  const wait = awaitEffect(source, stored, effect);
  const findShortfall = () => Promise.resolve(request.shortfall);
  if (edited === undefined)
    return {
      notes,
      steps: [saying(describeUnchanged(target.title, request, notes)), wait],
      closingNotes,
      findShortfall,
    };

  notes.push(...(await describeCoverage(connection.reader, source.holder, edit.granted)));
  notes.push(...(await warnOfRecords(connection, source, edited, reach)));
  const how = source.part === 'trial' ? ', by an exception in its trial' : ', by an exception';
  const what = `executables for ${handle.title}${handle === target ? '' : how}`;
  const entries = describeEntries(stored, effect.flattened, edit);
  const done = [`Successfully updated ${what}.`];
  if (
    request.listsEntries === true ||
    request.changes.some((each) => isGrant(each, update) && hasCommands(each))
  )
    done.push(...entries.added);
  done.push(...withdrawn.map((each) => `Withdrew ${each}.`));
  const would = [
    `Would ${update.verb} ${what}.`,
    ...entries.result,
    ...withdrawn.map((each) => `Would withdraw ${each}.`),
  ];
  const write = async () => await writeSource(source, change, edit.granted, terminal);
  const shellGrants = request.changes.filter(
    (each) => isGrant(each, update) && each.settings.allowedShellCommands !== undefined,
  );
  const next = adviseOnLeftAlerts(shellGrants.map((each) => ({ ...each, policy })));
  return { notes, steps: [{ write, done, would }, wait], next, closingNotes, findShortfall };
}

/**
 * Throws a PluginError for a container that a learned policy has never heard of. The policy's `defaultRules` would
 * otherwise accept a misspelt name, and the command would succeed without changing the container that the user meant.
 */
function refuseUnknownContainer(policy: WorkloadPolicy, changes: readonly RuleChange[]): void {
  if (!hasFallback(policy)) return;
  const { violations = [], acknowledgedViolations = [] } = policy.status ?? {};
  const records = [...violations, ...acknowledgedViolations.map(({ violation }) => violation)];
  const seen = new Set([
    ...records.map(({ containerName }) => containerName),
    ...(policy.spec.exceptions ?? []).map(({ container }) => container),
  ]);
  const unknown = changes.find(({ container }) => lacksContainer(policy, container) && !seen.has(container));
  if (unknown !== undefined) throw refusalError('unknownContainer', policy.metadata.name, unknown.container);
}

/** Redirects changes of shell commands to the exception that names no container, for workloads with one container. */
async function fitToOnlyContainers(
  { reader }: Connection,
  source: RuleSource,
  edit: RuleEdit,
): Promise<RuleEdit> {
  const requests = [...edit.granted, ...edit.withdrawals.map(({ wanted }) => wanted)];
  if (requests.every((each) => hasNoSettings(shellCommandsIn(each)))) return edit;
  const namespace = await readNamespace(reader, source.policy.metadata.namespace, PODS_AND_OBJECTS);
  const { exceptions } = toChangedPolicy(source, source.object, 'namespace');
  const further = edit.withdrawals
    // `--for 0` without a workload ends only the exception without a workload.
    .filter(({ wanted, reach }) => reach === 'within' || wanted.workload !== undefined)
    .flatMap(({ wanted }) => listDetachedRemovals(wanted, exceptions, namespace))
    .map((wanted): Withdrawal => ({ wanted, reach: 'same' }));
  return {
    ...edit,
    granted: edit.granted.flatMap((each) => detachShellCommands(each, exceptions, namespace)),
    withdrawals: [...edit.withdrawals, ...further],
  };
}

function findEffect(
  source: RuleSource,
  stored: KubeObject,
  { isEverywhere = false }: RuleUpdate,
  edit: RuleEdit,
): RuleEffect {
  const change = toChange(source, edit);
  return {
    edit,
    change,
    edited: change(source.object),
    reach: isEverywhere ? 'all' : 'namespace',
    flattened: withChanges(source, stored, edit.written),
  };
}

/**
 * Compares the policy before and after the update, and returns the warnings and what is removed from exceptions.
 * @throws PluginError if the update cannot have the effect that the user wants
 */
function reviewEffect(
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
function warnOfRemainingRecordings(source: RuleSource, { edit, edited, reach }: RuleEffect): Note[] {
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

function awaitEffect(source: RuleSource, stored: KubeObject, { edit, change }: RuleEffect): Wait {
  const { target, handle } = source;
  // Normally, watch the object that was written (`handle`). If the user may not read the cluster policy, watch its copy
  // in the namespace (`target`) instead.
  const awaited = source.object === stored ? target : handle;
  const exceptions = [...edit.granted, ...edit.withdrawals.map(({ wanted }) => wanted)];
  const scopes = edit.plain.length === 0 && exceptions.length > 0 ? exceptions : undefined;
  return awaitEdit({ policy: target, source: awaited, change, scopes });
}

/**
 * Warns of the violations that an update deletes, and of the recorded shell commands that it starts to deny. It is
 * normal that allowing a program deletes its violation, so the first warning lists only the violations that may be
 * evidence of an attack.
 */
async function warnOfRecords(
  { reader }: Connection,
  source: RuleSource,
  edited: KubeObject,
  reach: 'namespace' | 'all',
): Promise<Note[]> {
  const { name } = source.handle;
  const managed = reach === 'all' ? await listCopies(reader, name) : undefined;
  const { spec } = toChangedPolicy(source, edited, 'namespace').policy;
  const lost = managed
    ? findLostCopies(managed, name, () => clusterPolicyOf(edited))
    : findLost(source.policy, spec);
  const changes = managed
    ? listCopyChanges(managed, clusterPolicyOf(edited))
    : [[source.policy, spec] as const];
  return [...describeLost(findEvidence(lost, spec)), ...(await warnOfChanges(reader, changes))];
}

/**
 * Whether a change is about a command. The report repeats an added command, because the user's own shell may have
 * changed its quotes or expanded a variable in it.
 */
function hasCommands({ settings }: RuleChange): boolean {
  return (settings.allowedShellCommands ?? settings.allowedCommands) !== undefined;
}

function isGrant({ verb }: RuleChange, { withdraws }: RuleUpdate): boolean {
  return verb === 'allow' && withdraws !== true;
}

/**
 * Sorts the changes into edits of the policy's own rules, new exceptions, and removals from exceptions.
 * @throws PluginError if a change would have to be an exception, but no exception can express it
 */
function toRuleEdit(
  source: RuleSource,
  stored: KubeObject,
  update: RuleUpdate,
  request: RuleRequest,
): RuleEdit {
  const { exception = {}, isEverywhere = false, withdraws = false, addsContainer = false } = update;
  const changes = request.changes.map((each) => ({ ...each, addsContainer }));
  const isManaged = managerOf(source.policy) !== undefined;
  const hasEnd = exception.until !== undefined;
  const isPlain = ({ scope }: RuleChange) => !isManaged && !hasEnd && !withdraws && scope === undefined;
  const isPossible = ({ verb }: RuleChange) => verb === 'allow' || (verb === 'deny' && !hasEnd);
  if (!changes.every((each) => isPlain(each) || isPossible(each))) throw onlyAdds(source);

  const place = isEverywhere ? {} : { namespace: source.target.namespace };
  const grants = changes.filter((each) => isGrant(each, update) && !isPlain(each));
  // If the policy's own rules already allow what the user asks for, an exception is normally unnecessary. Write one
  // anyway if it has an end time, if it applies in all namespaces, or if an existing exception may override those
  // rules.
  const { changed } = editPolicy(stored, grants);
  const excepted = grants.filter(
    ({ container }) => hasEnd || isEverywhere || changed.has(container) || isOverridden(source, container),
  );
  const { since, ...lasting } = exception;
  // An exception with `--for` is marked as temporary, which stores it in the policy's metadata instead of its spec. The
  // exceptions of a trial are never marked, and stay in the spec.
  const common =
    since !== undefined && source.part === 'enforced' ? { ...exception, temporary: true as const } : lasting;
  const removals = changes.filter(({ verb }) => withdraws || verb === 'deny');
  return {
    plain: changes.filter(isPlain),
    written: changes.filter((each) => isPlain(each) || isGrant(each, update)),
    excepted,
    granted: toExceptions(excepted, { ...place, ...common }),
    withdrawals: toExceptions(removals, place).map((wanted) => ({
      wanted,
      reach: withdraws ? 'same' : 'within',
    })),
  };
}

/**
 * Returns whether an exception for this container has a setting that is not a list, such as `drift: Deny`. Such a
 * setting may override the value in the policy's rules, whereas a list only adds to them.
 */
function isOverridden({ policy }: RuleSource, container: string): boolean {
  return (policy.spec.exceptions ?? []).some(({ container: own = OTHER_CONTAINERS, executables }) => {
    const switches = Object.values(withoutServerDefault(executables)).filter(
      (each) => typeof each === 'string',
    );
    return own === container && switches.length > 0;
  });
}

function onlyAdds({ handle, target }: RuleSource): PluginError {
  if (handle === target)
    return new PluginError(
      'this change would be written as an exception, and an exception can only add to the rules',
    );
  return new PluginError(
    `this command writes exceptions, and an exception can only add to the rules of ${handle.title}`,
    prose`to change the rules themselves: ${kubectl`edit clusterworkloadpolicy ${handle.name}`}`,
  );
}

function toChange({ part, target }: RuleSource, { plain, granted, withdrawals }: RuleEdit): Change {
  const lasting = toExceptions(
    plain.filter(({ verb }) => verb === 'allow'),
    { namespace: target.namespace },
  );
  const editExceptions: ExceptionEdit = (exceptions) => {
    let result = adding(granted)(withdrawing(withdrawals)(exceptions));
    // A path or another rule that is now added permanently may already be in a temporary exception for the same
    // containers. Remove it from that exception.
    for (const { executables = {}, ...scope } of lasting)
      result = withdrawSettings(result, executables, (each) => isTemporary(each) && isSameScope(each, scope));
    return result;
  };
  return (object) => {
    const ofRules = plain.length === 0 ? undefined : editPolicy(object, plain);
    const edited = ofRules !== undefined && ofRules.changed.size > 0 ? ofRules.object : undefined;
    return toExceptionChange(editExceptions, part)(edited ?? object) ?? edited;
  };
}

/**
 * Returns the policy as if the changes were made in its own rules, ignoring any limit to a workload or an image. The
 * result serves only to compute warnings and the report.
 */
function withChanges(
  { policy, target }: RuleSource,
  stored: KubeObject,
  changes: readonly RuleChange[],
): WorkloadPolicy {
  // In a cluster policy, a change for the container name `*` becomes an exception for all containers. That includes the
  // containers with rules of their own, so apply the change to each of those too.
  const forAll =
    managerOf(policy) === undefined ? [] : changes.filter(({ container }) => container === OTHER_CONTAINERS);
  const spread = forAll.flatMap((each) =>
    Array.from(policy.spec.rulesByContainer.keys(), (container) => ({ ...each, container })),
  );
  return validValue(
    parseWorkloadPolicy({ ...editPolicy(stored, [...changes, ...spread]).object, status: undefined }),
    (problems) => new PluginError(`${target.title}: ${problems}`),
  );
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

function describeUnchanged(title: string, { unchanged }: RuleRequest, notes: readonly Note[]): string {
  if (unchanged !== undefined) return `${title} is unchanged: ${unchanged}.`;
  return notes.some(isWarning) ? `${title} is unchanged.` : `No changes required for ${title}.`;
}

/**
 * Returns the lines that report how each container's rules change. `added` lists what was added, and a real run prints
 * it if the plugin chose the paths (`listsEntries`), or if a command was added. A dry run prints `result`, which lists
 * each change. For a change of the policy's own rules, `result` also shows the resulting rules.
 */
function describeEntries(stored: KubeObject, after: WorkloadPolicy, { plain, excepted }: RuleEdit) {
  const rules = allRules(after.spec);
  const listAdded = (changes: readonly RuleChange[]) =>
    Array.from(
      editPolicy(stored, changes).changed,
      ([container, entries]) => `${container}: added ${entries.join(', ')}`,
    );
  const ofRules = [...listDifferences(stored, plain)].flatMap(([container, byVerb]) => [
    `${container}: ${Array.from(byVerb, ([verb, entries]) => `${verb} ${entries.join(', ')}`).join('; ')}`,
    `  resulting rules: ${formatEntries(rules.get(container)?.executables)}`,
  ]);
  const ofExceptions = excepted.map(
    ({ container, settings }) => `${container}: add ${formatEntries(settings)}`,
  );
  return {
    added: listAdded([...plain, ...excepted].filter(({ verb }) => verb === 'allow')),
    result: [...ofRules, ...new Set(ofExceptions)],
  };
}

/** Returns the paths and settings that really change, grouped by container and then by "add", "remove" or "set". */
function listDifferences(stored: KubeObject, changes: readonly RuleChange[]) {
  const differences = new Map<string, Map<string, string[]>>();
  let current = stored;
  for (const change of changes) {
    const { object, changed } = editPolicy(current, [change]);
    current = object;
    const verb = DIFFERENCE_VERBS.get(change.verb) ?? 'set';
    for (const [container, entries] of changed) {
      differences
        .getOrInsertComputed(container, () => new Map())
        .getOrInsert(verb, [])
        .push(...entries);
    }
  }
  return differences;
}

/**
 * Writes the change to the policy or to its cluster policy. If the user may not change the cluster policy, it prints
 * the new exceptions as YAML to pass to an administrator, and throws a PluginError.
 */
async function writeSource(
  { handle, target, part }: RuleSource,
  change: Change,
  granted: readonly PolicyException[],
  terminal: Terminal,
): Promise<KubeObject> {
  if (handle === target) return await handle.update(change);
  const written = await handle.update(change).catch(ignoreForbidden);
  if (written !== undefined) return written;
  const problem = `you may not change ${handle.title}`;
  if (granted.length === 0) throw new PluginError(problem, 'ask an administrator to run the same command');
  const exceptions = granted.map(({ temporary: _stored, since: _since, ...exception }) => exception);
  terminal.write(yamlText(part === 'trial' ? { trial: { exceptions } } : { exceptions }));
  throw new PluginError(
    problem,
    'ask an administrator to add the exceptions above to the spec of that cluster policy',
  );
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

/**
 * Formats the rules of a container as one line. The allowed paths and patterns come first, followed by the other
 * fields, such as `drift: Deny`.
 */
function formatEntries(settings: Settings = {}): string {
  const { allowed = [], allowedPatterns = [], foreignRoot, otherMountNamespaces, ...others } = settings;
  const more: [string, unknown][] = Object.entries(others);
  if (otherMountNamespaces === 'unchecked') more.push(['otherMountNamespaces', otherMountNamespaces]);
  const entries: string[] = [...allowed, ...allowedPatterns];
  if (foreignRoot === 'Allow') entries.push(HOST_FILES);
  const parts = [entries.join(', '), ...more.map(([name, value]) => formatSettings({ [name]: value }))];
  return parts.filter((part) => part !== '').join('; ') || '(nothing is allowed)';
}
