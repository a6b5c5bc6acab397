// `policy allow NAME --from-violations -A`: grants each workload of a cluster policy the shell commands that monitor mode
// has recorded for it.
import { isDeepStrictEqual } from 'node:util';
import { type BulkGrant, type LeftCause, toException } from '@runtime-enforcer/api/advice/bulk-grants';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { Room } from '@runtime-enforcer/api/policy/shell-offer/command-offer';
import { hasRoomForSignedEntries } from '@runtime-enforcer/api/policy/shell-offer/signed-entries';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { PluginError } from '../../base/plugin-error.ts';
import { escapeLine, type Line } from '../../base/line.ts';
import { type Note, printLine } from '../../base/terminal.ts';
import { describeApplyLimit } from '../../cluster/applied-fields.ts';
import type { Connection } from '../../cluster/connection.ts';
import { type Change, CLUSTER_POLICIES, clusterPolicyOf, objectAt } from '../../cluster/objects.ts';
import { formatParagraphs, joinEqualParagraphs } from '../../output/paragraphs.ts';
import { counted } from '../../output/named.ts';
import { adding, editClusterExceptions } from '../../rules/policy-exceptions.ts';
import { adviseOnSeparate, GRANT_REASON, LEFT_CAUSES, listBulkGrants } from '../../views/bulk-grants.ts';
import { describeDisplaced } from '../../views/displaced-violations.ts';
import { adviseOnRecording } from '../../views/next-steps.ts';
import { fetchWorkloadFacts } from '../../views/protection-facts.ts';
import { adviseOnAllNamespaces } from '../../views/shared-entries.ts';
import { adviseOnLeftAlerts } from '../../views/release-steps.ts';
import { describeCovered } from '../../views/shell-offer.ts';
import { grantCommand } from '../../views/violation-remedies.ts';
import { pluginPrefix } from '../../base/programs.ts';
import { type Plan, reporting, saying, toWarnings } from '../plan.ts';
import { awaitClusterPolicy } from '../waits.ts';

const UNLISTED_COST =
  'a dropped program that only learning has seen may go unnoticed, and an exception may miss the next run or revision';
const READ_THEM =
  "an intruder's shell command can look like an honest one. Read each entry above; those seen once come first";

interface GrantRequest {
  /** Of the cluster policy. */
  readonly name: string;
  /** Undefined stands for all. */
  readonly namespace: string | undefined;
  readonly reason: string | undefined;
}

/** @throws PluginError if the cluster policy is missing or cannot be read, or if the exceptions exceed its limits */
export async function planShellGrants(
  connection: Connection,
  { name, namespace, reason = GRANT_REASON }: GrantRequest,
): Promise<Plan> {
  const { client } = connection;
  const target = objectAt(connection, CLUSTER_POLICIES, name);
  const notes: Note[] = [];
  const [stored, { namespaces, forbidden }] = await Promise.all([
    target.get(),
    fetchWorkloadFacts(client, namespace, (line) => notes.push(line)),
  ]);
  const source = clusterPolicyOf(stored);
  const hasTrial = source.spec.trial !== undefined;
  const isCopy = (policy: WorkloadPolicy): boolean =>
    managerOf(policy) === name && (hasTrial || !isTrial(policy));
  const copies = namespaces.flatMap(({ policies }) => policies.filter(isCopy));
  if (namespace !== undefined && copies.length === 0)
    throw new PluginError(
      `${target.title} does not apply in namespace ${quote(namespace)}`,
      `${pluginPrefix()} policy list -A`,
    );
  const listAll = (room: Room): BulkGrant[] =>
    namespaces.flatMap((facts) =>
      facts.policies.filter(isCopy).flatMap((policy) => listBulkGrants(facts, policy, room)),
    );
  let all = listAll({});
  // The exceptions of all namespaces share the limits of the one cluster policy.
  if (!hasRoomForSignedEntries(source.spec, source.spec.trial ?? {}, { exceptions: all.map(toException) }))
    all = listAll({ omitsSignedEntries: true });
  const grants = all.filter(({ entries }) => entries.length > 0);
  notes.push(
    ...describeSeparate(all, reason),
    ...describeLeft(all, copies, namespace),
    ...toWarnings(describeDisplaced(copies)),
  );
  if (forbidden.length > 0)
    notes.push({ warning: `you may not list ${forbidden.join(', ')}, so ${UNLISTED_COST}` });
  const change = toChange(grants, reason);
  const changed = change(stored);
  if (changed === undefined)
    return { notes, steps: [saying(`No shell command to grant in ${target.title}.`)] };

  if (namespace !== undefined) notes.push(...adviseOnCopying(grants, reason));
  const served = grants.flatMap(({ steps, entries }) =>
    steps.filter(({ entry }) => entry !== undefined && entries.includes(entry)),
  );
  notes.push(
    ...formatParagraphs(adviseOnAllNamespaces(served, source)),
    ...toWarnings(describeApplyLimit(changed)),
  );
  const entryCount = grants.reduce((sum, { entries }) => sum + entries.length, 0);
  const what = `${counted(entryCount, 'shell command')} in ${target.title}, by ${counted(grants.length, 'exception')}`;
  const write = async () =>
    await target.update((current) => (isDeepStrictEqual(current, stored) ? changed : change(current)));
  return {
    summary(terminal) {
      for (const line of describeEntries(grants)) printLine(terminal, escapeLine(line));
    },
    notes: [...notes, { warning: READ_THEM }],
    question: [`Allow ${what}?`],
    steps: [
      { write, ...reporting('Successfully allowed', 'allow', what) },
      awaitClusterPolicy(target, change),
    ],
    next: formatParagraphs(adviseOnLeftAlerts(grants)),
  };
}

