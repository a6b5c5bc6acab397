// What `violations` prints below its table.
import type { AdvisedExec } from '@runtime-enforcer/api/advice/adviser';
import { isIntendedDenial } from '@runtime-enforcer/api/advice/doubts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isTruncatedName } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { indentLine, type Line } from '../base/line.ts';
import { findBuiltInWorkload } from '../cluster/workloads.ts';
import {
  type Advice,
  ATTACK_TITLE,
  formatAdvice,
  formatBranches,
  joinEqualAdvice,
  NEED_TITLE,
} from '../output/advice.ts';
import { shellWord } from '../output/shell-word.ts';
import { adviseOnAttack } from './attack-response.ts';
import { withImageReasons } from './lasting-scope.ts';
import { listPodsByName } from './protection-facts.ts';
import { workloadOfViolation } from './workload-rows.ts';
import type { ViolationRow } from './violation-table.ts';
import { adviseOnViolations, findGravest, type StoredGuidance, withoutBlocked } from './next-steps.ts';
import { adviseOnRecordingEnd, describeOffers, findShellOffers, type ShellOffer } from './shell-offer.ts';
import { guide } from './violation-remedies.ts';
import { PLUGIN } from '../base/programs.ts';

/** Advice is printed for this many policies, those with the newest violations. */
const MAX_ADVISED_POLICIES = 5;

export interface Listing {
  /** Those of the rows, and their neighbours. */
  readonly policies: readonly WorkloadPolicy[];
  /** The listed violations, newest first. */
  readonly rows: readonly ViolationRow[];
  /** The violations of the policies that are not listed. */
  readonly others: readonly ViolationRow[];
  readonly isOfWorkload: boolean;
}

/** What the workloads under one policy may need. */
interface Needs {
  readonly advice: readonly Advice[];
  readonly offers: readonly ShellOffer[];
}

/** If a listed violation has a suspicion, the response to the gravest one comes first. The lines are not escaped. */
export async function describeNextSteps(client: ApiClient, listing: Listing): Promise<Line[]> {
  const { policies, rows } = listing;
  const steps: StoredGuidance[] = [];
  const ofPolicies: Needs[] = [];
  const acknowledging: string[] = [];
  const byPolicy = Map.groupBy(rows, ({ namespace, policy }) => `${namespace}/${policy}`);
  for (const [index, [key, shown]] of [...byPolicy].entries()) {
    const policy = policies.find(({ metadata }) => `${metadata.namespace}/${metadata.name}` === key);
    if (policy === undefined) continue;
    const { name, namespace } = policy.metadata;
    const isAdvised = index < MAX_ADVISED_POLICIES;
    const listed = shown.map(({ record }) => record);
    // The commands that allow a shell name a workload or an image, so the scope has to be known here.
    const hasShells = isAdvised && listed.some(({ reason }) => reason === 'Caller');
    const records = hasShells ? await withImageReasons(client, namespace, listed) : listed;
    const neighbours = policies.filter(({ metadata }) => metadata.namespace === namespace);
    const own = guide(policy, neighbours, records);
    steps.push(...own);
    if (!isAdvised) continue;
    if (!isReadable(policy)) {
      const advice = [{ text: `No remedy is known: ${policy.unreadable?.cause ?? ''}` }];
      ofPolicies.push({ advice, offers: [] });
      continue;
    }
    ofPolicies.push(findNeeds(policy, own, listing));
    // `workloads` suggests `violations --workload` as a next step, so this command must suggest a step too.
    if (listing.isOfWorkload) {
      const ids = records.map(({ id }) => id).join(' ');
      acknowledging.push(`${PLUGIN} policy ack ${name} ${ids} -n ${namespace}`);
    }
  }

  const needs = describeNeeds(ofPolicies);
  const gravest = findGravest(steps);
  const suspect = gravest && { namespace: gravest.policy.metadata.namespace, record: gravest.exec };
  const explained = [suspect ?? [], rows].flat().find(({ record }) => record.executablePath.startsWith('/'));
  const closing = [
    { text: 'To acknowledge them without allowing them:', commands: acknowledging },
    {
      text: 'To see why:',
      commands: explained === undefined ? [] : [explainCommand(explained.namespace, explained.record)],
    },
  ].filter(({ commands }) => commands.length > 0);
  const lines = formatAdvice(remarksOn(rows).map((text) => ({ text })));
  if (gravest === undefined) return [...lines, ...needs, ...formatAdvice(closing)];

  const { namespace } = gravest.policy.metadata;
  const keyOf = (exec: ViolationRecord) =>
    [workloadOfViolation(exec), exec.containerName, exec.executablePath].join('\0');
  const inNamespace = steps.filter(({ policy }) => policy.metadata.namespace === namespace);
  const alike = inNamespace.map(({ exec }) => exec).filter((exec) => keyOf(exec) === keyOf(gravest.exec));
  const attack = adviseOnAttack(gravest, alike, await listPodsByName(client, namespace));
  if (needs.length === 0) needs.push('"explain" shows what would allow it, and at what cost.');
  return [
    ...lines,
    ...formatBranches([
      { title: ATTACK_TITLE, advice: attack },
      { title: NEED_TITLE, advice: [] },
    ]),
    ...needs.map(indentLine),
    '',
    ...formatAdvice(closing),
  ];
}

