// The plan of `policy allow NAME --from-violations` with `-A` or `ns/NAME`. It allows each workload the shell commands
// that monitor mode has recorded for it, under a cluster policy or under the policy of a namespace.
import { isDeepStrictEqual } from 'node:util';
import { plugin, toNamespaceWords } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import type { Advice } from '../../advice/adviser.ts';
import { type BulkException, toException } from '../../advice/bulk-exceptions.ts';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import type { Room } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { hasRoomForSignedEntries } from '@runtime-enforcer/api/policy/suggestions/signed-entries';
import { MAX_SHELL_ENTRY_BYTES } from '@runtime-enforcer/api/shell/shell-entry';
import {
  MAY_BE_EMPTY,
  MAY_BE_NEGATIVE,
  PLACEHOLDER,
  WIDE_PLACEHOLDER,
} from '@runtime-enforcer/api/shell/placeholders';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { reportError } from '../../base/error-text.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { escapeLine, indentLine, type Line } from '../../base/line.ts';
import { posixWord } from '../../base/shell-word.ts';
import { type Note, printLine } from '../../base/terminal.ts';
import { describeApplyLimit } from '../../cluster/applied-fields.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  type Change,
  CLUSTER_POLICIES,
  clusterPolicyOf,
  objectAt,
  type ObjectHandle,
  POLICIES,
  policyOf,
} from '../../cluster/objects.ts';
import { isClusterPolicyOperand, policyName } from '../../cluster/resource-names.ts';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasBulkAllow } from '../../evidence/narrow-scope.ts';
import type { Namespace } from '../../model/namespace.ts';
import { counted, shortList } from '../../output/named.ts';
import { detachShellCommands } from '../../rules/only-container.ts';
import { adding, namespacedExceptions, toExceptionChange } from '../../rules/policy-exceptions.ts';
import { BULK_REASON, listBulkExceptions } from '../../forecast/bulk-exceptions.ts';
import { describeDisplaced } from '../../views/violations/displaced-violations.ts';
import { adviseOnRecording } from '../../views/advice/next-steps.ts';
import { adviseOnAllNamespaces } from '../../views/advice/shared-entries.ts';
import { adviseOnLeftAlerts } from '../../views/advice/release-steps.ts';
import { describeReach, warnOfLeftCommands } from '../../views/exceptions/left-commands.ts';
import { settingsCommand } from '../../views/advice/violation-remedies.ts';
import { mayBeAttack, nameWorkload } from '../../views/advice/violation-summary.ts';
import { type Plan, reporting, saying, toWarnings } from '../plan.ts';
import { toIdCommand } from './violation-requests.ts';
import { awaitClusterPolicy, awaitPolicy } from '../waits.ts';
import { PODS_AND_OBJECTS, readNamespaces } from '../../model/namespace-reader.ts';
import { adviseNow } from '../../advice/present-advice.ts';
import { listCopyChanges, toSpecChange } from '../changes.ts';

const UNLISTED_COST =
  'this command may overlook a program that is not from the image, and an exception may not cover the next Job or the next version of a workload';
const READ_THEM =
  "an attacker's shell command can look like one of the application's own, so read each entry above. The entries that were seen least often come first";

interface GrantRequest {
  /** The policy as the user named it, such as `only-images` or `cwp/only-images`. */
  readonly operand: string;
  /** The namespace whose violations are used, or undefined for all namespaces. */
  readonly namespace: string | undefined;
  readonly reason: string | undefined;
}

/** The policy that gets the exceptions. */
interface Holder {
  readonly target: ObjectHandle;
  readonly stored: KubeObject;
  /** The parsed policy, if it is a cluster policy. */
  readonly source: ClusterWorkloadPolicy | undefined;
  /** The policies that store its violations: the copies of a cluster policy, or else the policy itself. */
  readonly reporters: readonly WorkloadPolicy[];
}

/** An exception to write, and the part of the policy that gets it. */
interface Addition {
  readonly part: 'enforced' | 'trial';
  readonly exception: PolicyException;
}

