// Builds the plan of `unprotect cluster --for`, which switches a cluster policy to monitor mode for a limited time. One
// temporary exception covers all namespaces, including those that are created while it lasts.
import { mapInParallel } from '@runtime-enforcer/api/base/parallel';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { setTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { isClusterPause, temporaryDigestOf } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { toUpdatedSpec } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { prose } from '../../base/prose.ts';
import { plugin } from '../../base/command.ts';
import { clusterNow, clusterNowMs } from '../../base/cluster-clock.ts';
import { describeEnd } from '../../base/duration.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  type Change,
  CLUSTER_POLICIES,
  clusterPolicyOrOutlineOf,
  objectAt,
  type ObjectHandle,
  POLICIES,
} from '../../cluster/objects.ts';
import { shortList } from '../../output/named.ts';
import { toTemporaryChange } from '../../rules/policy-exceptions.ts';
import { type Plan, reporting, saying, type Wait, type Write } from '../plan.ts';
import { toCopyChange, toUpdatedCopy } from '../policy-copies.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import { awaitClusterPolicy, UNDONE_REMEDY } from '../waits.ts';
import { isControllerDown } from '../../cluster/components.ts';
import { listCopies } from '../../cluster/policy-lookup.ts';
import { withoutFutileWaits } from './break-glass.ts';
import { findRemainingDenials } from './remaining-denials.ts';
import { type MonitorRequest, toOpening } from './monitor-request.ts';
import { describeCopyPermission } from './policy-opening.ts';
import { toSpecChange } from '../changes.ts';

const PARALLEL_COPIES = 10;

/** Returns a plan to start or extend the temporary monitor mode of a cluster policy, or with `--for 0` to end it. */
export async function planClusterPause(
  connection: Connection,
  name: string,
  request: MonitorRequest,
): Promise<Plan> {
  const target = objectAt(connection, CLUSTER_POLICIES, name);
  const { reader } = connection;
  const { title } = target;
  const existing = await target.find();
  const current = (existing ? clusterPolicyOrOutlineOf(existing).spec.exceptions : []).filter(
    (each) => isClusterPause(each) && !hasEnded(each, clusterNowMs()),
  );
  const opening = toOpening(request, clusterNow(), current);
  const { until } = opening;
  const change = toTemporaryChange((exceptions) => setTemporaryMonitor(exceptions, opening, clusterNowMs()));
  const edited = existing && (change(existing) ?? existing);
  const update = (policy: WorkloadPolicy) =>
    edited !== undefined && managerOf(policy) === name ? toUpdatedCopy(policy, edited) : policy;
  const findShortfall = async () => await findRemainingDenials(reader, { kind: 'cluster' }, update);
  const checked = until === undefined ? {} : { findShortfall };
  if (existing === undefined) return { steps: [saying(`${title} does not exist.`)], ...checked };

  const write = async () => await target.update(change);
  const isMissing: Change = (object) => (hasEnded(opening, clusterNowMs()) ? undefined : change(object));
  const following = [planCopies(target), awaitPause(target, isMissing)];
  if (until !== undefined) {
    const what = `${title} to monitor mode in all its namespaces until ${describeEnd(until, clusterNowMs())}`;
    const ending = plugin`unprotect ${clusterWords(name)} --for 0`;
    return await withoutFutileWaits(reader, {
      steps: [{ write, ...reporting('Switched', 'switch', what) }, ...following],
      next: [prose`The temporary monitor mode ends by itself. To end it now: ${ending}`],
      findShortfall,
    });
  }
  const report =
    current.length === 0
      ? saying(`${title} is not in temporary monitor mode as a whole.`)
      : { write, ...reporting('Ended', 'end', `the temporary monitor mode of ${title}`) };
  const copies = (await listCopies(reader, name)) ?? [];
  return await withoutFutileWaits(reader, {
    changes: { reader, policies: copies.map((copy) => toSpecChange(copy, update(copy).spec)), isPause: true },
    // An earlier run may have been interrupted, so update the copies even if the cluster policy is unchanged.
    steps: [report, ...following],
  });
}

/**
 * Returns the step that writes the temporary exceptions into the copies of the cluster policy. If that fails, a running
 * controller makes the same change a little later, so the step fails only while the controller is down.
 */
function planCopies({ client, title, get }: ObjectHandle): Write {
  async function write(): Promise<void> {
    const source = clusterPolicyOrOutlineOf(await get());
    const outdated = await listOutdatedCopies(client, source);
    await mapInParallel(outdated ?? [], PARALLEL_COPIES, async ({ metadata }) => {
      const copy = objectAt({ client, namespace: metadata.namespace }, POLICIES, metadata.name);
      await copy.update(toCopyChange(source)).catch(() => undefined);
    });
    if (outdated?.length === 0 || !(await isControllerDown(client))) return;
    const left = await listOutdatedCopies(client, source);
    if (left?.length === 0) return;
    const namespaces = left?.map(({ metadata }) => metadata.namespace) ?? ['its namespaces'];
    throw new PluginError(
      prose`the change of ${title} has not reached ${shortList(namespaces, plugin`policy list -A`)}, because no controller is ready, and the plugin could not update the policy's copies`,
      describeCopyPermission(),
    );
  }
  return { write, isDependent: true };
}

/** Lists the copies whose temporary exceptions differ from those of `source`. Undefined if listing is forbidden. */
async function listOutdatedCopies(client: Connection['client'], source: ClusterWorkloadPolicy) {
  return (await listCopies(client, source.metadata.name))?.filter(
    (copy) =>
      !isTrial(copy) && temporaryDigestOf(copy.spec) !== temporaryDigestOf(toUpdatedSpec(copy, source)),
  );
}

function awaitPause(target: ObjectHandle, isMissing: Change): Wait {
  const { check } = awaitClusterPolicy(target);
  return {
    async check(attempt) {
      if (isMissing(await target.get()) !== undefined)
        throw new PluginError(`the change of ${target.title} was undone`, UNDONE_REMEDY);
      const progress = await check(attempt);
      return 'done' in progress ? { ...progress, done: ['The nodes have loaded the change.'] } : progress;
    },
  };
}
