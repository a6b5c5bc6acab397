// Builds the advice that the command `violations` prints below its table.
import { type Command, plugin } from '../base/command.ts';
import { findSuspicions } from '../advice/adviser.ts';
import { isIntendedDenial } from '../advice/doubts.ts';
import { findApplied } from '../advice/outlets.ts';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { groupsOf } from '../base/groups.ts';
import { toKey } from '../base/prose.ts';
import { hasBulkAllow } from '../evidence/narrow-scope.ts';
import { indentLine, type Line, type Message } from '../base/line.ts';
import { ATTACK_TITLE, formatBranches, joinEqualParagraphs, NEED_TITLE } from '../output/paragraphs.ts';
import { counted } from '../output/named.ts';
import { adviseOnAttack } from '../views/advice/attack-response.ts';
import {
  adviseOnRecordedShells,
  describeOtherWorkloads,
  describePossibleAttacks,
  type Finding,
  mayBeAttack,
  nameWorkload,
} from '../views/advice/violation-summary.ts';
import { workloadOfViolation } from '../model/workload-rows.ts';
import type { ViolationRow } from '../views/violations/violation-table.ts';
import {
  adviseOnViolations,
  findGravest,
  narrowToSuspected,
  type StoredAdvice,
  withoutBlocked,
} from '../views/advice/next-steps.ts';
import { describeSuggestions } from '../views/advice/shell-suggestions.ts';
import { bulkAllowCommand, explainCommand, policyOperand } from '../views/advice/violation-remedies.ts';
import { adviseOnRelease, withoutRecording } from '../views/advice/release-steps.ts';
import { adviseNow, findShellSuggestions, type ShellSuggestion } from '../advice/present-advice.ts';
import { fetchClusterPolicies } from '../forecast/listed-readiness.ts';
import { listPodsByName, withImageReasons } from '../model/namespace-reader.ts';
import { adviseOnAllNamespaces } from '../views/advice/shared-entries.ts';
import { findDeniedReleases } from '../model/release-history.ts';
import { withVolumeStates } from '../model/volume-states.ts';

/** The number of policies for which advice is printed. Those with the newest violations are chosen. */
const MAX_ADVISED_POLICIES = 5;
/** On a terminal, advice of more lines than this is summarized, so that it does not push the table off the screen. */
const MAX_TERMINAL_LINES = 12;

export interface Listing {
  /** The policies of the listed violations, and the other policies in their namespaces. */
  readonly policies: readonly WorkloadPolicy[];
  /** The listed violations, newest first. */
  readonly rows: readonly ViolationRow[];
  /** If the user named a policy, the violations of the other policies, which the table does not show. */
  readonly others: readonly ViolationRow[];
  readonly isOfWorkload: boolean;
}

/** The suggestions for allowing the programs in the listed violations of one policy. */
interface Needs {
  readonly advice: readonly Message[];
  readonly offers: readonly ShellSuggestion[];
  readonly releaseSteps?: readonly Message[];
}

/** The listed violations of one policy. */
interface Group {
  readonly policy: WorkloadPolicy;
  /** The policies in the namespace of `policy` that the command could read. */
  readonly policies: readonly WorkloadPolicy[];
  readonly records: readonly ViolationRecord[];
}

/**
 * Returns the text below the table of `violations`, which tells the user what to do next. The caller must escape
 * unprintable characters before printing.
 * @param countLines counts the lines that a text takes on the terminal. If the full text is too long, a summary
 *   replaces it. Without this function, the text is never summarized.
 */