/**
 * Returns a plan to add exceptions to a policy that allow each workload the shell commands recorded for it.
 * Some shell commands are left out, for example those that look like an attack or seem to contain a token.
 * @throws PluginError if the policy is missing or cannot be read, or if the exceptions exceed its limits
 */
export async function planBulkAllow(
  connection: Connection,
  { operand, namespace, reason = BULK_REASON }: GrantRequest,
): Promise<Plan> {
  const listing = await readNamespaces(connection.reader, namespace, {
    ...PODS_AND_OBJECTS,
    policies: 'required',
    proposals: 'optional',
    agents: 'installed',
  });
  const { all: namespaces, forbidden, unreadable } = listing;
  const notes: Note[] = unreadable.map((error) => reportError(error).text);
  const { target, stored, source, reporters } =
    namespace === undefined
      ? await readClusterHolder(connection, operand, namespaces)
      : await readHolderIn(connection, operand, listing.of(namespace));
  const isReporter = (policy: WorkloadPolicy): boolean => reporters.includes(policy);
  const listAll = (room: Room): BulkException[] =>
    namespaces.flatMap((facts) =>
      facts.policies.filter(isReporter).flatMap((policy) => listBulkExceptions(facts, policy, room)),
    );
  let all = listAll({});
  // A placeholder does not match a value that begins with a sign such as `-`, but a credential can begin that way. So a
  // shell command with a credential is normally listed in further variants that cover such values. Omit those variants
  // if a cluster policy would get too close to its size limits, which all namespaces share.
  if (
    source &&
    !hasRoomForSignedEntries(source.spec, source.spec.trial ?? {}, { exceptions: all.map(toException) })
  )
    all = listAll({ omitsSignedEntries: true });
  const grants = all.filter(({ entries }) => entries.length > 0);
  notes.push(...toWarnings(describeDisplaced(reporters)));
  const writtenFiles = namespaces.flatMap(({ policies }) =>
    policies.filter(isReporter).flatMap((policy) => listWrittenFiles(policy, policies)),
  );
  const closingNotes = [
    ...warnOfWrittenFiles(writtenFiles, namespace),
    ...describeLeft(all, reporters, { namespace, reason }),
  ];
  if (forbidden.length > 0)
    notes.push({ warning: `you may not list ${forbidden.join(', ')}, so ${UNLISTED_COST}` });
  const additions = grants.flatMap((grant) =>
    toAdditions(grant, reason, listing.of(grant.policy.metadata.namespace)),
  );
  const change = toChange(additions);
  const changed = change(stored);
  if (changed === undefined)
    return { notes, steps: [saying(`No shell command was added to ${target.title}.`)], closingNotes };

  if (namespace !== undefined) notes.push(...adviseOnCopying(grants, reason));
  const served = grants.flatMap(({ steps, entries }) =>
    steps.filter(({ entry }) => entry !== undefined && entries.includes(entry)),
  );
  if (source !== undefined) notes.push(...adviseOnAllNamespaces(served, source));
  notes.push(...toWarnings(describeApplyLimit(changed)));
  const entryCount = grants.reduce((sum, { entries }) => sum + entries.length, 0);
  const what = `${counted(entryCount, 'shell command')} in ${target.title}, by ${counted(additions.length, 'exception')}`;
  const policies =
    source === undefined
      ? [toSpecChange(policyOf(stored), policyOf(changed).spec)]
      : listCopyChanges(reporters, { before: source, after: clusterPolicyOf(changed) });
  const write = async () =>
    await target.update((current) => (isDeepStrictEqual(current, stored) ? changed : change(current)));
  return {
    summary(terminal) {
      for (const line of describeEntries(grants)) printLine(terminal, escapeLine(line));
    },
    notes: [...notes, { warning: READ_THEM }],
    changes: { reader: connection.reader, policies },
    question: [`Allow ${what}?`],
    steps: [
      { write, ...reporting('Successfully allowed', 'allow', what) },
      source === undefined ? awaitPolicy(target, { change }) : awaitClusterPolicy(target, change),
    ],
    next: adviseOnLeftAlerts(grants),
    closingNotes,
  };
}

