// What `violations` prints below its table.
import { type AdvisedExec, findSuspicions } from '@runtime-enforcer/api/advice/adviser';
import { isIntendedDenial } from '@runtime-enforcer/api/advice/doubts';
import { findApplied } from '@runtime-enforcer/api/advice/places';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isTruncatedName } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { groupsOf } from '../base/groups.ts';
import { indentLine, type Line } from '../base/line.ts';
import { findBuiltInWorkload } from '../cluster/workloads.ts';
import {
  type Paragraph,
  ATTACK_TITLE,
  formatParagraphs,
  formatBranches,
  joinEqualParagraphs,
  NEED_TITLE,
} from '../output/paragraphs.ts';
import { counted } from '../output/named.ts';
import { shellWord } from '../output/shell-word.ts';
import { adviseOnAttack } from './attack-response.ts';
import { withImageReasons } from './lasting-scope.ts';
import { adviseOnGrantedElsewhere } from './shared-entries.ts';
import { listPodsByName } from './protection-facts.ts';
import {
  adviseOnRecordedShells,
  describeOtherWorkloads,
  describePossibleAttacks,
  type Finding,
  mayBeAttack,
  nameWorkload,
} from './violation-summary.ts';
import { workloadOfViolation } from './workload-rows.ts';
import type { ViolationRow } from './violation-table.ts';
import { adviseOnViolations, findGravest, type StoredAdvice, withoutBlocked } from './next-steps.ts';
import { adviseOnRecordingEnd, describeOffers, findShellOffers, type ShellOffer } from './shell-offer.ts';
import { adviseNow, policyOperand } from './violation-remedies.ts';
import { pluginPrefix } from '../base/programs.ts';
import { adviseOnReleases, withoutRecording } from './release-steps.ts';

/** Advice is printed for this many policies, those with the newest violations. */
const MAX_ADVISED_POLICIES = 5;
/** Longer advice would push the table off the screen. */
const MAX_TERMINAL_LINES = 12;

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
  readonly advice: readonly Paragraph[];
  readonly offers: readonly ShellOffer[];
  readonly releaseSteps?: readonly Paragraph[];
}

/** The listed violations of one policy. */
interface Group {
  readonly policy: WorkloadPolicy;
  /** All of its namespace. */
  readonly policies: readonly WorkloadPolicy[];
  readonly records: readonly ViolationRecord[];
}

/**
 * Returns the advice below the table. The lines are not escaped.
 * @param countLines counts the lines that some advice takes on the terminal. If the full advice takes too many, a summary
 * replaces it. Without this function, the advice is always full.
 */
export async function describeNextSteps(
  client: ApiClient,
  listing: Listing,
  countLines?: (lines: readonly Line[]) => number,
): Promise<Line[]> {
  const groups = groupByPolicy(listing);
  const nowMs = clusterNowMs();
  const findings = groups.flatMap((group) => findSuspicions({ ...group, nowMs }, group.records));
  const full = await describeInFull(client, listing, groups, findings);
  const fits = (lines: readonly Line[]): boolean =>
    countLines === undefined || countLines(lines) <= MAX_TERMINAL_LINES;
  if (fits(full)) return full;

  const summaries = listSummaries(listing, findings, [...remarksOn(listing.rows), ...explainCopies(groups)]);
  return summaries.find(fits) ?? summaries.at(-1) ?? [];
}

/**
 * Returns ever shorter summaries. Each of them begins with the possible attacks, and has the command that shows how to
 * respond to an attack.
 */
function listSummaries(
  { rows }: Listing,
  findings: readonly Finding[],
  remarks: readonly string[],
): Line[][] {
  const attacks = describePossibleAttacks(findings);
  const counts = describeOtherWorkloads(findings);
  const allowing = adviseOnRecordedShells(findings);
  const commands = listExplainCommands(findGravest(findings), rows);
  const text = 'To see the details of a violation, and how to respond if it is an attack, run for example:';
  const explaining = commands.length === 0 ? [] : [{ text, commands }];
  const summarize = (others: readonly Paragraph[], closing: readonly string[] = []): Line[] => [
    ...formatParagraphs(
      attacks.length > 0 ? [...attacks, ...explaining, ...others] : [...others, ...explaining],
    ),
    ...closing,
    'To see the full advice for these violations, run this command again with -o wide.',
  ];
  return [
    summarize([...counts, ...allowing], remarks),
    summarize([...counts, ...allowing]),
    summarize(counts),
    summarize([]),
  ];
}

/** The command that explains the gravest violation, or else the newest one. Empty if no violation has a path. */
function listExplainCommands(gravest: Finding | undefined, rows: readonly ViolationRow[]): string[] {
  const suspect = gravest && { namespace: gravest.policy.metadata.namespace, record: gravest.exec };
  const explained = [suspect ?? [], rows].flat().find(({ record }) => record.executablePath.startsWith('/'));
  return explained === undefined ? [] : [explainCommand(explained.namespace, explained.record)];
}