/** The exceptions are fixed here, so a retry after a conflict grants nothing that was not shown. */
function toChange(grants: readonly BulkGrant[], reason: string): Change {
  const byPart = Map.groupBy(grants, (grant) => (isTrial(grant.policy) ? 'trial' : 'enforced'));
  return (object) => {
    let edited = object;
    for (const [part, own] of byPart)
      edited = editClusterExceptions(
        edited,
        part,
        adding(own.map((grant) => ({ ...toException(grant), reason }))),
      );
    return edited === object ? undefined : edited;
  };
}

/** Each entry once, with a line for each of its containers. The entry that some container used least comes first. */
function describeEntries(grants: readonly BulkGrant[]): Line[] {
  const uses = grants.flatMap((grant) => grant.entries.map((entry) => ({ grant, entry })));
  uses.sort((one, other) => one.entry.count - other.entry.count);
  const lines: Line[] = [];
  for (const [text, equal] of Map.groupBy(uses, ({ entry }) => entry.text ?? '')) {
    // Without the label, a tenant's shell command could pass for a command that this program advises.
    lines.push({ verbatim: `entry: ${toOperand(text)}` });
    for (const { grant, entry } of equal)
      lines.push(`  seen ${entry.count === 1 ? 'once' : `${entry.count} times`} in ${describePlace(grant)}`);
    const caveats = new Set(equal.flatMap(({ entry }) => (entry.kind === 'listed' ? entry.caveats : [])));
    for (const caveat of caveats) lines.push(`  ${caveat}`);
  }
  return lines;
}

/** The two commands for a token stay together, because the user chooses one of them. */
function describeSeparate(grants: readonly BulkGrant[], reason: string): Line[] {
  const { single = [], choices = [] } = Object.groupBy(
    grants.flatMap((grant) =>
      grant.separate.map((each) => adviseOnSeparate({ ...grant, separate: [each] }, reason)),
    ),
    ({ length }) => (length === 1 ? 'single' : 'choices'),
  );
  return formatParagraphs([...joinEqualParagraphs(single.flat()), ...choices.flat()]);
}

/** A staging namespace gives the entries for production. */
function adviseOnCopying(grants: readonly BulkGrant[], reason: string): Line[] {
  const text = 'To allow the same in another namespace or cluster, run this with its -n or --context:';
  const commands = grants.map(({ policy, container, settings, scope }) =>
    grantCommand(policy, container, settings, scope, reason),
  );
  return formatParagraphs([{ text, commands }]);
}

function describeLeft(
  grants: readonly BulkGrant[],
  copies: readonly WorkloadPolicy[],
  namespace: string | undefined,
): Note[] {
  const notes: Note[] = [];
  for (const [cause, why] of Object.entries(LEFT_CAUSES)) {
    const own = grants.filter(({ left }) => left.has(cause as LeftCause));
    if (own.length > 0)
      notes.push(`Left out, because ${why}:`, ...own.map((grant) => `  ${describePlace(grant)}`));
  }
  const steps = grants.flatMap((grant) => grant.steps);
  const others = copies.reduce((sum, { status }) => sum + (status?.violations.length ?? 0), 0) - steps.length;
  if (others > 0)
    notes.push(
      `Left out, because this command grants only shell commands: ${counted(others, 'other violation')}.`,
    );
  const where = namespace === undefined ? '-A' : `-n ${namespace}`;
  if (notes.length > 0)
    notes.push({ text: 'To see what was left out:', command: `${pluginPrefix()} violations ${where}` });
  return [...notes, ...formatParagraphs(adviseOnRecording(steps, '--from-violations -A'))];
}

function describePlace(grant: BulkGrant): string {
  return describeCovered(grant) + (isTrial(grant.policy) ? ' (trial)' : '');
}
