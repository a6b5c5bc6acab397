import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { eventually } from '../../harness/runner/eventually.ts';
import {
  areRecordsDue,
  type Check,
  checkExplain,
  checkRecords,
  checkViolationsView,
  STATE_CHECKS,
} from './checks.ts';
import { checkFileTools } from './file-checks.ts';
import {
  addFinding,
  attemptAll,
  CLUSTER_POLICIES,
  type Finding,
  isManaged,
  listPolicies,
  type PolicyObject,
  type Scene,
} from './scene.ts';

/** How long a tool may lag. Once a seed has failed, its further findings are not worth that wait. */
const LAG_MS = { passing: Number(process.env['RUNTIME_ENFORCER_LAG_SECONDS'] ?? 60) * 1_000, failed: 8_000 };
const POLL_MS = 400;

/** Notes a step. Then it makes all attempts, and compares every tool with their results. */
export async function checkStep(scene: Scene, step: string): Promise<void> {
  noteStep(scene, step);
  await awaitChanges(scene);
  await attemptAll(scene);
  const findings = [...(await converge(scene, [checkRecords])), ...(await askTools(scene))];
  for (const finding of findings) addFinding(scene, finding);
  if (areRecordsDue(scene)) scene.ledger.close();
}

export function noteStep({ steps }: Scene, step: string): void {
  steps.push(step);
}

/** Waits until the components that run have seen all changes. Without a fault, each policy must then be Ready. */
export async function awaitChanges(scene: Scene): Promise<void> {
  const { faults, cluster, namespace } = scene;
  let pending = '';
  const findPending = async (): Promise<string | undefined> => {
    const clusterPolicies = await listPolicies(scene, CLUSTER_POLICIES);
    const policies = await listPolicies(scene);
    if (!faults.has('controller')) {
      const trials = clusterPolicies.filter(({ spec }) => spec.trial);
      if (policies.filter(isManaged).length !== clusterPolicies.length + trials.length)
        return 'the managed policy is current';
      const late = [...clusterPolicies, ...policies].find((each) => !isObserved(scene, each));
      if (late !== undefined) return `${late.metadata.name} is observed: ${JSON.stringify(late.status)}`;
    }
    if (faults.has('agent') || faults.has('watch')) return undefined;
    // A deleted policy has no status to wait for.
    const names = new Set(policies.map(({ metadata }) => `${namespace}/${metadata.name}`));
    const loaded = (await cluster.loadedPolicies()).filter((key) => key.startsWith(`${namespace}/`));
    return loaded.every((key) => names.has(key)) ? undefined : 'the agent has removed all deleted policies';
  };
  await eventually(
    () => pending,
    async () => (pending = (await findPending()) ?? '') === '' || undefined,
  );
  if (faults.size === 0) scene.isChanging = false;
}

function isObserved({ faults }: Scene, { metadata, status }: PolicyObject): boolean {
  return status?.observedGeneration === metadata.generation && (faults.size > 0 || status.phase === 'Ready');
}

async function askTools(scene: Scene): Promise<readonly Finding[]> {
  const before = scene.results;
  const explanations = before.map((result) => async () => await checkExplain(scene, result));
  const checks = [...STATE_CHECKS, checkViolationsView, checkFileTools, ...explanations];
  if (!scene.isChanging) return await converge(scene, checks);
  // During a fault no status shows when the node has a change, so the attempts may have come too early.
  const isOutdated = (): boolean => !isDeepStrictEqual(scene.results, before);
  const findings = await converge(scene, checks, async () => await attemptAll(scene).then(isOutdated));
  return isOutdated() ? await askTools(scene) : findings;
}

/** Repeats the checks that fail until they pass, the time is over, or `isFutile` returns true. */
async function converge(
  scene: Scene,
  checks: readonly Check[],
  isFutile?: () => Promise<boolean>,
): Promise<readonly Finding[]> {
  const end =
    performance.now() + Math.min(LAG_MS.passing, scene.findings.length > 0 ? LAG_MS.failed : Infinity);
  for (let failing = checks, round = 1; ; round++) {
    const isLast = performance.now() > end;
    const found = await Promise.all(failing.map(async (check) => await check(scene)));
    failing = failing.filter((_, index) => found[index]?.length !== 0);
    if (failing.length === 0 || isLast || (await isFutile?.()) === true) return found.flat();
    await sleep(POLL_MS * Math.min(round, 3));
    // The checks of reports ask the ledger, and a report may arrive after the denials.
    if (!failing.includes(checkRecords)) await checkRecords(scene);
  }
}
