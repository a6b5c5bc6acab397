// Builds the plan of `policy protect` for a namespace that was deleted. The cluster policy has no copy there any more,
// so the command edits the exceptions of the cluster policy directly.
import { settingsIn, setScopeMode } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, type ExceptionScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { endUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { LIST_NAMES, LISTS } from '@runtime-enforcer/api/resources/rule-settings';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import type { Connection } from '../../cluster/connection.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  findObject,
  ignoreForbidden,
  objectAt,
} from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { type ExceptionEdit, toExceptionChange } from '../../rules/policy-exceptions.ts';
import { type Plan, reporting } from '../plan.ts';
import { awaitClusterPolicy } from '../waits.ts';

const PERMITTING_LISTS: ReadonlySet<string> = new Set([
  ...LIST_NAMES.filter((name) => LISTS[name].effect === 'permits'),
  'allowedCommands',
  'allowedShellCommands',
]);

/**
 * Returns a plan to remove the exceptions that a cluster policy still has for a deleted namespace. If `scope` names a
 * workload, image or container, only the exception that keeps it in monitor mode without an end time is ended. If
 * `scope` is empty, all exceptions of the namespace are removed, except those that may make the policy stricter.
 * Returns undefined if nothing would change, or if the namespace exists or cannot be looked up.
 */
export async function planDeletedNamespace(
  connection: Connection,
  name: string,
  scope: ExceptionScope,
): Promise<Plan | undefined> {
  const { client, namespace } = connection;
  const handle = objectAt(connection, CLUSTER_POLICIES, name);
  const stored = await handle.find().catch(ignoreForbidden);
  if (stored === undefined) return undefined;
  const isMissing = await findObject(
    client,
    { ...NAMESPACES, singular: 'namespace' },
    { name: namespace },
  ).then((found) => found === undefined, ignoreForbidden);
  if (isMissing !== true) return undefined;

  const isOwn = (each: PolicyException): boolean => each.namespace === namespace;
  const edit: ExceptionEdit = (all) =>
    Object.keys(scope).length > 0
      ? setScopeMode(all, { namespace, ...scope }, 'protect')
      : endUntilReady(all, isOwn).filter((each) => !isOwn(each) || mayRestrict(each));
  const { exceptions } = clusterPolicyOf(stored).spec;
  const changed = new Set(exceptions).difference(new Set(edit(exceptions)));
  if (changed.size === 0) return undefined;
  const change = toExceptionChange(edit);
  const subject = `${counted(changed.size, 'exception')} of the deleted namespace ${namespace} from ${handle.title}`;
  return {
    notes: Array.from(changed, (each) => `For ${describeScope(each)}: ${describeException(each)}`),
    steps: [
      { write: async () => await handle.update(change), ...reporting('Withdrew', 'withdraw', subject) },
      awaitClusterPolicy(handle, change),
    ],
  };
}

/**
 * Returns whether an exception may make the policy stricter. Such an exception is kept, so that a new namespace of the
 * same name never gets weaker rules.
 */
function mayRestrict(exception: PolicyException): boolean {
  return (
    exception.mode === 'protect' ||
    Object.keys(settingsIn(exception)).some((name) => !PERMITTING_LISTS.has(name))
  );
}
