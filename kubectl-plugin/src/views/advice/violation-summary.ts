// The short advice that `violations` prints below its table if the full advice is too long for a terminal. It counts
// the workloads instead of advising on each violation, but it names every workload with a listed violation that looks
// like an injection or concerns a file that the container may have written.
import type { Message } from '../../base/line.ts';
import { groupsOf } from '../../base/groups.ts';
import { toKey } from '../../base/prose.ts';
import { hasBulkAllow } from '../../evidence/narrow-scope.ts';
import { bulkAllowCommand } from './violation-remedies.ts';
import type { Advice } from '../../advice/adviser.ts';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { outcomeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { counted } from '../../output/named.ts';
import { workloadOfViolation } from '../../model/workload-rows.ts';
import { refOfRecord } from '../../model/namespace.ts';

/** A listed violation with its policy, and with the reason why it looks suspicious, if there is one. */
export type Finding = Pick<Advice<ViolationRecord>, 'policy' | 'exec' | 'suspicion'>;

/**
 * The kinds of violation that count as a possible attack, the worst first. Each has a phrase that completes a message
 * beginning with "2 workloads".
 */
const ATTACK_FACTS: readonly (readonly [(finding: Finding) => boolean, string])[] = [
  [
    (each) => each.suspicion?.kind === 'injection' && !isTooLong(each),
    'tried to run a usual shell command with something added to it',
  ],
  [
    ({ suspicion }) => suspicion?.kind === 'droppedProgram',
    'tried to run a file that the container may have written',
  ],
  [isTooLong, 'tried to run a shell command that was too long to record in full'],
];

/** Whether a shell command is suspected although only its beginning was recorded, so that no addition is certain. */
export function isTooLong({ suspicion, exec }: Finding): boolean {
  return suspicion?.kind === 'injection' && exec.argumentsTruncated === true && isShell(exec.executablePath);
}

/** Lists the workloads that may have been attacked. Each is named once, under the worst thing that it did. */
export function describePossibleAttacks(findings: readonly Finding[]): Message[] {
  const paragraphs: Message[] = [];
  let remaining = findings;
  for (const [applies, fact] of ATTACK_FACTS) {
    const own = remaining.filter(applies);
    if (own.length === 0) continue;
    const names = [...new Map(own.map((each) => [workloadKeyOf(each), nameWorkload(each)])).values()].sort();
    paragraphs.push({
      text: `${counted(names.length, 'workload')} ${fact}. This may be an attack: ${names.join(', ')}`,
    });
    remaining = withoutWorkloadsOf(remaining, own);
  }
  return paragraphs;
}

/** Whether the violation is one of those that {@link describePossibleAttacks} reports. */
export function mayBeAttack(finding: Finding): boolean {
  return ATTACK_FACTS.some(([applies]) => applies(finding));
}

/** Says what happened in the workloads that show no sign of an attack. Each workload counts once. */
export function describeOtherWorkloads(findings: readonly Finding[]): Message[] {
  const attacked = findings.filter(mayBeAttack);
  const others = withoutWorkloadsOf(findings, attacked);
  const denied = others.filter(({ exec }) => outcomeOf(exec) === 'denied');
  const monitored = withoutWorkloadsOf(others, denied);
  const shells = monitored.filter(isApplicationShell);
  const programs = withoutWorkloadsOf(monitored, shells);
  const noun = attacked.length > 0 ? 'other workload' : 'workload';
  const sentences = [
    { some: denied, fact: 'tried to start a program that a policy denied' },
    { some: shells, fact: 'started a shell, which protect mode would deny' },
    { some: programs, fact: 'ran a program that is not allowed' },
  ]
    .filter(({ some }) => some.length > 0)
    .map(({ some, fact }) => `${counted(new Set(some.map(workloadKeyOf)).size, noun)} ${fact}.`);
  return sentences.length === 0 ? [] : [{ text: sentences.join(' ') }];
}

/**
 * Suggests `policy allow --from-violations` for the recorded shell commands, in the form that allows nothing else. A
 * workload's own policy gets no such advice, because for it the same option may allow the whole shell.
 */
export function adviseOnRecordedShells(findings: readonly Finding[]): Message[] {
  const recorded = withoutWorkloadsOf(findings, findings.filter(mayBeAttack)).filter(
    (each) => isApplicationShell(each) && each.exec.action === 'monitor' && each.exec.arguments !== undefined,
  );
  const policies = recorded
    .map(({ policy }) => policy)
    .filter((each) => hasBulkAllow(each) && !isTrial(each));
  const commands = groupsOf(policies, (each) => toKey(bulkAllowCommand(each, 'all'))).map((own) => {
    const namespaces = new Set(own.map(({ metadata }) => metadata.namespace));
    return bulkAllowCommand(own[0], namespaces.size > 1 ? 'all' : 'namespace');
  });
  const text = 'To review the shell commands that monitor mode has recorded, and then allow them:';
  return commands.length === 0 ? [] : [{ text, commands }];
}

/** Returns the namespace and name of a violation's workload, such as `shop/web`. */
export function nameWorkload({ policy, exec }: Finding): string {
  return `${policy.metadata.namespace}/${refOfRecord(exec).name}`;
}

function isApplicationShell({ suspicion }: Finding): boolean {
  return suspicion?.kind === 'applicationShell';
}

function workloadKeyOf({ policy, exec }: Finding): string {
  return `${policy.metadata.namespace}/${workloadOfViolation(exec)}`;
}

function withoutWorkloadsOf(findings: readonly Finding[], excluded: readonly Finding[]): Finding[] {
  const keys = new Set(excluded.map(workloadKeyOf));
  return findings.filter((each) => !keys.has(workloadKeyOf(each)));
}
