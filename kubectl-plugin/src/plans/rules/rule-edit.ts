// Turns the request of `policy allow`, `policy deny` or `policy set` into an edit of a policy. A permanent change for
// every pod goes into the policy's own rules. An added rule becomes an exception if it has an end time, if it is limited
// to a workload or an image, or if the policy is the copy of a cluster policy. A removed rule is also taken out of the
// matching exceptions.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isSameScope, withdrawSettings } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { kubectl } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasNoSettings, withoutServerDefault } from '@runtime-enforcer/api/resources/rule-settings';
import { isTemporary } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PluginError, validValue } from '../../base/plugin-error.ts';
import type { Note } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { type Change, ignoreForbidden, policyOf } from '../../cluster/objects.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import {
  adding,
  type ExceptionEdit,
  toExceptionChange,
  toExceptions,
} from '../../rules/policy-exceptions.ts';
import { editPolicy, type RuleChange } from '../../rules/rule-edits.ts';
import type { Shortfall } from '../plan.ts';
import { findMissingDefaultRules } from '../policies/default-rules.ts';
import { type RuleSource, toChangedPolicy } from './rule-source.ts';
import { type Withdrawal, withdrawing } from './withdrawal.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';
import { detachShellCommands, listDetachedRemovals, shellCommandsIn } from '../../rules/only-container.ts';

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
export interface RuleEdit {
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
export interface RuleEffect {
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

/**
 * Sorts the changes into edits of the policy's own rules, new exceptions, and removals from exceptions.
 * @throws PluginError if a change would have to be an exception, but no exception can express it
 */
export function toRuleEdit(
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
 * Adds default rules to an edit that sets `drift: Deny` in a learned policy which has none. Otherwise a new name of the
 * container would end that protection. Any other edit is returned as it is.
 */
export async function addDefaultRules(
  { reader }: Connection,
  stored: KubeObject,
  edit: RuleEdit,
): Promise<RuleEdit> {
  if (!edit.plain.some(({ verb, settings }) => verb === 'allow' && settings.drift === 'Deny')) return edit;
  const edited = policyOf(editPolicy(stored, edit.plain).object);
  const others = await listPolicies(reader, edited.metadata.namespace).catch(ignoreForbidden);
  const settings = findMissingDefaultRules(edited, others);
  if (settings === undefined) return edit;
  const added: RuleChange = { verb: 'allow', container: OTHER_CONTAINERS, settings, addsContainer: true };
  return { ...edit, plain: [...edit.plain, added], written: [...edit.written, added] };
}

/** Redirects changes of shell commands to the exception that names no container, for workloads with one container. */
export async function fitToOnlyContainers(
  { reader }: Connection,
  source: RuleSource,
  edit: RuleEdit,
): Promise<RuleEdit> {
  const requests = [...edit.granted, ...edit.withdrawals.map(({ wanted }) => wanted)];
  if (requests.every((each) => hasNoSettings(shellCommandsIn(each)))) return edit;
  const namespace = await readNamespace(reader, source.policy.metadata.namespace, PODS_AND_OBJECTS);
  const { exceptions } = toChangedPolicy(source, source.object, 'namespace');
  const detached = edit.withdrawals
    // `--for 0` without a workload ends only the exception without a workload.
    .filter(({ wanted, reach }) => reach === 'within' || wanted.workload !== undefined)
    .map(({ wanted }) => listDetachedRemovals(wanted, exceptions, namespace));
  const further = detached
    .flatMap(({ removals }) => removals)
    .map((wanted): Withdrawal => ({ wanted, reach: 'same' }));
  const granted = edit.granted.flatMap((each) => detachShellCommands(each, exceptions, namespace));
  return {
    ...edit,
    granted: [...granted, ...detached.flatMap(({ kept }) => kept)],
    withdrawals: [...edit.withdrawals, ...further],
  };
}

export function findEffect(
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

export function isGrant({ verb }: RuleChange, { withdraws }: RuleUpdate): boolean {
  return verb === 'allow' && withdraws !== true;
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

export function onlyAdds({ handle, target }: RuleSource): PluginError {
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
