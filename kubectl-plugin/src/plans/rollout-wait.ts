// Waits until Kubernetes has replaced the pods of a workload whose policy label has changed. If the rollout does not
// finish, the error says why.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, EVENTS } from '@runtime-enforcer/kube/resource-path';
import { kubectl, plugin } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { type Event, labelsOf, type Pod, textsOf, type Workload } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Connection } from '../cluster/connection.ts';
import { ignoreForbidden, listObjects, objectAt, PODS } from '../cluster/objects.ts';
import { templatePolicy, type WorkloadName, type WorkloadResource } from '../cluster/workloads.ts';
import { shortList } from '../output/named.ts';
import { hasRollouts, progressOf } from '../model/rollout-progress.ts';
import { findStall } from './stalled-rollout.ts';
import type { Progress, Wait } from './plan.ts';
import { UNDONE_REMEDY } from './waits.ts';
import { Namespace } from '../model/namespace.ts';

/**
 * How long the command at least watches a changed policy label. An operator that owns the workload may restore the old
 * label, and a fast rollout can finish before that happens.
 */
const MIN_LABEL_AGE_MS = 1_400;

/**
 * Returns a step that waits until all pods of a workload name the policy, and the new pods are available. The step
 * fails if the pod template no longer has the wanted label. For a kind without rollouts, such as a CronJob, only the
 * template is checked.
 * @param policy the name of the policy, or undefined after the label was removed. Pods that still have the label at the
 *   end of the rollout then cause only a warning.
 */
export function awaitPods(
  connection: Connection,
  { resource, name }: WorkloadName,
  policy: string | undefined,
): Wait {
  const { namespace, title, get } = objectAt(connection, resource, name);
  const remedy = prose`the pod template is changed, so Kubernetes continues the rollout. To follow it: ${kubectl`rollout status ${resource.singular}/${name} -n ${namespace}`}`;
  const timedOut = `${title}: timed out waiting for the rollout`;
  const timeout = new PluginError(timedOut, remedy);
  const explain = async (message: string, object: Workload): Promise<PluginError> => {
    const [pods, failedCreations] = await Promise.all([
      listOwnPods(connection, resource, object),
      listFailedCreations(connection, resource, object),
    ]);
    const stall = findStall({ resource, object, policy, pods, failedCreations });
    if (stall === undefined) return new PluginError(message, remedy);
    return new PluginError(`${message}, because ${stall.cause}`, stall.remedy);
  };
  let hadFailed = false;
  let isRecent = false;
  return {
    async check({ isLast, waitedMs }) {
      const object = await get();
      const label = templatePolicy(object, resource);
      if (label !== policy) {
        const what = label === undefined ? 'removed again' : `set to ${quote(label)} again`;
        throw new PluginError(`${title}: the policy label of its pod template was ${what}`, UNDONE_REMEDY);
      }
      const { total, updated, available, isDone, hasFailed } = progressOf(object, resource);
      // An operator may restore the old label shortly after the command has changed it, so keep watching for
      // `MIN_LABEL_AGE_MS`. That is needed only if the label has changed recently. If the workload has pods and its
      // rollout is already complete at the first check, the label is older.
      isRecent ||= !isDone || total === 0 || !hasRollouts(resource);
      if (isRecent && waitedMs < MIN_LABEL_AGE_MS && !isLast)
        return { pending: 'checking that no operator restores the previous label', timeout };
      if (!hasRollouts(resource)) return { done: [] };
      // The failure of an earlier rollout stays in the status until the new one makes progress. So give up only if two
      // checks in a row show a failure.
      if (hasFailed && hadFailed && !isDone)
        throw await explain(`${title}: the rollout exceeded its progress deadline`, object);
      hadFailed = hasFailed;
      if (!isDone) {
        const pending =
          updated < total
            ? `${updated} of ${total} pods are new`
            : `${available} of ${total} new pods are available`;
        return { pending, timeout: isLast ? await explain(timedOut, object) : timeout };
      }

      const others = (await listOwnPods(connection, resource, object))
        .filter((pod) => !pod.metadata.deletionTimestamp && labelsOf(pod).get(POLICY_LABEL) !== policy)
        .map(({ metadata }) => metadata.name);
      return describeFinishedRollout({ title, total, policy }, others);
    },
  };
}

/** Lists the unfinished pods of a workload. The list is empty if the user may not list pods. */
export async function listOwnPods(
  { client, namespace }: Connection,
  { kind }: WorkloadResource,
  workload: Workload,
): Promise<readonly Pod[]> {
  const selector = Array.from(textsOf(workload.spec?.selector?.matchLabels), (pair) => pair.join('=')).join();
  const pods = await listObjects(client, PODS, namespace, selector).catch(ignoreForbidden);
  return new Namespace({ name: namespace, pods }).workload({ kind, name: workload.metadata.name }).pods;
}

async function listFailedCreations(
  { client, namespace }: Connection,
  { kind }: WorkloadResource,
  { metadata }: Workload,
): Promise<readonly Event[]> {
  const path = collectionPath(EVENTS, namespace);
  const query = { fieldSelector: `involvedObject.kind=${kind},reason=FailedCreate` };
  const listed = await listAllPages(client, { path, query }).catch(ignoreForbidden);
  const events = (listed?.objects ?? []) as readonly Event[];
  return events.filter(({ involvedObject }) => involvedObject.uid === metadata.uid);
}

/**
 * Decides whether the wait is over, once Kubernetes reports the workload's rollout as complete. After `bind`, the wait
 * continues while some pods lack the policy label. After `unbind`, the wait ends, and a warning names the pods that
 * still have the label.
 * @param others the names of the pods whose policy label is not the wanted one
 */
function describeFinishedRollout(
  {
    title,
    total,
    policy,
  }: { readonly title: string; readonly total: number; readonly policy: string | undefined },
  others: readonly string[],
): Progress {
  const names = shortList(others, plugin`status --pods`);
  if (others.length > 0 && policy !== undefined) {
    const pending = prose`these pods do not name policy ${quote(policy)}: ${names}`;
    const advice =
      'delete those pods. If the new pods lack the policy label too, find the admission webhook that changes the label';
    return { pending, timeout: new PluginError(prose`${title}: ${pending}`, advice) };
  }
  let result = `all ${total} pods are new`;
  if (total === 0) result = 'it has no pods';
  if (total === 1) result = 'its pod is new';
  const warning = prose`these pods still name a policy: ${names}. If a policy of the workload has spec.binding.autoBind, every new pod gets the policy label again.`;
  return { notes: others.length > 0 ? [{ warning }] : [], done: [`${title}: ${result}.`] };
}