async function readClusterHolder(
  connection: Connection,
  operand: string,
  namespaces: readonly Namespace[],
): Promise<Holder> {
  const target = objectAt(connection, CLUSTER_POLICIES, policyName(operand));
  const stored = await target.get();
  const source = clusterPolicyOf(stored);
  const reporters = namespaces
    .flatMap(({ policies }) => policies)
    .filter((each) => managerOf(each) === target.name && (source.spec.trial !== undefined || !isTrial(each)));
  return { target, stored, source, reporters };
}

/**
 * Finds the policy that `operand` means in one namespace. As in other commands, the namespace's own policy comes before
 * a cluster policy of the same name, unless the operand has the form `cwp/NAME`.
 */
async function readHolderIn(connection: Connection, operand: string, namespace: Namespace): Promise<Holder> {
  const name = policyName(operand);
  const own = isClusterPolicyOperand(operand)
    ? undefined
    : namespace.policies.find((each) => each.metadata.name === name && managerOf(each) === undefined);
  const target = objectAt({ ...connection, namespace: namespace.name }, POLICIES, name);
  if (own !== undefined && hasBulkAllow(own))
    return { target, stored: await target.get(), source: undefined, reporters: [own] };
  if (own !== undefined && !namespace.policies.some((each) => managerOf(each) === name))
    throw new PluginError(
      `ns/${namespace.name} needs a policy that applies to all pods and denies shells, and ${target.title} is not such a policy`,
      prose`to allow what the violations of that policy report: ${plugin`policy allow ${name} --from-violations -n ${namespace.name} --dry-run`}`,
    );
  const holder = await readClusterHolder(connection, operand, [namespace]);
  if (holder.reporters.length > 0) return holder;
  throw new PluginError(
    `${holder.target.title} does not apply in namespace ${quote(namespace.name)}`,
    plugin`policy list -A`,
  );
}

function toAdditions(grant: BulkException, reason: string, namespace: Namespace): Addition[] {
  const part = isTrial(grant.policy) ? 'trial' : 'enforced';
  const requested = { ...toException(grant), reason };
  const exceptions = detachShellCommands(requested, namespacedExceptions(grant.policy), namespace);
  return exceptions.map((exception) => ({ part, exception }));
}

/**
 * Returns the edit that adds the exceptions to the policy. It always adds the same exceptions, so a retry after
 * a conflict allows nothing that the user has not seen.
 */
function toChange(additions: readonly Addition[]): Change {
  const byPart = Map.groupBy(additions, ({ part }) => part);
  return (object) => {
    let edited = object;
    for (const [part, own] of byPart) {
      const added = own.map(({ exception }) => exception);
      edited = toExceptionChange(adding(added), part)(edited) ?? edited;
    }
    return edited === object ? undefined : edited;
  };
}

/** Lists each shell command to be allowed once, with a line for each container that ran it. The rarest comes first. */
function describeEntries(grants: readonly BulkException[]): Line[] {
  const uses = grants.flatMap((grant) => grant.entries.map((entry) => ({ grant, entry })));
  uses.sort((one, other) => one.entry.count - other.entry.count);
  const lines: Line[] = [];
  const byText = Map.groupBy(uses, ({ entry }) => entry.text ?? '');
  const caveatsOf = (some: typeof uses) =>
    new Set(some.flatMap(({ entry }) => (entry.kind === 'listed' ? entry.caveats : [])));
  const allCaveats = [...byText.values()].flatMap((equal) => [...caveatsOf(equal)]);
  const unprinted = Map.groupBy(allCaveats, (caveat) => caveat);
  for (const [text, equal] of byText) {
    // The text of the shell command comes from a tenant's container. Without the prefix "entry:", a user could mistake
    // it for a command that the plugin advises running.
    lines.push({ verbatim: `entry: ${toOperand(text)}` });
    for (const { grant, entry } of equal)
      lines.push(`  seen ${entry.count === 1 ? 'once' : `${entry.count} times`} in ${describeReach(grant)}`);
    for (const caveat of caveatsOf(equal)) {
      const count = unprinted.get(caveat)?.length ?? 0;
      unprinted.delete(caveat);
      if (count === 1) lines.push(`  ${caveat}`);
      else if (count > 1) lines.push(`  ${caveat} (this also applies to ${count - 1} of the entries below)`);
    }
  }
  return [...lines, ...explainPlaceholders([...byText.keys()])];
}