function remarksOn(rows: readonly ViolationRow[]): string[] {
  const remarks: string[] = [];
  if (rows.some(({ record }) => record.executablePath === '' && record.reason === undefined))
    remarks.push(
      'A row without an executable only counts: its container had too many different violations, or the agent could not identify the one that was repeated.',
    );
  const deniers = new Set(rows.flatMap(({ deniedBy }) => deniedBy ?? []));
  if (deniers.size > 0)
    remarks.push(`This policy only reported some of them; policy ${[...deniers].join(', ')} denied them.`);
  return remarks;
}

/** What several policies or workloads need is printed once, with a command for each. */
function describeNeeds(needs: readonly Needs[]): Line[] {
  const advice = joinEqualAdvice(needs.flatMap((each) => each.advice));
  const offers = needs.flatMap((each) => each.offers);
  return [...formatAdvice(advice), ...describeOffers(offers, 'violations', adviseOnRecordingEnd)];
}

/** A denied shell gets an offer too, if its text is known. */
function findNeeds(policy: WorkloadPolicy, steps: readonly StoredGuidance[], listing: Listing): Needs {
  const recordsIn = (some: readonly ViolationRow[]): ViolationRecord[] =>
    some.filter(({ namespace }) => namespace === policy.metadata.namespace).map(({ record }) => record);
  // A command for the listed policy would not help against another one.
  const deniedByOthers = recordsIn(listing.others).filter(({ action }) => action === 'protect');
  const listed = steps.map(({ exec }) => exec);
  const records = withoutBlocked(listed, deniedByOthers);
  const reported = withoutBlocked(records, recordsIn(listing.rows).filter(isIntendedDenial));
  const unblocked = steps.filter(({ exec }) => reported.includes(exec));

  const hasText = (exec: ViolationRecord) => exec.arguments !== undefined || exec.argumentsTruncated === true;
  const offered = steps.filter(
    ({ exec }) =>
      reported.includes(exec) || (records.includes(exec) && exec.action === 'protect' && hasText(exec)),
  );
  return { advice: adviseOnViolations(steps, unblocked, 'violations'), offers: findShellOffers(offered) };
}

/** Names a lasting workload, because its pod may have been deleted. */
export function explainCommand(
  namespace: string,
  record: AdvisedExec & { readonly podName: string },
): string {
  const { workloadKind = '', workloadName, podName, containerName, executablePath, loadedAs } = record;
  const type = findBuiltInWorkload(workloadKind)?.short;
  const isLasting =
    type !== undefined && workloadKind !== 'Job' && workloadName && !isTruncatedName(workloadName);
  const subject = isLasting ? `${type}/${workloadName}` : podName;
  const library = loadedAs === 'Library' ? ['--library'] : [];
  const words = [subject, executablePath, ...library, '-c', containerName, '-n', namespace];
  return `${PLUGIN} explain ${words.map(shellWord).join(' ')}`;
}
