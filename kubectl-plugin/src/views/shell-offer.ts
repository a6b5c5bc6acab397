// Shows the offer of shell exceptions for one container: each entry with its evidence, and the commands that accept it.
// Each command has its entries written out, so it grants nothing that was recorded after it was printed.
import { type Advice, LAST_RESORT_PAGE } from '@runtime-enforcer/api/advice/adviser';
import { listPrinted, type OptionKind, type Place } from '@runtime-enforcer/api/advice/places';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { NarrowScope } from '@runtime-enforcer/api/policy/exceptions/narrow-scope';
import { offerCommands } from '@runtime-enforcer/api/policy/shell-offer/command-offer';
import { toShellCommand } from '@runtime-enforcer/api/policy/shell-offer/text-structure';
import { isEnabled, joinSettings } from '@runtime-enforcer/api/resources/rule-settings';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasMark } from '@runtime-enforcer/api/shell/redaction-mark';
import { isFull } from '@runtime-enforcer/api/status/violations/violation-status';
import { groupsOf } from '../base/groups.ts';
import { indentLine, type Line, type Verbatim } from '../base/line.ts';
import { type Paragraph, formatParagraphs, joinEqualParagraphs } from '../output/paragraphs.ts';
import { counted, shortList } from '../output/named.ts';
import { grantCommand, adviseNow, remedyCommand } from './violation-remedies.ts';

type OfferedEntry = NonNullable<Advice['entry']>;

const STATUS_IS_FULL =
  'The status of the policy has no room for further violations, so some shell commands may be missing here. Allow the expected ones to make room, and then let the workload run each of its tasks again.';
/** The options that get a command of their own, below their entry. `COST` stands for their costs. */
const SINGLE_OPTIONS: readonly (readonly [OptionKind, string])[] = [
  ['injection', 'If you know that the application itself needs this shell command, allow it:'],
  ['textBesideInjection', 'To allow this shell command, if intended:'],
  ['wideText', 'To allow these shell commands with wide placeholders, at the cost that COST:'],
  ['lastResort', 'As the last resort, at the cost that COST:'],
];
const ALL_THE_SAME = 'To allow the shell command anyway, at the cost that COST:';

/** The entries for the containers that one exception covers. */
export interface ShellOffer {
  readonly policy: WorkloadPolicy;
  readonly container: string;
  /** Undefined: the change goes into the policy's own rules. */
  readonly scope: NarrowScope | undefined;
  readonly steps: readonly Advice[];
  /** The texts first, and then the starts without one. */
  readonly entries: readonly OfferedEntry[];
  /** For `--reason` of its commands. */
  readonly reason?: string;
}

/** The offers for those of the execs that are shells of an application. @param steps of one policy */
export function findShellOffers(steps: readonly Advice[]): ShellOffer[] {
  const shells = steps.filter(({ entry }) => entry !== undefined);
  const rankOf = ({ kind, text }: OfferedEntry) => (text === undefined ? 2 : Number(kind === 'leftOut'));
  return groupsOf(shells, ({ exec, scope }) => JSON.stringify([exec.containerName, scope])).map((own) => {
    const [{ policy, exec, scope }] = own;
    const entries = [...new Set(own.flatMap(({ entry }) => entry ?? []))];
    entries.sort((one, other) => rankOf(one) - rankOf(other));
    return { policy, container: exec.containerName, scope, steps: own, entries };
  });
}

/**
 * Why no entry can list some of the texts among these violations, as a clause. An acknowledgement changes nothing: the
 * next text is denied all the same.
 */
export function findUnlistable(policy: WorkloadPolicy, all: readonly ViolationRecord[]): string | undefined {
  const recorded = all.filter((record) => record.reason === 'Caller' && record.arguments !== undefined);
  return adviseNow(policy, [], recorded).flatMap(({ entry }) =>
    entry?.kind === 'unlistable' && entry.cause === 'varies' ? entry.why : [],
  )[0];
}

