// `policy allow NAME --from-violations -A`: grants each workload of a cluster policy the shell commands that monitor mode
// has recorded for it.
import { type BulkGrant, findBulkGrant, type LeftCause } from '@runtime-enforcer/api/advice/bulk-grants';
import { mapInParallel } from '@runtime-enforcer/api/base/parallel';
import { finishSteps } from '@runtime-enforcer/api/base/steps';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { findLimitError } from '@runtime-enforcer/api/resources/rule-limits';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { escapeLine, type Line } from '../../base/line.ts';
import { type Note, printLine } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { type Change, CLUSTER_POLICIES, clusterPolicyOf, objectAt } from '../../cluster/objects.ts';
import { formatParagraphs } from '../../output/paragraphs.ts';
import { counted } from '../../output/named.ts';
import { adding, editClusterExceptions } from '../../rules/policy-exceptions.ts';
import { describeDisplaced } from '../../views/displaced-violations.ts';
import { withImageReasons } from '../../views/lasting-scope.ts';
import { adviseOnRecording } from '../../views/next-steps.ts';
import { listPolicies } from '../../views/protection-facts.ts';
import { describeCovered, findShellOffers, type ShellOffer } from '../../views/shell-offer.ts';
import { adviseNow } from '../../views/violation-remedies.ts';
import { pluginPrefix } from '../../base/programs.ts';
import { type Plan, reporting, saying, toWarnings } from '../plan.ts';
import { awaitClusterPolicy } from '../waits.ts';

/** It is constant, so that a later run adds to the same exceptions. */
const DEFAULT_REASON = 'shell commands that monitor mode recorded';
const PARALLEL_NAMESPACES = 8;
const READ_THEM =
  "an intruder's shell command can look like an honest one. Read each entry above; those seen once come first";
/** In the order in which they are printed. */
const LEFT_CAUSES: Readonly<Record<LeftCause, string>> = {
  intrusion: 'the workload has a dropped program, or a shell command that adds to another',
  denied: 'protect mode denies the shell command',
  opensShell: 'together, the entries would allow any shell command',
  notPlain: 'no plain entry lists the shell command',
  tooLarge: 'together, the entries exceed the limits of a policy',
  noScope: 'the violation names neither a workload nor an image',
  noText: 'the shell command was not recorded',
};

interface Grant extends BulkGrant {
  readonly offer: ShellOffer;
}

/** @throws PluginError if the cluster policy is missing or cannot be read, or if the exceptions exceed its limits */
export async function planShellGrants(
  connection: Connection,
  name: string,
  reason = DEFAULT_REASON,
): Promise<Plan> {
  const { client } = connection;
  const target = objectAt(connection, CLUSTER_POLICIES, name);
  const [stored, policies] = await Promise.all([target.get(), listPolicies(client, undefined)]);
  const hasTrial = clusterPolicyOf(stored).spec.trial !== undefined;
  const copies = policies.filter((policy) => managerOf(policy) === name && (hasTrial || !isTrial(policy)));
  const neighbours = Map.groupBy(policies, ({ metadata }) => metadata.namespace);
  const offers = await mapInParallel(
    copies,
    PARALLEL_NAMESPACES,
    async (policy) => await findOffers(client, policy, neighbours.get(policy.metadata.namespace) ?? []),
  );
  const all = offers.flatMap(toGrants);
  const grants = all.filter(({ entries }) => entries.length > 0);
  const notes = [...describeLeft(all, copies), ...toWarnings(describeDisplaced(copies))];
  const change = toChange(grants, reason);
  if (change(stored) === undefined)
    return { notes, steps: [saying(`No shell command to grant in ${target.title}.`)] };

  const entryCount = grants.reduce((sum, { entries }) => sum + entries.length, 0);
  const what = `${counted(entryCount, 'shell command')} in ${target.title}, by ${counted(grants.length, 'exception')}`;
  const write = async () => await target.update(change);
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
  };
}

