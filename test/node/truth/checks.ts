import { isDeepStrictEqual } from 'node:util';
import type { ExecDecision } from '@runtime-enforcer/kubectl-plugin/explain/exec-decision';
import { SHELL } from './node-protocol.ts';
import { type PolicyRecord, recordKey, type Result, resultKey } from './record-ledger.ts';
import { type Finding, listPolicies, type PolicyObject, type Scene } from './scene.ts';

/** Asks one tool, and returns where it differs from the latest attempts. */
export type Check = (scene: Scene) => Promise<readonly Finding[]>;

interface NamedState {
  readonly name: string;
  readonly state: string;
}

interface WorkloadState extends NamedState {
  readonly kind: string;
}

const POD_STATES = ['protected', 'monitored', 'withoutPolicy', 'notEnforceable', 'unknown'];

/** The checks of the tools that show a state for each pod. */
export const STATE_CHECKS: readonly Check[] = [
  async (scene) => {
    const rows = await scene.cluster.plugin.json<WorkloadState[]>(`workloads -n ${scene.namespace}`);
    return compareStates(scene, 'workloads', byPod(scene, rows));
  },
  async (scene) => {
    const pods = await scene.cluster.plugin.json<{ podName: string; state: string }[]>(
      `status --pods -n ${scene.namespace}`,
    );
    const rows = [...scene.pods.keys()].map((name) => ({
      name,
      state: pods.find(({ podName }) => podName === name)?.state ?? 'withoutPolicy',
    }));
    return compareStates(scene, 'status --pods', rows);
  },
  async (scene) => {
    const view = await scene.cluster.plugin.view(`view=overview&namespace=${scene.namespace}`);
    return compareStates(
      scene,
      'the page',
      byPod(scene, view.kind === 'overview' ? view.workloads.rows : []),
    );
  },
  checkSummary,
  checkGauge,
  checkStatuses,
];

/** Whether every violation so far must reach a status. */
export function areRecordsDue({ faults }: Scene): boolean {
  return !faults.has('agent') && !faults.has('controller');
}

/** Compares `violations` with all attempts since the last comparison. */
export async function checkRecords(scene: Scene): Promise<readonly Finding[]> {
  if (!areRecordsDue(scene)) return [];
  const records = await scene.cluster.plugin.json<PolicyRecord[]>(`violations -n ${scene.namespace}`);
  const uids = new Map((await listPolicies(scene)).map(({ metadata }) => [metadata.name, metadata.uid]));
  const identified = records.flatMap((record) => {
    const uid = uids.get(record.policy);
    return uid === undefined ? [] : [{ ...record, policy: uid }];
  });
  return scene.ledger.compare(identified).map(([rule, example]) => ({ kind: 'record', rule, example }));
}

export async function checkViolationsView(scene: Scene): Promise<readonly Finding[]> {
  if (!areRecordsDue(scene) || scene.isChanging) return [];
  const shown = new Set<string>();
  for (let page = 0, pages = 1; page < pages; page++) {
    const view = await scene.cluster.plugin.view(`view=violations&namespace=${scene.namespace}&page=${page}`);
    if (view.kind !== 'violations') break;
    ({ pages } = view.groups);
    for (const { record } of view.groups.rows) if (record.action === 'protect') shown.add(recordKey(record));
  }
  return scene.results
    .filter((result) => result.outcome === 'denied' && !shown.has(resultKey(result)))
    .map((result) => ({ kind: 'record', rule: 'the page lacks a denial', example: resultKey(result) }));
}

export function explainLine({ namespace }: Scene, { pod, attempt }: Result): string {
  return `explain ${pod} ${attempt.path}${attempt.use === 'Library' ? ' --library' : ''} -n ${namespace}`;
}

export async function checkExplain(scene: Scene, result: Result): Promise<readonly Finding[]> {
  const { attempt, outcome } = result;
  const line = `${explainLine(scene, result)}${attempt.use === 'Program' ? ` --caller ${SHELL}` : ''}`;
  const explained = await scene.cluster.plugin.json<ExecDecision>(line);
  const { answer } = explained;
  const hasAssumption = explained.assumptions.length > 0;
  const example = `${line}: ${explained.outcome} ${explained.note}`;
  if (answer === 'notConfirmed')
    return isInDoubt(scene) ? [] : [verdict(scene, 'explain does not confirm without a cause', example)];
  const hasRecords = areRecordsDue(scene) && !scene.isChanging;
  if ((answer === 'denied') !== (outcome === 'denied')) {
    // Only a record shows that a file was written, or where a link leads. An allowed exec leaves none.
    const isUnknowable =
      (attempt.file === 'link' && (outcome === 'ran' || !hasRecords)) ||
      (attempt.file === 'written' && !hasRecords);
    if (hasAssumption && isUnknowable) return [];
    const subject = attempt.file === 'link' ? 'a link' : 'an exec';
    return [verdict(scene, `explain says "${answer}" of ${subject} that ${PAST[outcome]}`, example)];
  }
  const isReportDue = explained.outcome === 'reported' && answer === 'runs' && hasRecords && !hasAssumption;
  if (!isReportDue || scene.ledger.isReported(result)) return [];
  return [{ kind: 'record', rule: 'explain says "reported" of an exec without a record', example }];
}

const PAST = { ran: 'ran', denied: 'was denied' } as const;