/** Why the credential in one of these shell commands gets no plain entry, and which change helps, as a clause. */
export function findUnlistableCredential(execs: readonly RecordedExec[]): string | undefined {
  const commands = execs
    .filter(({ reason }) => reason === 'Caller')
    .flatMap((exec) => toShellCommand(exec) ?? []);
  const redacted = commands.filter(({ command }) => command.some(hasMark));
  for (const offer of offerCommands(redacted.map((each) => ({ ...each, count: 1 })))) {
    if (offer.kind !== 'unlistable' || offer.cause !== 'credential') continue;
    return offer.wider === undefined ? offer.why : `${offer.why}; "violations" shows how to allow it anyway`;
  }
  return undefined;
}

/**
 * Who starts which shell, each entry with its evidence, and the commands that a place may print. Offers that differ only in
 * their containers, and in when and how often a text was seen, are printed once. The lines are not escaped.
 */
export function describeOffers<Offer extends ShellOffer>(
  offers: readonly Offer[],
  place: Place,
  adviseOn: (offer: Offer) => Paragraph[] = () => [],
): Line[] {
  const keyOfEntry = (offer: Offer, entry: OfferedEntry) => [
    entry.kind,
    entry.text,
    entry.programs,
    remarksOn(entry),
    adviseOnEntry(offer, entry, place).map(({ text }) => text),
    [...new Set(entry.starts.map(({ caller, executablePath }) => `${caller} ${executablePath}`))],
  ];
  const keyOf = (offer: Offer) =>
    JSON.stringify([
      adviseOn(offer).map(({ text }) => text),
      offer.entries.map((entry) => keyOfEntry(offer, entry)),
    ]);
  const lines: Line[] = [];
  for (const [first, ...others] of groupsOf(offers, keyOf)) {
    const shown = [first, ...others];
    const adviseOnAll = (adviceOf: (offer: Offer) => Paragraph[]) =>
      formatParagraphs(joinEqualParagraphs(shown.flatMap(adviceOf))).map(indentLine);
    const byCaller = Map.groupBy(first.entries, ({ starts }) => starts[0]?.caller ?? 'an unknown program');
    for (const [caller, own] of byCaller) {
      const paths = new Set(own.flatMap(({ starts }) => starts.map(({ executablePath }) => executablePath)));
      lines.push(`${describeCovered(first)}: ${caller} starts ${shortList([...paths])}`);
      for (const entry of own) {
        const index = first.entries.indexOf(entry);
        const advice = adviseOnAll((offer) => adviseOnEntry(offer, offer.entries[index], place));
        lines.push(...describeEntry(entry), ...advice.map(indentLine));
      }
    }
    if (first.policy.status !== undefined && isFull(first.policy.status)) lines.push(`  ${STATUS_IS_FULL}`);
    if (others.length > 0)
      lines.push(`  The same holds for ${others.length} more: ${others.map(describeCovered).join('; ')}`);
    lines.push(...adviseOnAll((offer) => [...adviseOnTexts(offer, place), ...adviseOn(offer)]));
  }
  return lines;
}

/** The containers that the exception of an offer covers. */
export function describeCovered({
  policy,
  container,
  scope,
}: Pick<ShellOffer, 'policy' | 'container' | 'scope'>): string {
  const { namespace, name } = policy.metadata;
  return scope === undefined
    ? `container ${container} under policy ${managerOf(policy) ?? name} in namespace ${namespace}`
    : describeScope({ namespace, container, ...scope });
}

/** Shows a tenant's shell command. Without the label, it could pass for a command that this program advises. */
export function toShellCommandLine(text: string): Verbatim {
  return { verbatim: `shell command: ${toOperand(text)}` };
}