export async function describeNextSteps(
  client: ApiClient,
  listing: Listing,
  countLines?: (lines: readonly Line[]) => number,
): Promise<Line[]> {
  // Reading the pods of every namespace would slow down a long list, so only the policies that get advice are marked.
  const groups = await Promise.all(
    groupByPolicy(listing).map(async (group, index) =>
      index < MAX_ADVISED_POLICIES
        ? { ...group, ...(await withVolumeStates(client, group.policy.metadata.namespace, group)) }
        : group,
    ),
  );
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
 * Returns shortened versions of the text below the table of `violations`, from the longest to the shortest. Each
 * version begins with the possible attacks, and includes the command that shows how to respond to one.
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
  const summarize = (others: readonly Message[], closing: readonly string[] = []): Line[] => [
    ...(attacks.length > 0 ? [...attacks, ...explaining, ...others] : [...others, ...explaining]),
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

/** Returns the `explain` command for the most suspicious violation, or else the newest. Empty if none has a path. */
function listExplainCommands(gravest: Finding | undefined, rows: readonly ViolationRow[]): Command[] {
  const suspect = gravest && { namespace: gravest.policy.metadata.namespace, record: gravest.exec };
  const explained = [suspect ?? [], rows].flat().find(({ record }) => record.executablePath.startsWith('/'));
  return explained === undefined ? [] : [explainCommand(explained.namespace, explained.record)];
}

/**
 * Returns the unshortened text below the table of `violations`. If any violation is suspicious, the text says how to
 * respond to the most suspicious one before it says how to allow the programs.
 */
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
  const shared = await adviseOnAllowedElsewhere(
    client,
    ofPolicies.flatMap(({ offers }) => offers),
  );
  const needs = [
    ...describeNeeds(ofPolicies),
    ...shared,
    ...describeUnadvised(groups.slice(MAX_ADVISED_POLICIES)),
  ];
  // The command `workloads` suggests running `violations --workload`. A user who follows that suggestion should always
  // find something to do here, so also print the commands that acknowledge the violations.
  const acknowledging = listing.isOfWorkload
    ? advised.filter(({ policy }) => isReadable(policy)).map(ackCommand)
    : [];
  const gravest = guideGravest(groups, findings);
  const closing = [
    { text: 'To acknowledge these violations without allowing the programs:', commands: acknowledging },
    { text: 'To see why a program is not allowed:', commands: listExplainCommands(gravest, rows) },
  ].filter(({ commands }) => commands.length > 0);
  const lines = [...remarksOn(rows), ...explainCopies(groups)].map((text) => ({ text }));
  if (gravest === undefined) return [...lines, ...needs, ...closing];

  const { namespace } = gravest.policy.metadata;
  const keyOf = (exec: ViolationRecord) =>
    [workloadOfViolation(exec), exec.containerName, exec.executablePath].join('\0');
  const inNamespace = groups.filter(({ policy }) => policy.metadata.namespace === namespace);
  const alike = inNamespace
    .flatMap(({ records }) => records)
    .filter((exec) => keyOf(exec) === keyOf(gravest.exec));
  const attacked = narrowToSuspected(alike, adviseNow(gravest.policy, gravest.policies, alike));
  const attack = [
    ...describeFurtherAttacks(gravest, findings),
    ...adviseOnAttack(gravest, attacked, await listPodsByName(client, namespace)),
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
    ...closing,
  ];
}

/**
 * Names the workloads that have a finding for which `mayBeAttack` is true, if there is more than one. The printed
 * instructions for an attack cover only the workload of `gravest`, so the result also says how to get them for the
 * other workloads.
 */
function describeFurtherAttacks(gravest: Finding, findings: readonly Finding[]): Message[] {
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

/**
 * Analyzes the most suspicious violation in the list. This is done separately, because only a few policies have all
 * their violations analyzed, and this violation may belong to another policy.
 */
function guideGravest(groups: readonly Group[], findings: readonly Finding[]): StoredAdvice | undefined {
  const gravest = findGravest(findings);
  if (gravest === undefined) return undefined;
  const neighbours = groups.find(({ policy }) => policy === gravest.policy)?.policies ?? [];
  return adviseNow(gravest.policy, neighbours, [gravest.exec])[0];
}

function ackCommand({ policy, records }: Group): Command {
  const ids = records.map(({ id }) => id);
  return plugin`policy ack ${policyOperand(policy)} ${ids} -n ${policy.metadata.namespace}`;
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
  return [{ text, commands: [plugin`violations --policy ${name} -n ${namespace}`] }];
}

/** Explains names such as `cluster-policy` in the column POLICY, which belong to the copies of a cluster policy. */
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
      'A row without an executable is only a count of violations. Either its container had too many different violations, or the agent could not determine which violation was repeated. Such a row means that some violations are not listed with their programs.',
    );
  const deniers = new Set(rows.flatMap(({ deniedBy }) => deniedBy ?? []));
  if (deniers.size > 0)
    remarks.push(
      `The listed policy only reported some of these violations, but policy ${[...deniers].join(', ')} denied them, so their ACTION is protect.`,
    );
  return remarks;
}

/**
 * Formats the advice on allowing the violations. Advice that several policies or workloads share is printed once, with
 * a command for each.
 */
function describeNeeds(needs: readonly Needs[]): Line[] {
  const advice = joinEqualParagraphs(needs.flatMap((each) => each.advice));
  const offers = needs.flatMap((each) => each.offers);
  return [
    ...advice,
    ...describeSuggestions(offers, 'violations'),
    ...adviseOnAllWorkloads(offers),
    ...needs.flatMap(({ releaseSteps = [] }) => releaseSteps),
  ];
}

