// Shows the offer of shell exceptions for one container: each entry with its evidence, and the commands that accept it.
// Each command has its entries written out, so it grants nothing that was recorded after it was printed.
import {
  findShellOffer,
  isShellStart,
  joinLastResorts,
  joinListed,
  type OfferedEntry,
} from '@runtime-enforcer/api/policy/shell-offer/start-offer';
import { toReportedStart } from '@runtime-enforcer/api/learning/shell-starts';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions';
import { describeCosts } from '@runtime-enforcer/api/policy/remedy';
import { isEnabled, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isFull } from '@runtime-enforcer/api/status/violation-status';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { recordsOf } from '@runtime-enforcer/api/policy/links';
import { mayOfferLastResort } from '@runtime-enforcer/api/status/next-step';
import type { Line } from '../base/line.ts';
import type { Advice } from '../output/advice.ts';
import { counted, shortList } from '../output/named.ts';
import { shellWord } from '../output/shell-word.ts';
import type { PlacedContainer } from '../rules/policy-exceptions.ts';
import type { NarrowScope } from '../rules/rule-edits.ts';
import { remedyCommand, rulesFor, scopeFor } from './violation-remedies.ts';

/** The entries for the containers that one exception covers. */
export interface ShellOffer {
  readonly policy: WorkloadPolicy;
  readonly container: string;
  /** Undefined: the change goes into the policy's own rules. */
  readonly scope: NarrowScope | undefined;
  readonly entries: readonly OfferedEntry[];
}

/** The offers for those of the violations that are shells of an application. */
export function findShellOffers(
  policy: WorkloadPolicy,
  records: readonly (ViolationRecord & PlacedContainer)[],
): ShellOffer[] {
  const shells = records.filter((record) => isShellStart(rulesFor(policy, record), record));
  const groups = Map.groupBy(shells, (each) => JSON.stringify([each.containerName, scopeFor(policy, each)]));
  const offers: ShellOffer[] = [];
  for (const group of groups.values()) {
    const [first] = group;
    if (first === undefined) continue;
    const starts = group.map((record) => toReportedStart(record, policy.status?.violations ?? []));
    const entries = findShellOffer(rulesFor(policy, first), starts);
    offers.push({ policy, container: first.containerName, scope: scopeFor(policy, first), entries });
  }
  return offers;
}

/**
 * Why no entry can list some of the texts among these violations, as a clause. An acknowledgement changes nothing: the
 * next text is denied all the same.
 */
export function findUnlistable(
  policy: WorkloadPolicy,
  records: readonly ViolationRecord[],
): string | undefined {
  const recorded = records.filter((record) => record.reason === 'Caller' && record.arguments !== undefined);
  const entries = findShellOffers(policy, recorded).flatMap((offer) => offer.entries);
  return entries.flatMap((entry) =>
    entry.kind === 'unlistable' && entry.cause === 'varies' ? entry.why : [],
  )[0];
}

/** Who starts which shell, and each entry with its evidence. The lines are not escaped. */
export function describeShellOffer(offer: ShellOffer): Line[] {
  const { policy, entries } = offer;
  const lines: Line[] = [];
  for (const [caller, own] of Map.groupBy(
    entries,
    ({ starts }) => starts[0]?.caller ?? 'an unknown program',
  )) {
    const paths = new Set(own.flatMap(({ starts }) => starts.map(({ executablePath }) => executablePath)));
    lines.push(`${describeCovered(offer)}: ${caller} starts ${shortList([...paths])}`);
    for (const entry of own) lines.push(...describeEntry(entry));
  }
  if (policy.status !== undefined && isFull(policy.status))
    lines.push(
      '  The status of the policy is full, so texts may be missing. Accept these, and let each task run again.',
    );
  return lines;
}

/** Offers are equal if they differ only in their containers, and in when and how often a text was seen. */
export function groupEqualOffers<Offer extends ShellOffer>(
  offers: readonly Offer[],
  detailsOf: (offer: Offer) => unknown = () => undefined,
): Offer[][] {
  const keyOfEntry = (entry: OfferedEntry) => [
    entry.kind,
    entry.text,
    entry.programs,
    remarksOn(entry),
    [...new Set(entry.starts.map(({ caller, executablePath }) => `${caller} ${executablePath}`))],
  ];
  const keyOf = (offer: Offer) => JSON.stringify([detailsOf(offer), offer.entries.map(keyOfEntry)]);
  return [...Map.groupBy(offers, keyOf).values()];
}

