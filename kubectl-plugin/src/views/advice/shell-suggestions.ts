// Formats the shell commands that the plugin suggests allowing for a container, with when each was seen and the plugin
// commands that allow them. Those commands spell out their rules, so later violations do not change what they add.
import { LAST_RESORT_PAGE } from '../../advice/adviser.ts';
import { listPrinted, type OptionKind, type Outlet } from '../../advice/outlets.ts';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { joinSettings } from '@runtime-enforcer/api/resources/rule-settings';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import { isFull } from '@runtime-enforcer/api/status/violations/violation-status';
import { groupsOf } from '../../base/groups.ts';
import { indentLine, type Line, type Message, type Verbatim } from '../../base/line.ts';
import { joinEqualParagraphs } from '../../output/paragraphs.ts';
import { counted } from '../../output/named.ts';
import { settingsCommand } from './violation-remedies.ts';
import type { ShellSuggestion, SuggestedEntry } from '../../advice/present-advice.ts';

const STATUS_IS_FULL =
  'The status of the policy has no room for further violations, so some shell commands may be missing here. Allow the expected shell commands to make room, and then let the workload run each of its tasks again.';
/**
 * The kinds of suggested rule that get a separate command, printed directly below the shell command that they allow.
 * Each is paired with the sentence that is printed above the command that adds the rule. The word `COST` in that
 * sentence is replaced by the risks of the rule.
 */
const SINGLE_OPTIONS: readonly (readonly [OptionKind, string])[] = [
  ['textBesideInjection', 'To allow this shell command, if intended:'],
  [
    'wideText',
    'To allow these shell commands with the placeholder {}{}, which matches more values than {}, run the following command. The risk is that COST:',
  ],
  ['lastResort', 'As the last resort, run the following command. The risk is that COST:'],
];
export const NO_NARROW_RULE = 'No narrow rule can allow this shell command.';
const ALL_THE_SAME = 'To allow the shell command anyway, run the following command. The risk is that COST:';

/**
 * Formats the suggestions: which program starts which shell, each shell command with when it was seen, and the plugin
 * commands that allow them. Suggestions that differ only in their containers, times and counts are printed once. The
 * caller must escape unprintable characters before printing.
 */
export function describeSuggestions<Offer extends ShellSuggestion>(
  offers: readonly Offer[],
  place: Outlet,
  adviseOn: (offer: Offer) => Message[] = () => [],
): Line[] {
  const keyOfEntry = (offer: Offer, entry: SuggestedEntry) => [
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
    const adviseOnAll = (adviceOf: (offer: Offer) => Message[]) =>
      joinEqualParagraphs(shown.flatMap(adviceOf)).map(indentLine);
    const byCaller = Map.groupBy(first.entries, ({ starts }) => starts[0]?.caller ?? 'an unknown program');
    for (const [caller, own] of byCaller) {
      const paths = new Set(own.flatMap(({ starts }) => starts.map(({ executablePath }) => executablePath)));
      lines.push(`${describeCovered(first)}: ${caller} starts ${[...paths].join(', ')}`);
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

/** Describes, for a message, the containers to which a suggested exception or rule would apply. */
export function describeCovered({
  policy,
  container,
  scope,
}: Pick<ShellSuggestion, 'policy' | 'container' | 'scope'>): string {
  const { namespace, name } = policy.metadata;
  return scope === undefined
    ? `container ${container} under policy ${managerOf(policy) ?? name} in namespace ${namespace}`
    : describeScope({ namespace, container, ...scope });
}

/**
 * Formats a tenant's shell command as a line. Its prefix keeps it from looking like a command that the plugin advises.
 */
export function toShellCommandLine(text: string): Verbatim {
  return { verbatim: `shell command: ${toOperand(text)}` };
}

function describeEntry(entry: SuggestedEntry): Line[] {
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
    `    seen ${times}${programs.length > 0 ? `; it ${verb} ${programs.join(', ')}` : ''}`,
    ...remarksOn(entry).map((remark) => `    ${remark}`),
  ];
}

function remarksOn(entry: SuggestedEntry): readonly string[] {
  switch (entry.kind) {
    case 'listed':
      return entry.caveats;
    case 'leftOut':
      return [`LEFT OUT, because it may be an attack: ${entry.why}`];
    case 'unlistable':
      return [
        `WILL BE DENIED: ${entry.why}${entry.wider === undefined && entry.cause !== 'credential' ? `; ${LAST_RESORT_PAGE}` : ''}`,
        // If only a broader rule (`wider`) could allow this shell command, list the risks of that rule. Skip the first
        // risk, because it is printed elsewhere, above the command that adds the rule.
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

function adviseOnEntry(offer: ShellSuggestion, entry: SuggestedEntry | undefined, place: Outlet): Message[] {
  const steps = offer.steps.filter((step) => step.entry === entry);
  // A shell command that may be an old injection has a rule, which is withheld. Its cause says how to allow it by its ID.
  const withheld = steps.find(({ options }) => options[0]?.kind === 'injection')?.cause;
  if (place === 'violations' && entry?.kind === 'listed' && withheld !== undefined)
    return [{ text: `LEFT OUT: ${withheld}.` }];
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

function adviseOnTexts(offer: ShellSuggestion, place: Outlet): Message[] {
  const isPart = offer.entries.some(({ kind }) => kind === 'leftOut' || kind === 'unlistable');
  return adviseOnKind(
    offer,
    place,
    'text',
    `To allow ${isPart ? 'those shell commands for which a narrow rule exists' : 'these shell commands'}, if intended:`,
  );
}

/**
 * Returns a paragraph with `text` and one command. That command adds all suggested rules of the given `kind`. The
 * result is empty if no such rule is suggested.
 */
function adviseOnKind(
  { policy, container, scope, steps, reason }: ShellSuggestion,
  place: Outlet,
  kind: OptionKind,
  text: string,
): Message[] {
  const options = steps
    .flatMap((step) => listPrinted(step.options, place))
    .filter((option) => option.kind === kind);
  if (options[0] === undefined) return [];
  const cost = kind === 'wideText' ? (options[0].costs[0] ?? '') : options[0].costs.join(' and ');
  const command = settingsCommand(
    policy,
    container,
    joinSettings({}, ...options.map(({ settings }) => settings)),
    scope,
    reason,
  );
  return [{ text: text.replace('COST', () => cost), commands: [command] }];
}
