import {
  containsScope,
  isSameScope,
  withdrawSettings,
  settingsIn,
  isTemporaryMonitor,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { splitSettings, hasNoSettings } from '@runtime-enforcer/api/resources/rule-settings';
import { describeException, formatSettings } from '@runtime-enforcer/api/policy/setting-texts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  objectAt,
  POLICIES,
  policyOf,
  anyPolicyOf,
} from '../../cluster/objects.ts';
import {
  type ExceptionEdit,
  namespacedExceptions,
  toExceptionChange,
} from '../../rules/policy-exceptions.ts';
import { describeWithdrawal } from '../../views/exceptions/withdrawal-effect.ts';
import { type Plan, reporting } from '../plan.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { listCopies } from '../../cluster/policy-lookup.ts';
import { listCopyChanges, toSpecChange } from '../changes.ts';

/** A request to remove paths or other rules from certain exceptions, such as the exceptions for one workload. */
export interface Withdrawal {
  /**
   * The request, in the form of an exception. Its namespace, workload, image and container select the exceptions to
   * edit, and its `executables` say what to remove from them.
   */
  readonly wanted: PolicyException;
  /**
   * Says which exceptions are edited. `same` selects those that name the same namespace, workload, image and container
   * as `wanted`. `within` needs the same namespace and container too, but also selects an exception that names a
   * workload or an image where `wanted` names none. Exceptions that have ended are never edited.
   */
  readonly reach: 'same' | 'within';
}

function isReached({ wanted, reach }: Withdrawal, exception: PolicyException): boolean {
  if (hasEnded(exception, clusterNowMs())) return false;
  if (reach === 'same') return isSameScope(wanted, exception);
  const isSamePlace = exception.namespace === wanted.namespace && exception.container === wanted.container;
  return isSamePlace && containsScope(wanted, exception);
}

export function withdrawing(withdrawals: readonly Withdrawal[]): ExceptionEdit {
  return (exceptions) => {
    let remaining = exceptions;
    for (const withdrawal of withdrawals) {
      const { executables = {} } = withdrawal.wanted;
      remaining = withdrawSettings(remaining, executables, (each) => isReached(withdrawal, each));
    }
    return remaining;
  };
}

/**
 * Returns a phrase for each exception from which something is removed. The phrase names the removed paths or other
 * rules, followed by "from the exception for" and the containers that the exception covers.
 */
export function describeWithdrawn(
  exceptions: readonly PolicyException[],
  withdrawals: readonly Withdrawal[],
): string[] {
  const phrases: string[] = [];
  for (const withdrawal of withdrawals) {
    for (const exception of exceptions.filter((each) => isReached(withdrawal, each))) {
      const { common } = splitSettings(settingsIn(exception), withdrawal.wanted.executables);
      if (!hasNoSettings(common))
        phrases.push(`${formatSettings(common)} from the exception for ${describeScope(exception)}`);
    }
  }
  return phrases;
}

/** Identifies one exception that the user has picked from a list. */
export interface NamedException {
  /** The namespace of the policy that holds the exception. Absent for a cluster policy. */
  readonly namespace?: string | undefined;
  readonly name: string;
  readonly trial?: boolean | undefined;
  /** The {@link exceptionKey} that identifies the exception within its policy. */
  readonly key: string;
}

/** Returns a plan to remove one exception entirely. Throws a PluginError if the policy no longer has that exception. */
export async function planExceptionRemoval(
  { client, reader }: Connection,
  named: NamedException,
): Promise<Plan> {
  const { namespace, name, key } = named;
  const target = objectAt(
    { client, namespace: namespace ?? '' },
    namespace === undefined ? CLUSTER_POLICIES : POLICIES,
    name,
  );
  const object = await target.get();
  const keyOf = ({ namespace: own, ...others }: PolicyException) =>
    exceptionKey(namespace === undefined && own !== undefined ? { namespace: own, ...others } : others);
  const part = named.trial === true ? 'trial' : 'enforced';
  let exceptions: readonly PolicyException[];
  if (namespace !== undefined) exceptions = namespacedExceptions(policyOf(object));
  else if (part === 'trial') exceptions = clusterPolicyOf(object).spec.trial?.exceptions ?? [];
  else ({ exceptions } = clusterPolicyOf(object).spec);
  const exception = exceptions.find((each) => keyOf(each) === key);
  if (exception === undefined) throw new PluginError(`${target.title} no longer has this exception`);
  const change = toExceptionChange((all) => all.filter((each) => keyOf(each) !== key), part);
  const what = `the exception of ${target.title} for ${describeScope(exception)}: ${describeException(exception)}`;
  const edited = change(object) ?? object;
  const after = anyPolicyOf(edited);
  const harmless = `Nothing will be denied in ${describeScope(exception)}`;
  let effect = describeWithdrawal(exception, after, clusterNowMs());
  if (part === 'trial') effect = `${harmless} until the trial is adopted.`;
  const copies = namespace === undefined ? await listCopies(reader, name, exception.namespace) : undefined;
  if (copies?.length === 0) effect = `${harmless}, because the policy does not apply there.`;
  const policies =
    namespace === undefined
      ? listCopyChanges(copies ?? [], { before: clusterPolicyOf(object), after: clusterPolicyOf(edited) })
      : [toSpecChange(policyOf(object), policyOf(edited).spec)];
  return {
    notes: [effect],
    changes: { reader, policies, isPause: isTemporaryMonitor(exception) },
    steps: [{ write: async () => await target.update(change), ...reporting('Withdrew', 'withdraw', what) }],
  };
}