/** If a listed violation has a suspicion, the response to the gravest one comes first. */
async function describeInFull(
  client: ApiClient,
  listing: Listing,
  groups: readonly Group[],
  findings: readonly Finding[],
): Promise<Line[]> {
  const { rows } = listing;
  const advised = groups.slice(0, MAX_ADVISED_POLICIES);
  const ofPolicies: Needs[] = [];
  for (const group of advised) ofPolicies.push(await findNeeds(client, group, listing));
  const shared = await adviseOnGrantedElsewhere(
    client,
    ofPolicies.flatMap(({ offers }) => offers),
  );
  const needs = [
    ...describeNeeds(ofPolicies),
    ...formatParagraphs(shared),
    ...describeUnadvised(groups.slice(MAX_ADVISED_POLICIES)),
  ];
  // `workloads` suggests `violations --workload` as a next step, so this command must suggest a step too.
  const acknowledging = listing.isOfWorkload
    ? advised.filter(({ policy }) => isReadable(policy)).map(ackCommand)
    : [];
  const gravest = guideGravest(groups, findings);
  const closing = [
    { text: 'To acknowledge these violations without allowing the programs:', commands: acknowledging },
    { text: 'To see why a program is not allowed:', commands: listExplainCommands(gravest, rows) },
  ].filter(({ commands }) => commands.length > 0);
  const lines = formatParagraphs([...remarksOn(rows), ...explainCopies(groups)].map((text) => ({ text })));
  if (gravest === undefined) return [...lines, ...needs, ...formatParagraphs(closing)];

  const { namespace } = gravest.policy.metadata;
  const keyOf = (exec: ViolationRecord) =>
    [workloadOfViolation(exec), exec.containerName, exec.executablePath].join('\0');
  const inNamespace = groups.filter(({ policy }) => policy.metadata.namespace === namespace);
  const alike = inNamespace
    .flatMap(({ records }) => records)
    .filter((exec) => keyOf(exec) === keyOf(gravest.exec));
  const attack = [
    ...describeFurtherAttacks(gravest, findings),
    ...adviseOnAttack(gravest, alike, await listPodsByName(client, namespace)),
  ];
  if (needs.length === 0)
    needs.push(
      'The "explain" command below shows which rule would allow the program, and what else that rule allows.',
    );
  return [
    ...lines,
    ...formatBranches([
      { title: ATTACK_TITLE, advice: attack },
      { title: NEED_TITLE, advice: [] },
    ]),
    ...needs.map(indentLine),
    '',
    ...formatParagraphs(closing),
  ];
}

/** The response covers one workload. If others are affected too, this names them all and says how to get their response. */
function describeFurtherAttacks(gravest: Finding, findings: readonly Finding[]): Paragraph[] {
  const covered = nameWorkload(gravest);
  const further = findings.filter((each) => mayBeAttack(each) && nameWorkload(each) !== covered);
  if (further.length === 0) return [];
  return [
    ...describePossibleAttacks(findings),
    {
      text: `The following steps cover only ${covered}. To get the steps for another workload, run "violations" with --workload NAME, -n NAMESPACE and -o wide.`,
    },
  ];
}

function groupByPolicy({ policies: all, rows }: Listing): Group[] {
  const byNamespace = Map.groupBy(all, ({ metadata }) => metadata.namespace);
  const groups: Group[] = [];
  for (const own of groupsOf(rows, ({ namespace, policy }) => `${namespace}/${policy}`)) {
    const policies = byNamespace.get(own[0].namespace) ?? [];
    const policy = policies.find(({ metadata }) => metadata.name === own[0].policy);
    if (policy !== undefined) groups.push({ policy, policies, records: own.map(({ record }) => record) });
  }
  return groups;
}

/** It can be under any policy, also one whose advice is left out. */
function guideGravest(groups: readonly Group[], findings: readonly Finding[]): StoredAdvice | undefined {
  const gravest = findGravest(findings);
  if (gravest === undefined) return undefined;
  const neighbours = groups.find(({ policy }) => policy === gravest.policy)?.policies ?? [];
  return adviseNow(gravest.policy, neighbours, [gravest.exec])[0];
}

function ackCommand({ policy, records }: Group): string {
  const ids = records.map(({ id }) => id).join(' ');
  return `${pluginPrefix()} policy ack ${policyOperand(policy)} ${ids} -n ${policy.metadata.namespace}`;
}

function describeUnadvised(groups: readonly Group[]): Line[] {
  const [first] = groups;
  if (first === undefined) return [];
  const violations = counted(
    groups.reduce((sum, { records }) => sum + records.length, 0),
    'violation',
  );
  const names = groups.map(({ policy: { metadata } }) => `${metadata.namespace}/${metadata.name}`);
  const { name, namespace } = first.policy.metadata;
  const text = `Advice is left out for ${violations} of these policies: ${names.join(', ')}. To see that advice, list one policy at a time:`;
  return formatParagraphs([
    { text, commands: [`${pluginPrefix()} violations --policy ${name} -n ${namespace}`] },
  ]);
}