/** Explains the placeholders that occur in the entries, if any do. */
function explainPlaceholders(entries: readonly string[]): string[] {
  const has = (spelling: string): boolean => entries.some((entry) => entry.includes(spelling));
  const meanings: string[] = [];
  if (entries.some((entry) => entry.replaceAll(WIDE_PLACEHOLDER, '').includes(PLACEHOLDER)))
    meanings.push(`${PLACEHOLDER} stands for one value that needs no further quoting`);
  if (has(WIDE_PLACEHOLDER))
    meanings.push(`${WIDE_PLACEHOLDER} stands for one value whose special characters are quoted`);
  if (has(WIDE_PLACEHOLDER + MAY_BE_EMPTY))
    meanings.push(`a ${MAY_BE_EMPTY} after it also accepts an empty value`);
  if (has(MAY_BE_NEGATIVE + WIDE_PLACEHOLDER))
    meanings.push(`a ${MAY_BE_NEGATIVE} before it also accepts a negative number`);
  if (meanings.length === 0) return [];
  return [
    `In an entry, ${meanings.join(', and ')}. A shell command of more than about ${MAX_SHELL_ENTRY_BYTES} bytes matches no entry.`,
  ];
}

/**
 * Returns the commands that allow the same shell commands elsewhere, for example in production after a test in staging.
 */
function adviseOnCopying(grants: readonly BulkException[], reason: string): Line[] {
  const text =
    'To allow the same shell commands in another namespace or cluster, run the following command with another -n or --context:';
  const commands = grants.map(({ policy, container, settings, scope }) =>
    settingsCommand(policy, container, settings, scope, reason),
  );
  return [{ text, commands }];
}

/** Lists the violations of a policy whose file a container may have written. */
function listWrittenFiles(
  policy: WorkloadPolicy,
  policies: readonly WorkloadPolicy[],
): Advice<ViolationRecord>[] {
  const records = policy.status?.violations.filter(mayBeDropped) ?? [];
  return adviseNow(policy, policies, records).filter(mayBeAttack);
}

function warnOfWrittenFiles(
  steps: readonly Advice<ViolationRecord>[],
  namespace: string | undefined,
): Note[] {
  if (steps.length === 0) return [];
  const listing = plugin`violations ${toNamespaceWords(namespace)}`;
  const byFile = Map.groupBy(
    steps,
    (each) =>
      `${each.exec.executablePath ? posixWord(each.exec.executablePath) : 'a file without a path'} in ${nameWorkload(each)}`,
  );
  const details = [...byFile].flatMap(([file, [step]]) => {
    const command = step && toIdCommand(step);
    return command === undefined ? [] : indentLine(prose`If ${file} is needed, run: ${command}`);
  });
  return [
    {
      warning: prose`these files may be an attack, because a container may have written them. This command does not allow them: ${shortList([...byFile.keys()], listing)}`,
      details,
    },
  ];
}

/** Returns the closing notes, which name the violations and shell commands that the command has not allowed. */
function describeLeft(
  grants: readonly BulkException[],
  reporters: readonly WorkloadPolicy[],
  { namespace, reason }: { readonly namespace: string | undefined; readonly reason: string },
): Note[] {
  const steps = grants.flatMap((grant) => grant.steps);
  const others =
    reporters.reduce((sum, { status }) => sum + (status?.violations.length ?? 0), 0) - steps.length;
  const notes: Note[] = [];
  if (others > 0)
    notes.push(
      `This command allows only shell commands, so it has left out ${counted(others, 'other violation')}.`,
    );
  notes.push(...warnOfLeftCommands(grants, reason), ...adviseOnRecording(steps, '--from-violations -A'));
  const lacksCommand = grants.some(({ left }) => left.some(({ settings }) => settings === undefined));
  if (others === 0 && !lacksCommand) return notes;
  const command = plugin`violations ${toNamespaceWords(namespace)}`;
  return [
    ...notes,
    prose`To see the remaining violations, and the wider rules that could allow them: ${command}`,
  ];
}