async function findOffers(
  client: ApiClient,
  policy: WorkloadPolicy,
  neighbours: readonly WorkloadPolicy[],
): Promise<ShellOffer[]> {
  const shells = (policy.status?.violations ?? []).filter(({ executablePath }) =>
    hasShellName(executablePath, 'restricted'),
  );
  const execs = await withImageReasons(client, policy.metadata.namespace, shells);
  return findShellOffers(adviseNow(policy, neighbours, execs));
}

/** A workload with too many entries is left out, so that it does not block the others. @param offers of one policy */
function toGrants(offers: readonly ShellOffer[]): Grant[] {
  const wanted = offers.map((offer): Grant => ({ ...findBulkGrant(offer.steps), offer }));
  if (isWithinLimits(wanted)) return wanted;
  const grants: Grant[] = [];
  for (const grant of wanted.toSorted((one, other) => one.entries.length - other.entries.length)) {
    if (isWithinLimits([...grants, grant])) grants.push(grant);
    else grants.push({ ...grant, entries: [], settings: {}, left: new Set(grant.left).add('tooLarge') });
  }
  return grants;
}

function isWithinLimits(grants: readonly Grant[]): boolean {
  const spec = grants[0]?.offer.policy.spec;
  if (spec === undefined) return true;
  const exceptions = [...(spec.exceptions ?? []), ...grants.map(toException)];
  return finishSteps(findLimitError({ ...spec, exceptions })) === undefined;
}

function toException({ offer: { policy, scope, container }, settings }: Grant): PolicyException {
  return { namespace: policy.metadata.namespace, ...scope, container, executables: settings };
}

/** The exceptions are fixed here, so a retry after a conflict grants nothing that was not shown. */
function toChange(grants: readonly Grant[], reason: string): Change {
  const byPart = Map.groupBy(grants, ({ offer }) => (isTrial(offer.policy) ? 'trial' : 'enforced'));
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
function describeEntries(grants: readonly Grant[]): Line[] {
  const uses = grants.flatMap(({ offer, entries }) => entries.map((entry) => ({ offer, entry })));
  uses.sort((one, other) => one.entry.count - other.entry.count);
  const lines: Line[] = [];
  for (const [text, equal] of Map.groupBy(uses, ({ entry }) => entry.text ?? '')) {
    // Without the label, a tenant's shell command could pass for a command that this program advises.
    lines.push({ verbatim: `entry: ${toOperand(text)}` });
    for (const { offer, entry } of equal)
      lines.push(`  seen ${entry.count === 1 ? 'once' : `${entry.count} times`} in ${describePlace(offer)}`);
    const caveats = new Set(equal.flatMap(({ entry }) => (entry.kind === 'listed' ? entry.caveats : [])));
    for (const caveat of caveats) lines.push(`  ${caveat}`);
  }
  return lines;
}

function describeLeft(grants: readonly Grant[], copies: readonly WorkloadPolicy[]): Note[] {
  const notes: Note[] = [];
  for (const [cause, why] of Object.entries(LEFT_CAUSES)) {
    const own = grants.filter(({ left }) => left.has(cause as LeftCause));
    if (own.length > 0)
      notes.push(`Left out, because ${why}:`, ...own.map(({ offer }) => `  ${describePlace(offer)}`));
  }
  const steps = grants.flatMap(({ offer }) => offer.steps);
  const others = copies.reduce((sum, { status }) => sum + (status?.violations.length ?? 0), 0) - steps.length;
  if (others > 0)
    notes.push(
      `Left out, because this command grants only shell commands: ${counted(others, 'other violation')}.`,
    );
  if (notes.length > 0)
    notes.push({ text: 'To see what was left out:', command: `${pluginPrefix()} violations -A` });
  return [...notes, ...formatParagraphs(adviseOnRecording(steps, '--from-violations -A'))];
}

function describePlace(offer: ShellOffer): string {
  return describeCovered(offer) + (isTrial(offer.policy) ? ' (trial)' : '');
}