/** The column POLICY has a name that the user did not choose. */
function explainCopies(groups: readonly Group[]): string[] {
  const copies = groups.map(({ policy }) => policy).filter((policy) => managerOf(policy) !== undefined);
  return groupsOf(copies, ({ metadata }) => metadata.name).map((own) => {
    const managers = [...new Set(own.map(managerOf))].join(' or ');
    return `In the column POLICY, ${own[0].metadata.name} is the namespace's copy of ${isTrial(own[0]) ? 'the trial of ' : ''}cluster policy ${managers}.`;
  });
}

function remarksOn(rows: readonly ViolationRow[]): string[] {
  const remarks: string[] = [];
  if (rows.some(({ record }) => record.executablePath === '' && record.reason === undefined))
    remarks.push(
      'A row without an executable is only a count of violations. Either its container had too many different violations, or the agent could not determine which violation was repeated.',
    );
  const deniers = new Set(rows.flatMap(({ deniedBy }) => deniedBy ?? []));
  if (deniers.size > 0)
    remarks.push(
      `The listed policy only reported some of these violations, but policy ${[...deniers].join(', ')} denied them, so their ACTION is protect.`,
    );
  return remarks;
}

/** What several policies or workloads need is printed once, with a command for each. */
function describeNeeds(needs: readonly Needs[]): Line[] {
  const advice = joinEqualParagraphs(needs.flatMap((each) => each.advice));
  const offers = needs.flatMap((each) => each.offers);
  return [
    ...formatParagraphs(advice),
    ...describeOffers(offers, 'violations', adviseOnRecordingEnd),
    ...formatParagraphs(adviseOnAllWorkloads(offers)),
    ...formatParagraphs(needs.flatMap(({ releaseSteps = [] }) => releaseSteps)),
  ];
}

/** For each cluster policy under which one command serves several of the offers. */
function adviseOnAllWorkloads(offers: readonly ShellOffer[]): Paragraph[] {
  const served = offers.filter(({ steps }) =>
    steps.some(({ options }) => findApplied(options, '--from-violations -A')),
  );
  const commands: string[] = [];
  for (const [manager, own] of Map.groupBy(served, ({ policy }) => managerOf(policy)))
    if (manager !== undefined && own.length > 1)
      commands.push(`${pluginPrefix()} policy allow ${manager} --from-violations -A --dry-run`);
  return commands.length === 0
    ? []
    : [
        {
          text: 'One command can allow the recorded shell commands of all workloads. To preview it:',
          commands,
        },
      ];
}

/** A denied shell gets an offer too, if its text is known. */
async function findNeeds(client: ApiClient, group: Group, listing: Listing): Promise<Needs> {
  const { policy, policies } = group;
  if (!isReadable(policy))
    return {
      advice: [
        { text: `The plugin cannot suggest a rule for these violations: ${policy.unreadable?.cause ?? ''}` },
      ],
      offers: [],
    };
  // The commands that allow a shell name a workload or an image, so the scope has to be known here.
  const hasShells = group.records.some(({ reason }) => reason === 'Caller');
  const listed = hasShells
    ? await withImageReasons(client, policy.metadata.namespace, group.records)
    : group.records;
  const steps = adviseNow(policy, policies, listed);
  const recordsIn = (some: readonly ViolationRow[]): ViolationRecord[] =>
    some.filter(({ namespace }) => namespace === policy.metadata.namespace).map(({ record }) => record);
  // A command for the listed policy would not help against another one.
  const deniedByOthers = recordsIn(listing.others).filter(({ action }) => action === 'protect');
  const records = withoutBlocked(listed, deniedByOthers);
  const reported = withoutBlocked(records, recordsIn(listing.rows).filter(isIntendedDenial));
  const unblocked = steps.filter(({ exec }) => reported.includes(exec));

  const hasText = (exec: ViolationRecord) => exec.arguments !== undefined || exec.argumentsTruncated === true;
  const offered = steps.filter(
    ({ exec }) =>
      reported.includes(exec) || (records.includes(exec) && exec.action === 'protect' && hasText(exec)),
  );
  // A team may paste all commands of a list, which must not switch many workloads to monitor mode.
  const releaseSteps = isOfOneWorkload(listing) ? await adviseOnReleases(client, steps) : [];
  const advised = releaseSteps.length > 0 ? steps.map(withoutRecording) : steps;
  return {
    advice: adviseOnViolations(advised, unblocked, 'violations'),
    offers: findShellOffers(offered),
    releaseSteps,
  };
}

function isOfOneWorkload({ rows }: Listing): boolean {
  return (
    new Set(rows.map(({ namespace, record }) => `${namespace}/${workloadOfViolation(record)}`)).size === 1
  );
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
  return `${pluginPrefix()} explain ${words.map(shellWord).join(' ')}`;
}
