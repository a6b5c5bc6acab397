// Keeps `promote` and `policy protect` from switching to protect mode if a container could then no longer start. The
// running pods would not be affected, so nobody would notice the problem before the next restart.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { listUnseenStarts } from '@runtime-enforcer/api/learning/learning-coverage';
import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import { plugin } from '../../base/command.ts';
import { type Denial, stopsContainer } from '../../forecast/forecast.ts';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { REPORT_DELAY_MS } from '../../evidence/observation.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { labelsOf, type Pod } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { findStartMs } from '../../forecast/workload-history.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';
import { forecastChanges } from '../denial-preview.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { refOfProposal } from '../../model/namespace.ts';

const INSIST = 'To switch to protect mode anyway, run the command with --yes.';

/**
 * Throws a PluginError if learning has observed a container of the proposal, but has not seen that container start. A
 * container that neither the workload's template nor one of its pods has any more does not count.
 */
export async function refuseUnseenStart(
  client: ApiClient,
  title: string,
  proposal: WorkloadPolicyProposal,
): Promise<void> {
  const { name, namespace } = proposal.metadata;
  let containers = listUnseenStarts(proposal.spec, proposal.status);
  if (containers.length === 0) return;
  const listed = await readNamespace(client, namespace, PODS_AND_OBJECTS);
  const { specs } = listed.workload(refOfProposal(proposal));
  if (listed.forbidden.length === 0 && specs.length > 0)
    containers = containers.filter((each) => specs.some((pod) => containerNames(pod).includes(each)));
  if (containers.length === 0) return;
  const restart =
    proposalWorkload(proposal) === undefined ? 'create the pod again' : 'replace a pod of the workload';
  const advice = `To complete the proposal, ${restart}, and then promote again. Or begin in monitor mode with the command below, which reports the missing programs and denies nothing.`;
  throw new PluginError(`${title} was not promoted, because ${describeUnseen(containers)}`, {
    text: `${advice} ${INSIST}`,
    onPage: advice,
    commands: [plugin`promote ${name} -n ${namespace} --deny-drift --mode monitor`],
  });
}

function describeUnseen(containers: readonly string[]): string {
  return `learning did not see the start of container ${containers.join(', ')}. The entrypoint may be missing from the allow-list, and in protect mode the container could then never start again`;
}

/**
 * Returns an error if the spec `next` would begin to deny the entrypoint of a container. Also returns an error if the
 * entrypoint is unknown, because neither learning nor monitor mode has seen the container start.
 */
export async function findEntrypointHarm(
  client: ApiClient,
  policy: WorkloadPolicy,
  next: WorkloadPolicySpec,
): Promise<PluginError | undefined> {
  const { name, namespace } = policy.metadata;
  const denied = (await forecastChanges(client, [[policy, next]])).filter(stopsContainer);
  if (denied.length > 0) {
    const advice = 'If the workload needs the entrypoint, allow it first. The command below shows how.';
    const commands = [plugin`violations -n ${namespace}`];
    return new PluginError(describeStopped(denied), {
      text: `${advice} ${INSIST}`,
      onPage: advice,
      commands,
    });
  }

  const modeOf = (spec: WorkloadPolicySpec, container: string) =>
    resolveRules(spec, { container }, AFTER_ALL_ENDS).mode;
  const unseen = listUnseenStarts(next, readLearnedCalls(policy)).filter(
    (container) => modeOf(next, container) === 'protect' && modeOf(policy.spec, container) !== 'protect',
  );
  const listed = await readNamespace(client, namespace, PODS_AND_OBJECTS);
  // If a pod has started under the policy, an entrypoint that the policy lacks would be among the violations.
  const hasStarted = (pod: Pod): boolean =>
    labelsOf(pod).get(POLICY_LABEL) === name &&
    (findStartMs(pod) ?? Infinity) + REPORT_DELAY_MS <= clusterNowMs();
  if (unseen.length === 0 || listed.pods === undefined || listed.pods.some(hasStarted)) return undefined;
  const advice =
    'First bind the workload while the policy is in monitor mode, and wait until a new pod has been ready for a few seconds. Monitor mode then reports the missing programs.';
  return new PluginError(describeUnseen(unseen), { text: `${advice} ${INSIST}`, onPage: advice });
}

/** Says which containers could not start any more, for a refusal. */
export function describeStopped(denied: readonly Denial[]): string {
  const entrypoints = denied.map(
    ({ exec, workload }) => `${exec.executablePath} (container ${exec.containerName} of ${workload.title})`,
  );
  return `protect mode would deny an entrypoint, so its container could never start again: ${[...new Set(entrypoints)].join(', ')}`;
}