function describeEntry(entry: OfferedEntry): Line[] {
  const { text, count, firstSeen, lastSeen, programs } = entry;
  const verb = entry.starts.every(({ action }) => action === 'protect') ? 'would start' : 'started';
  const [first, last] = [firstSeen, lastSeen].map((time) => time.replace(/\.\d+/, ''));
  const times =
    count === 1 ? `once, at ${first}` : `${counted(count, 'time')}, first at ${first}, last at ${last}`;
  const missing =
    entry.kind === 'unrecorded'
      ? 'the shell command was not recorded'
      : 'further shells, without a recorded command';
  return [
    indentLine(text === undefined ? { verbatim: `(${missing})` } : toShellCommandLine(text)),
    `    seen ${times}${programs.length > 0 ? `; it ${verb} ${shortList(programs)}` : ''}`,
    ...remarksOn(entry).map((remark) => `    ${remark}`),
  ];
}

function remarksOn(entry: OfferedEntry): readonly string[] {
  switch (entry.kind) {
    case 'listed':
      return entry.caveats;
    case 'leftOut':
      return [`LEFT OUT, because it may be an attack: ${entry.why}`];
    case 'unlistable':
      return [
        `WILL BE DENIED: ${entry.why}${entry.wider === undefined && entry.cause !== 'credential' ? `; ${LAST_RESORT_PAGE}` : ''}`,
        // The first cost stands above the command.
        ...(entry.wider?.costs.slice(1) ?? []).map((caveat) => `if you allow it, ${caveat}`),
      ];
    case 'notKept':
      return [
        'these shell commands were too long or too many to record. Protect mode denies each one that matches no allowed shell command',
      ];
    case 'recordedSince':
      return [
        'these shells started before arguments were recorded, or their commands differ from a recorded one only in values',
      ];
    case 'unrecorded':
      return [];
  }
}

function adviseOnEntry(offer: ShellOffer, entry: OfferedEntry | undefined, place: Place): Paragraph[] {
  const steps = offer.steps.filter((step) => step.entry === entry);
  const isOfOneCommand = entry?.kind === 'unlistable' && entry.cause !== 'varies';
  return SINGLE_OPTIONS.flatMap(([kind, text]) =>
    adviseOnKind(
      { ...offer, steps },
      place,
      kind,
      kind === 'wideText' && isOfOneCommand ? ALL_THE_SAME : text,
    ),
  );
}

function adviseOnTexts(offer: ShellOffer, place: Place): Paragraph[] {
  const isPart = offer.entries.some(({ kind }) => kind === 'leftOut' || kind === 'unlistable');
  return adviseOnKind(
    offer,
    place,
    'text',
    `To allow ${isPart ? 'those shell commands for which a narrow rule exists' : 'these shell commands'}, if intended:`,
  );
}

/** One command for all options of a kind. */
function adviseOnKind(
  { policy, container, scope, steps, reason }: ShellOffer,
  place: Place,
  kind: OptionKind,
  text: string,
): Paragraph[] {
  const options = steps
    .flatMap((step) => listPrinted(step.options, place))
    .filter((option) => option.kind === kind);
  if (options[0] === undefined) return [];
  const cost = kind === 'wideText' ? (options[0].costs[0] ?? '') : options[0].costs.join(' and ');
  const command = grantCommand(
    policy,
    container,
    joinSettings({}, ...options.map(({ settings }) => settings)),
    scope,
    reason,
  );
  return [{ text: text.replace('COST', () => cost), commands: [command] }];
}

/** After a denial, how to end a recording that has no end. A trial records until its adoption, which prints this. */
export function adviseOnRecordingEnd({ policy, container, scope, steps }: ShellOffer): Paragraph[] {
  const denied = steps.find(({ entry }) => entry?.starts.some(({ action }) => action === 'protect'));
  const lasting = denied && rulesForRecord(policy.spec, denied.exec, Number.MAX_SAFE_INTEGER);
  if (!isEnabled(lasting?.executables, 'violationArguments')) return [];
  const command = remedyCommand(policy, container, { violationArguments: 'Omit' }, scope);
  return [
    {
      text: 'Once the workload has run each of its tasks, stop recording arguments in this container:',
      commands: [command],
    },
  ];
}