/** An override is no cause: the node reports it. */
function isInDoubt({ faults }: Scene): boolean {
  return faults.values().some((fault) => fault !== 'override');
}

function verdict({ faults }: Scene, rule: string, example: string): Finding {
  return { kind: 'verdict', rule: faults.size === 0 ? rule : `${rule} [${[...faults].join(', ')}]`, example };
}

function intruderResults({ results, intruder }: Scene): readonly Result[] {
  return results.filter(({ attempt }) => attempt === intruder);
}

/** The state of each pod whose workload is listed under its real name. */
function byPod({ identities }: Scene, rows: readonly WorkloadState[]): readonly NamedState[] {
  return Array.from(identities.values()).flatMap(({ name, workload }) => {
    const row = rows.find((each) => each.kind === workload.kind && each.name === workload.name);
    return row === undefined ? [] : [{ name, state: row.state }];
  });
}

function compareStates(scene: Scene, tool: string, rows: readonly NamedState[]): readonly Finding[] {
  return intruderResults(scene).flatMap((result) => {
    const { pod, outcome } = result;
    const state = rows.find(({ name }) => name === pod)?.state;
    if (state === undefined) return [verdict(scene, `${tool} omits a pod`, pod)];
    if (state === 'unknown')
      return isInDoubt(scene) ? [] : [verdict(scene, `${tool} does not confirm without a cause`, pod)];
    if ((state === 'protected') !== (outcome === 'denied'))
      return [verdict(scene, `${tool} says "${state}" where a dropped program ${PAST[outcome]}`, pod)];
    const isReportDue = state === 'monitored' && areRecordsDue(scene) && !scene.isChanging;
    if (!isReportDue || scene.ledger.isReported(result)) return [];
    return [{ kind: 'record', rule: `${tool} says "monitored" where nothing is reported`, example: pod }];
  });
}

function compareCounts(scene: Scene, tool: string, countOf: (state: string) => number): readonly Finding[] {
  const denied = intruderResults(scene).filter(({ outcome }) => outcome === 'denied').length;
  const ran = scene.pods.size - denied;
  const [sure, unknown] = [countOf('protected'), countOf('unknown')];
  const open = countOf('monitored') + countOf('withoutPolicy') + countOf('notEnforceable');
  const counts = POD_STATES.map((state) => `${countOf(state)} ${state}`).join(', ');
  const example = `${counts}; a dropped program ran in ${ran} of ${scene.pods.size} pods`;
  const rules = [
    sure > denied && 'counts an unprotected pod as protected',
    open > ran && 'counts a protected pod as unprotected',
    unknown > 0 && !isInDoubt(scene) && 'does not confirm without a cause',
    sure + unknown + open !== scene.pods.size && 'does not count each pod once',
  ];
  return rules.flatMap((rule) => (rule === false ? [] : [verdict(scene, `${tool} ${rule}`, example)]));
}

async function checkSummary(scene: Scene): Promise<readonly Finding[]> {
  const { pods, policies } = await scene.cluster.plugin.json<{
    readonly pods: Readonly<Record<string, number>>;
    readonly policies: { readonly ready: number; readonly failed: number };
  }>(`status -n ${scene.namespace}`);
  const inForce = (await listPolicies(scene)).filter((policy) => !isMissedByNode(scene, policy));
  const rules = [
    policies.failed > 0 && !scene.faults.has('override') && 'counts a policy as failed that has not',
    policies.ready > inForce.length && 'counts a policy as ready that the node does not have',
  ];
  return [
    ...compareCounts(scene, 'status', (state) => pods[state] ?? 0),
    ...rules.flatMap((rule) =>
      rule === false ? [] : [verdict(scene, `status ${rule}`, JSON.stringify(policies))],
    ),
  ];
}

async function checkGauge(scene: Scene): Promise<readonly Finding[]> {
  if (scene.faults.has('controller')) return [];
  const series = (await scene.cluster.controllerMetrics())
    .split('\n')
    .filter(
      (line) => line.startsWith('runtime_enforcer_workloads{') && line.includes(`"${scene.namespace}"`),
    );
  return compareCounts(scene, 'the gauge', (state) =>
    Number(series.find((line) => line.includes(`state="${state}"`))?.split(' ')[1] ?? 0),
  );
}

/** The status of a policy is as old as the last controller, so it is checked only while one runs. */
async function checkStatuses(scene: Scene): Promise<readonly Finding[]> {
  if (scene.faults.has('controller')) return [];
  return (await listPolicies(scene)).flatMap((policy) => {
    const { metadata, status } = policy;
    if (status?.phase !== 'Ready' || status.observedGeneration !== metadata.generation) return [];
    const example = `${metadata.name}, generation ${metadata.generation}`;
    if (isMissedByNode(scene, policy))
      return [verdict(scene, 'a status is Ready for a change that the node does not have', example)];
    const isAgentDown = scene.faults.has('agent') || scene.faults.has('runtime');
    return isAgentDown ? [verdict(scene, 'a status is Ready although the agent is not', example)] : [];
  });
}

function isMissedByNode({ faults, policiesAtStall }: Scene, { metadata, spec }: PolicyObject): boolean {
  const held = policiesAtStall.find((each) => each.metadata.uid === metadata.uid);
  return faults.has('watch') && !isDeepStrictEqual(held?.spec, spec);
}
