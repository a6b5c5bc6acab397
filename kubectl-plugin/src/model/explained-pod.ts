// Finds the pod and the container that the operand of `explain` stands for, also if the pod no longer exists.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isReadable, mayBindAnyPod } from '@runtime-enforcer/api/resources/policy-outline';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { PodWorkload, WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { objectNameError } from '@runtime-enforcer/api/schema/kubernetes-name';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { Pod } from '../base/kube-types.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  ignoreForbidden,
  objectAt,
  PODS,
  POLICIES,
  policyOf,
  UNREADABLE_REMEDY,
} from '../cluster/objects.ts';
import { findWorkloadOf, readPodOwners } from '../cluster/pod-owners.ts';
import { listPolicies } from '../cluster/policy-lookup.ts';
import { containerNames, splitTypeAndName } from '../cluster/workloads.ts';
import { recordsOf } from '../evidence/links.ts';
import { findWorkloadPod, resolveWorkload } from './workload-names.ts';

const DEFAULT_CONTAINER = 'kubectl.kubernetes.io/default-container';

export interface ExplainedPod {
  readonly pod: Pod;
  /** The workload that the pod belongs to. It is undefined if the pod no longer exists. */
  readonly podWorkload?: PodWorkload;
  /** The workload that the user asked about, such as `deploy/web`. It is absent if the user named a pod. */
  readonly workload?: WorkloadReference;
}

/**
 * Validates the POD operand of `explain`, and returns a function that fetches the pod. Throws a UsageError for an
 * invalid operand. If the operand names a workload, the function returns its newest scheduled pod, or else its pod
 * template or an unscheduled pod. If the pod or workload no longer exists, the function tries {@link recallPod}.
 */
export function parseSubject(operand: string) {
  const podName = operand.replace(/^(pod|pods|po)\//, '');
  const isWorkload = podName.includes('/');
  if (isWorkload) splitTypeAndName(operand);
  else if (objectNameError(podName, []) !== undefined)
    throw new UsageError(`invalid pod name ${quote(podName)}`);
  return async (connection: Connection, note: (line: string) => void): Promise<ExplainedPod> => {
    if (isWorkload) {
      try {
        const { pod, podWorkload } = await findWorkloadPod(connection, operand);
        return { pod, podWorkload, workload: podWorkload };
      } catch (error) {
        if (!(error instanceof PluginError)) throw error;
        const workload = await resolveWorkload(operand, () => Promise.resolve(connection));
        const isOwn = (each: ViolationRecord) =>
          each.workloadKind === workload.kind && each.workloadName === workload.name;
        const pod = await recallPod(connection, operand, isOwn, note);
        if (pod === undefined) throw error;
        return { pod, workload };
      }
    }
    const { find, get } = objectAt(connection, { ...PODS, kind: 'Pod' }, podName);
    const pod = await find();
    const isOwn = (each: ViolationRecord) => each.podName === podName;
    if (pod === undefined)
      return { pod: (await recallPod(connection, `pod ${podName}`, isOwn, note)) ?? (await get()) };
    return { pod, podWorkload: findWorkloadOf(pod, await readPodOwners(connection.reader, [pod])) };
  };
}

/**
 * Builds a stand-in for a pod that no longer exists, from the violations that the policies recorded for that pod. The
 * stand-in has only the pod's name, its policy label and the names of its containers. `isOwn` selects the pod's
 * violations. Returns undefined if there are none.
 */
async function recallPod(
  connection: Connection,
  title: string,
  isOwn: (record: ViolationRecord) => boolean,
  note: (line: string) => void,
): Promise<Pod | undefined> {
  const found = (await readPolicies(connection, undefined, () => undefined)).flatMap((policy) =>
    recordsOf(policy)
      .filter(isOwn)
      .map((record) => ({ ...record, policy })),
  );
  const name = found[0]?.podName;
  if (name === undefined) return undefined;
  note(
    `warning: ${title} no longer exists, so its labels are unknown. The answer considers a policy that a label had bound only if that policy has a violation of the pod`,
  );
  const own = found.find(({ policy }) => !isImplicit(policy))?.policy.metadata.name;
  const names = new Set(found.map(({ containerName }) => containerName));
  const labels = own === undefined ? {} : { [POLICY_LABEL]: own };
  return { metadata: { name, labels }, spec: { containers: Array.from(names, (each) => ({ name: each })) } };
}

/**
 * Returns the policies of the namespace. If the user may not list them, returns only the policy called `named`. Throws
 * a PluginError if a policy that may apply to the pod cannot be parsed.
 */
export async function readPolicies(
  { reader, namespace }: Connection,
  named: string | undefined,
  note: (line: string) => void,
): Promise<readonly WorkloadPolicy[]> {
  const policies = await listPolicies(reader, namespace).catch(ignoreForbidden);
  if (policies !== undefined) {
    for (const policy of policies.filter((each) => !isReadable(each))) {
      const cause = policy.unreadable?.cause ?? '';
      if (policy.metadata.name === named || isImplicit(policy) || mayBindAnyPod(policy))
        throw new PluginError(`the answer is not confirmed: ${cause}`, UNREADABLE_REMEDY);
      note(escapeUnprintable(`warning: ${cause}. That policy does not apply to this pod`));
    }
    return policies.filter(isReadable);
  }
  note(
    "warning: you may not list policies, so the namespace's default and policies for all pods are not considered",
  );
  if (named === undefined || objectNameError(named, []) !== undefined) return [];
  const object = await objectAt({ client: reader, namespace }, POLICIES, named).find();
  return object === undefined ? [] : [policyOf(object)];
}

export function containerOf(pod: Pod, wanted: string | undefined, note: (line: string) => void): string {
  const names = containerNames(pod);
  if (wanted !== undefined) {
    if (names.includes(wanted)) return wanted;
    throw new PluginError(
      `container ${quote(wanted)} not found in pod ${quote(pod.metadata.name)}`,
      `valid containers: ${names.map(escapeUnprintable).join(', ')}`,
    );
  }
  const annotated = pod.metadata.annotations?.[DEFAULT_CONTAINER];
  const main = pod.spec?.containers.map(({ name }) => name) ?? [];
  const chosen = main.find((name) => name === annotated) ?? main[0];
  if (chosen === undefined) throw new PluginError(`pod ${quote(pod.metadata.name)} has no containers`);
  if (names.length > 1) {
    note(escapeUnprintable(`Defaulted container ${chosen} out of: ${names.join(', ')} (select one with -c)`));
  }
  return chosen;
}