/**
 * Suggests allowing the recorded shell commands of all workloads of a policy at once, if the user would otherwise have
 * to run several commands.
 */
function adviseOnAllWorkloads(offers: readonly ShellSuggestion[]): Message[] {
  const served = offers.filter(({ steps }) =>
    steps.some(({ options }) => findApplied(options, '--from-violations -A')),
  );
  const commands = groupsOf(
    served.filter(({ policy }) => hasBulkAllow(policy)).map(({ policy }) => bulkAllowCommand(policy, 'all')),
    toKey,
  )
    .filter((equal) => equal.length > 1)
    .map(([command]) => command.with('--dry-run'));
  return commands.length === 0
    ? []
    : [
        {
          text: 'One command can allow the recorded shell commands of all workloads. To preview it:',
          commands,
        },
      ];
}

/**
 * Returns the suggestions for allowing the listed violations of one policy. No rule is suggested for a program that
 * another policy has denied. Nor is one suggested if the denial is probably wanted (see {@link isIntendedDenial}),
 * unless the program is a shell whose command was recorded.
 */
async function findNeeds(client: ApiClient, group: Group, listing: Listing): Promise<Needs> {
  const { policy, policies } = group;
  if (!isReadable(policy))
    return {
      advice: [
        { text: `The plugin cannot suggest a rule for these violations: ${policy.unreadable?.cause ?? ''}` },
      ],
      offers: [],
    };
  // A suggested exception for a shell names either the workload or its image. `withImageReasons` chooses between the
  // two, but needs further requests to the cluster. So call it only if a violation has the reason `Caller`, as that of
  // a denied shell usually does.
  const hasShells = group.records.some(({ reason }) => reason === 'Caller');
  const listed = hasShells
    ? await withImageReasons(client, policy.metadata.namespace, group.records)
    : group.records;
  const steps = adviseNow(policy, policies, listed);
  const recordsIn = (some: readonly ViolationRow[]): ViolationRecord[] =>
    some.filter(({ namespace }) => namespace === policy.metadata.namespace).map(({ record }) => record);
  // Suggest no command for an exec that another policy denies. Allowing it in this policy would not let it run.
  const deniedByOthers = recordsIn(listing.others).filter(({ action }) => action === 'protect');
  const records = withoutBlocked(listed, deniedByOthers);
  const reported = withoutBlocked(records, recordsIn(listing.rows).filter(isIntendedDenial));
  const unblocked = steps.filter(({ exec }) => reported.includes(exec));

  const hasText = (exec: ViolationRecord) => exec.arguments !== undefined || exec.argumentsTruncated === true;
  const offered = steps.filter(
    ({ exec }) =>
      reported.includes(exec) || (records.includes(exec) && exec.action === 'protect' && hasText(exec)),
  );
  // `adviseOnRelease` suggests commands that switch a workload to monitor mode. A user who pastes all printed commands
  // could thus unprotect many workloads. So suggest them only if all listed violations are from one workload.
  const releaseSteps = isOfOneWorkload(listing)
    ? (await findDeniedReleases(client, steps)).flatMap(adviseOnRelease)
    : [];
  const advised = releaseSteps.length > 0 ? steps.map(withoutRecording) : steps;
  return {
    advice: adviseOnViolations(advised, unblocked, 'violations'),
    offers: findShellSuggestions(offered),
    releaseSteps,
  };
}

function isOfOneWorkload({ rows }: Listing): boolean {
  return (
    new Set(rows.map(({ namespace, record }) => `${namespace}/${workloadOfViolation(record)}`)).size === 1
  );
}

/**
 * Suggests allowing a denied shell command in all namespaces, if another namespace already has an exception for it.
 * Equal denials in several namespaces are not enough for that, because they can be one attack on all of them.
 */
async function adviseOnAllowedElsewhere(
  client: ApiClient,
  offers: readonly ShellSuggestion[],
): Promise<Message[]> {
  const denied = offers
    .filter(({ policy }) => managerOf(policy) !== undefined)
    .flatMap(({ steps }) =>
      steps.filter(({ entry }) => entry?.starts.some(({ action }) => action === 'protect')),
    );
  if (denied.length === 0) return [];
  const sources = await fetchClusterPolicies(client);
  const byNamespace = [...Map.groupBy(denied, ({ policy }) => policy).values()];
  return joinEqualParagraphs(
    byNamespace.flatMap((steps) => sources.flatMap((source) => adviseOnAllNamespaces(steps, source))),
  );
}