/** The evidence of the first of equal offers, and the containers of the others. The lines are not escaped. */
export function describeEqualOffers([first, ...others]: readonly ShellOffer[]): Line[] {
  const lines = first === undefined ? [] : describeShellOffer(first);
  if (others.length > 0)
    lines.push(`  The same holds for ${others.length} more: ${others.map(describeCovered).join('; ')}`);
  return lines;
}

/** The containers that the exception of an offer covers. */
export function describeCovered({ policy, container, scope }: ShellOffer): string {
  const { namespace, name } = policy.metadata;
  return scope === undefined
    ? `container ${container} under policy ${managerOf(policy) ?? name} in namespace ${namespace}`
    : describeScope({ namespace, container, ...scope });
}

function describeEntry(entry: OfferedEntry): Line[] {
  const { text, count, firstSeen, lastSeen, programs } = entry;
  const verb = entry.starts.every(({ action }) => action === 'protect') ? 'would start' : 'started';
  const [first, last] = [firstSeen, lastSeen].map((time) => time.replace(/\.\d+/, ''));
  const times =
    count === 1 ? `once, at ${first}` : `${counted(count, 'time')}, first at ${first}, last at ${last}`;
  const missing = entry.kind === 'unrecorded' ? 'the text was not recorded' : 'further starts';
  return [
    // Without the label, a tenant's text could pass for a command that this program advises.
    { verbatim: text === undefined ? `  (${missing})` : `  text: ${toOperand(text)}` },
    `    seen ${times}${programs.length > 0 ? `; it ${verb} ${shortList(programs)}` : ''}`,
    ...remarksOn(entry).map((remark) => `    ${remark}`),
  ];
}

function remarksOn(entry: OfferedEntry): readonly string[] {
  switch (entry.kind) {
    case 'listed':
      return entry.caveats;
    case 'leftOut':
      return [`LEFT OUT as a possible attack: ${entry.why}`];
    case 'unlistable':
      return [`WILL BE DENIED: ${entry.why}`];
    case 'notKept':
      return [
        'their texts were too long or too many to keep, and each will be denied unless it fits an entry',
      ];
    case 'recordedSince':
      return ['they were before the recording, or differ from a recorded text only in values'];
    case 'unrecorded':
      return [];
  }
}

/**
 * The offer without the last resort, unless a recorded text cannot be listed and none looks like an injection.
 * @param all the violations that can show an injection
 */
export function withoutEarlyLastResorts(offer: ShellOffer, all = recordsOf(offer.policy)): ShellOffer {
  const attacked = new Set(
    offer.entries.flatMap(({ kind, starts }) => (kind === 'leftOut' ? [starts[0]?.caller] : [])),
  );
  const entries = offer.entries.map((entry) => {
    if (entry.lastResort === undefined) return entry;
    const [start] = entry.starts;
    const isDue =
      start !== undefined &&
      !attacked.has(start.caller) &&
      mayOfferLastResort(start, all, rulesFor(offer.policy, start).executables);
    return isDue ? entry : { ...entry, lastResort: undefined };
  });
  return { ...offer, entries };
}

/** The command for the texts, and the one for the last resort with its cost. */
export function adviseOnAcceptance(
  { policy, container, scope, entries }: ShellOffer,
  reason?: string,
): Advice[] {
  const option = reason === undefined ? '' : ` --reason ${shellWord(reason)}`;
  const commandFor = (settings: Settings) => `${remedyCommand(policy, container, settings, scope)}${option}`;
  const [texts, anyText] = [joinListed(entries), joinLastResorts(entries)];
  const advice: Advice[] = [];
  const isPart = entries.some(({ kind }) => kind === 'leftOut' || kind === 'unlistable');
  const which = isPart ? 'the texts that can be listed' : 'these texts';
  if (texts !== undefined)
    advice.push({ text: `To allow ${which}, if intended:`, commands: [commandFor(texts)] });
  if (anyText !== undefined) {
    const cost = describeCosts(anyText).join(' and ');
    advice.push({ text: `As the last resort, at the cost that ${cost}:`, commands: [commandFor(anyText)] });
  }
  return advice;
}

/** The command that ends the recording of arguments for the container of a violation, unless it ends by itself. */
export function adviseOnRecordingEnd(
  policy: WorkloadPolicy,
  record: ViolationRecord & PlacedContainer,
): Advice[] {
  const lasting = rulesForRecord(policy.spec, record, Number.MAX_SAFE_INTEGER);
  if (!isEnabled(lasting.executables, 'violationArguments')) return [];
  const settings = { violationArguments: 'Omit' } as const;
  const command = remedyCommand(policy, record.containerName, settings, scopeFor(policy, record));
  return [{ text: 'To end the recording of arguments, once every task has run:', commands: [command] }];
}
