import assert from 'node:assert/strict';
import { type Application, isServing } from '../../harness/images/application-clients.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import type { EnforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import type { ViolationLine } from '../../harness/runtime/enforcer.ts';
import { containerLog, containerOf, type Pod } from '../../harness/runtime/pod.ts';

const START_BUDGET_MS = 900_000;

/** The latest line for each path and caller. */
export async function violationsOf(
  { enforcer }: EnforcedSuite,
  { spec }: Pod,
): Promise<readonly ViolationLine[]> {
  const lines = (await enforcer.violations()).filter(({ podName }) => podName === spec.name);
  return [...new Map(lines.map((line) => [`${line.executablePath} ${line.caller ?? ''}`, line])).values()];
}

/** Waits until the container `main` serves. Fails with its log and its violations if it exits first. */
export async function mustServe(suite: EnforcedSuite, pod: Pod, application: Application): Promise<void> {
  const poll = async () => {
    if (await isServing(application)) return 'serves';
    const { status } = await suite.cri.call('ContainerStatus', { containerId: containerOf(pod, 'main').id });
    if (status.state !== 'CONTAINER_EXITED') return undefined;
    return `${await containerLog(pod, 'main')}${JSON.stringify(await violationsOf(suite, pod))}`;
  };
  assert.equal(await eventually(`${application.name} serves`, poll, START_BUDGET_MS), 'serves');
}
