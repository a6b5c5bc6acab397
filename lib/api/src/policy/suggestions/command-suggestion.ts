// Suggests rules for the shell commands that one program was seen to run. Trials, promotion, `explain` and the browser
// page all get their suggestions from this file.
import { redactShellEntry } from '../../credentials/redaction.ts';
import { findListedTokens, TOKEN_CAVEAT } from '../../credentials/token-shape.ts';
import { findCommandProblem, uniqueCommands, type AllowedCommand } from '../../resources/allowed-command.ts';
import type { Settings } from '../../resources/rule-settings.ts';
import { escapeUnprintable } from '../../schema/printable-text.ts';
import { findEntryMistake } from '../../shell/entry-mistakes.ts';
import { PLACEHOLDER } from '../../shell/placeholders.ts';
import { toUsualName } from '../../shell/operand-use.ts';
import { hasMark, replaceMarks, showMarks } from '../../shell/redaction-mark.ts';
import {
  findEntryProblem,
  fitsShellEntries,
  MAX_SHELL_ENTRY_BYTES,
  reviewEntry,
  shellCommandIn,
} from '../../shell/shell-entry.ts';
import { findShellCommand } from '../matcher.ts';
import type { RecordedExec } from '../recorded-exec.ts';
import { kindOfCommand } from '../shell-command.ts';
import { findChosenCode, listApplicationCommands } from '../shell-scripts.ts';
import { SAMPLE_OF_SHAPE } from './command-sample.ts';
import { adviseOnCredential, findHiddenCost, MAY_BE_PRINTED, PASS_OTHERWISE } from './redacted-values.ts';
import { leavesRoom, PROMISES_SIGNED_ENTRIES, SIGN_IS_DENIED } from './signed-entries.ts';
import {
  type CommandStructure,
  findAddedPart,
  programsOf,
  type ShellCommand,
  structureOf,
  toShellCommand,
} from './command-structure.ts';
import { findPatterns, type ValuePattern } from './value-patterns.ts';
import { toPrefixEntry, toShellEntry, type WideEntry } from './varying-entry.ts';

export interface SeenCommand extends ShellCommand {
  readonly count: number;
}

/** A rule that would match the commands, but has risks (`costs`) that the user must accept explicitly. */
export interface WiderEntry {
  /** The rule as it is shown to the user. */
  readonly entry: string;
  readonly settings: Settings;
  readonly costs: readonly string[];
}

/**
 * The result of suggesting a rule for a group of shell commands: either the rule, or the reason why there is none.
 * `why` and the items of `caveats` are parts of sentences, which are inserted into messages.
 */
export type Answer =
  /**
   * A rule was found. `settings` is what to add to `executables`, and `text` is the rule as it is shown to the user.
   */
  | {
      readonly kind: 'listed';
      readonly settings: Settings;
      readonly text: string;
      readonly caveats: readonly string[];
    }
  /** No rule is suggested, because the command extends another known command, as an injected command would. */
  | { readonly kind: 'leftOut'; readonly why: string }
  /**
   * No safe rule was found for the commands. The `cause` is one of these:
   * - `varies`: the next command will differ, and no safe placeholder covers the difference.
   * - `openShell`: the arguments do not show what runs.
   * - `tooLong`: the kernel cannot compare the command.
   * - `credential`: no safe placeholder can stand for a redacted value.
   * - `chosenCode`: the application can choose what the shell runs.
   */
  | {
      readonly kind: 'unlistable';
      readonly cause: 'varies' | 'openShell' | 'tooLong' | 'credential' | 'chosenCode';
      readonly why: string;
      readonly wider?: WiderEntry;
    };

export type CommandSuggestion<Seen extends SeenCommand> = Answer & { readonly seen: readonly Seen[] };

export interface Room {
  /**
   * True if the policy is nearly full. A placeholder does not match a credential that begins with `-`, `+`, `@` or `=`,
   * so extra rules are normally suggested for those cases. This flag omits them.
   */
  readonly omitsSignedEntries?: boolean;
}

/**
 * If a command was seen with this many different numbers of arguments, as in `rm a`, `rm a b` and `rm a b c`, it is
 * assumed that the application can pass any number.
 */
const LIST_LENGTHS = 3;
const ANY_PLACEHOLDER = /(?:-\?)?(?:\{\})+\??/g;
const RUNS_ANYTHING =
  'the application can run any command, so the SHELL column of "workloads" will show allowed';
const RUNS_VALUE =
  'the program can run a value as a command, so the SHELL column of "workloads" will show allowed; a second command that is appended to the shell command is still denied';
const RUNS_INPUT =
  'whoever controls the input of xargs can choose further arguments of the program that it starts';
const MAY_BE_OPTION = 'the program may mistake a value for an option';

interface KnownCommand {
  readonly structure: CommandStructure;
  readonly shown: string;
}

interface Evidence {
  /** An example for each shell command that the policy already allows, such as `gzip x` for `gzip {}`. */
  readonly listed: readonly KnownCommand[];
  /** The commands of `listed`, followed by the commands that were seen. */
  readonly all: readonly KnownCommand[];
}

/**
 * Groups shell commands and suggests a rule for each group. Each command is in exactly one group, and groups that look
 * like injections come last.
 * @param seen the commands that one caller ran. A command may occur several times.
 * @param rules the rules that the container already has
 */
export function suggestCommands<Seen extends SeenCommand>(
  seen: readonly Seen[],
  rules?: Settings,
  room: Room = {},
): CommandSuggestion<Seen>[] {
  const byShape = Map.groupBy(seen, (each) => structureOf(each).shape);
  const evidence = collectEvidence(seen, rules);
  const offers = [...byShape.values()].flatMap((similar) => suggestForShape(similar, evidence));
  return withCosts(withinRoom(offers, rules, room), rules).toSorted(
    (one, other) => Number(one.kind === 'leftOut') - Number(other.kind === 'leftOut'),
  );
}

/**
 * Suggests a rule for one command, and uses similar commands in `others` to see which of its values vary. Unlike
 * {@link suggestCommands}, it does not skip a command that looks like an injection into another command.
 */
export function answerFor(command: SeenCommand, others: readonly SeenCommand[], rules?: Settings): Answer {
  const { shape } = structureOf(command);
  const similar = [command, ...others.filter((each) => structureOf(each).shape === shape)];
  const pick = (evidence: Evidence) =>
    withCosts(withinRoom(suggestForShape(similar, evidence), rules), rules).find(({ seen }) =>
      seen.includes(command),
    );
  const answer = pick(collectEvidence([command, ...others], rules));
  if (answer !== undefined && answer.kind !== 'leftOut') return answer;
  return pick({ listed: [], all: [] }) ?? toConstant([command]);
}

/** Returns the shell commands that the application may run, from `allowedCommands` and `allowedShellCommands`. */
export function listedCommands({ allowedCommands = [], allowedShellCommands = [] }: Settings = {}): string[] {
  const constants = allowedCommands
    .filter(({ startedBy }) => startedBy === 'Anyone')
    .flatMap(({ command }) => shellCommandIn(command) ?? []);
  return [...constants, ...allowedShellCommands];
}

/** Formats a command for display: the string after `sh -c`, or all arguments if the command has another form. */
export function showCommand({ command }: ShellCommand): string {
  return showMarks(shellCommandIn(command) ?? command.join(' '));
}

/** Formats the command of an exec with {@link showCommand}. Returns undefined if the arguments were not recorded. */
export function shellCommandOf(exec: RecordedExec): string | undefined {
  const command = toShellCommand(exec);
  return command && showCommand(command);
}

/** Returns an example for each shell command that the policy allows. For `gzip {}`, the example is `gzip x`. */
export function listEntryExamples(rules: Settings | undefined): Evidence['listed'] {
  return listedCommands(rules)
    .map(redactShellEntry)
    .map((entry) => {
      const command = ['sh', '-c', replaceMarks(entry, 'x').replaceAll(ANY_PLACEHOLDER, 'x')];
      return {
        shown: showMarks(entry),
        structure: structureOf({ executablePath: '/bin/sh', command, isCut: false }),
      };
    });
}

function collectEvidence(seen: readonly SeenCommand[], rules: Settings | undefined): Evidence {
  const listed = listEntryExamples(rules);
  return {
    listed,
    all: [...listed, ...seen.map((each) => ({ shown: showCommand(each), structure: structureOf(each) }))],
  };
}

function suggestForShape<Seen extends SeenCommand>(
  similar: readonly Seen[],
  { listed, all }: Evidence,
): CommandSuggestion<Seen>[] {
  const [first] = similar;
  if (first === undefined) return [];
  const structure = structureOf(first);
  const byCommand = [...Map.groupBy(similar, showCommand).values()];
  const forEach = (answer: (equal: readonly Seen[]) => Answer) =>
    byCommand.map((seen) => ({ ...answer(seen), seen }));
  const forAll = (answer: Answer) => [{ ...answer, seen: similar }];

  const bases = all.filter((base) => findAddedPart(structure, base.structure) !== undefined);
  const base = bases.find(({ shown }) => showCommand(first).startsWith(shown)) ?? bases[0];
  if (base !== undefined) {
    const addition = `${findAddedPart(structure, base.structure)} to \`${base.shown}\``;
    // The command looks like an injection into `base`, so suggest no rule. That also holds if the command was
    // truncated, although truncation can make a harmless command look injected. An attacker could otherwise pad an
    // injection until it is truncated, and so avoid this check.
    const why = first.isCut
      ? `it is too long for a policy to allow (the limit is about ${MAX_SHELL_ENTRY_BYTES} bytes) or is not text, and its recorded part may add ${addition}`
      : `it adds ${addition}`;
    return forEach(() => ({ kind: 'leftOut', why }));
  }
  if (first.isCut) return forAll(toTooLong());
  const text = findShellCommand(first.executablePath, first.command);
  if (text !== undefined && isLongestList(structure, all))
    return forAll(toVarying('the number of arguments varies'));

  const examples = listed.map((each) => each.structure).filter(({ shape }) => shape === structure.shape);
  const structures = [...similar.map(structureOf), ...examples];
  const patterns = findPatterns(structures);
  const placeholders = patterns.filter((pattern) => pattern !== undefined);
  const isFew =
    byCommand.length + examples.length < SAMPLE_OF_SHAPE &&
    !placeholders.some(({ isGenerated }) => isGenerated);
  if (placeholders.length === 0 || (isFew && deletesAnywhere(structure, placeholders)))
    return forEach(toConstant);
  return text === undefined
    ? suggestPrefix(similar, structure)
    : suggestPlaceholders(similar, structures, patterns);
}

/**
 * Adds warnings to each suggested rule, and withdraws a rule that would let the application run anything. Each rule is
 * checked together with the other suggestions and the policy's present rules, because one allowed command may write a
 * script that another one runs.
 */
function withCosts<Seen extends SeenCommand>(
  offers: readonly CommandSuggestion<Seen>[],
  rules: Settings | undefined,
): CommandSuggestion<Seen>[] {
  const commandsOf = (offer: Answer) =>
    offer.kind === 'listed' ? listApplicationCommands(offer.settings) : [];
  const listed = listApplicationCommands(rules);
  const all = [...listed, ...offers.flatMap(commandsOf)];
  const harmless = listed.filter((command) => findChosenCode(command, listed) === undefined);
  return offers.map(withTokenCaveat).map((offer) => {
    if (offer.kind !== 'listed') return offer;
    const own = commandsOf(offer);
    const reasons = [
      ...own.map((each) => findChosenCode(each, all)),
      ...harmless.map((each) => findChosenCode(each, own)),
    ];
    const reason = reasons.find((each) => each !== undefined);
    if (reason === undefined) return withCostOfRedaction(offer);
    const why = `the shell command is not safe to allow, because ${reason}; put the script into the image instead`;
    const wider = { entry: offer.text, settings: offer.settings, costs: [RUNS_ANYTHING, ...offer.caveats] };
    return { kind: 'unlistable', cause: 'chosenCode', why, wider, seen: offer.seen };
  });
}

/**
 * Removes the optional extra rules from suggestions if the policy is close to its size limit. The extra rules cover
 * credentials that begin with `-`, `+`, `@` or `=`, which a placeholder does not match. They are kept if a recorded
 * command really has such a credential.
 */
function withinRoom<Seen extends SeenCommand>(
  offers: readonly CommandSuggestion<Seen>[],
  rules: Settings | undefined,
  { omitsSignedEntries = false }: Room = {},
): CommandSuggestion<Seen>[] {
  const texts = offers.flatMap((offer) =>
    offer.kind === 'listed' ? (offer.settings.allowedShellCommands?.[0] ?? []) : [],
  );
  let taken = new Set([...(rules?.allowedShellCommands ?? []), ...texts]);
  return offers.map((offer) => {
    if (offer.kind !== 'listed') return offer;
    const wanted = new Set([...taken, ...(offer.settings.allowedShellCommands ?? [])]);
    if (
      wanted.size === taken.size ||
      !fitAll([offer.text], offer.seen) ||
      (!omitsSignedEntries && leavesRoom(wanted))
    ) {
      taken = wanted;
      return offer;
    }
    const caveats = offer.caveats.map((caveat) =>
      PROMISES_SIGNED_ENTRIES.has(caveat)
        ? `the ${omitsSignedEntries ? 'policy' : 'container'} has no room for the extra rules for credentials, so ${SIGN_IS_DENIED}`
        : caveat,
    );
    return { ...offer, settings: { allowedShellCommands: [offer.text] }, caveats };
  });
}

/**
 * Adds warnings to a suggested rule in which a placeholder replaces a redacted value. The user cannot see that value,
 * and it might be a whole command. If {@link findHiddenCost} finds such a risk, the user must approve the rule
 * explicitly.
 */
function withCostOfRedaction<Seen extends SeenCommand>(
  offer: CommandSuggestion<Seen>,
): CommandSuggestion<Seen> {
  const { seen } = offer;
  if (offer.kind !== 'listed' || !seen.some(isRedacted)) return offer;
  const caveats = [...offer.caveats, MAY_BE_PRINTED];
  const [hidden] = seen.flatMap((each) => findHiddenCost(structureOf(each)) ?? []);
  if (hidden === undefined) return { ...offer, caveats };
  const wider = { entry: offer.text, settings: offer.settings, costs: [hidden.cost, ...caveats] };
  return { kind: 'unlistable', cause: 'credential', why: `${hidden.why}; ${PASS_OTHERWISE}`, wider, seen };
}

function withTokenCaveat<Seen extends SeenCommand>(offer: CommandSuggestion<Seen>): CommandSuggestion<Seen> {
  if (offer.kind === 'listed' && findListedTokens(offer.settings).length > 0)
    return { ...offer, caveats: [...offer.caveats, TOKEN_CAVEAT] };
  if (offer.kind === 'unlistable' && offer.wider && findListedTokens(offer.wider.settings).length > 0)
    return { ...offer, wider: { ...offer.wider, costs: [...offer.wider.costs, TOKEN_CAVEAT] } };
  return offer;
}

function suggestPlaceholders<Seen extends SeenCommand>(
  similar: readonly Seen[],
  structures: readonly CommandStructure[],
  patterns: readonly (ValuePattern | undefined)[],
): CommandSuggestion<Seen>[] {
  const result = toShellEntry(structures, patterns);
  if (!result.ok) {
    const widerEntry = similar.some(isRedacted) ? result.widerEntry : undefined;
    return [suggestWider(similar, result.why, widerEntry)];
  }
  const { entry, caveats, widerEntry, signedVariables = [], signedWords = [] } = result;
  const allowedShellCommands = [entry, ...signedVariables];
  const { fitting, signed, others } = Object.groupBy(similar, (each) => {
    if (fitAll(allowedShellCommands, [each])) return 'fitting';
    return fitAll(signedWords, [each]) ? 'signed' : 'others';
  });
  const offers: CommandSuggestion<Seen>[] = [];
  if (fitting !== undefined)
    offers.push({ kind: 'listed', settings: { allowedShellCommands }, text: entry, caveats, seen: fitting });
  if (signed !== undefined) offers.push({ ...toSignedArgument(entry, signedWords), seen: signed });
  if (others !== undefined)
    offers.push(suggestWider(others, `a recorded value does not match \`${entry}\``, widerEntry));
  return offers;
}

function toSignedArgument(entry: string, signed: readonly string[]): Answer {
  const opensShell = signed.map(reviewEntry).some((review) => review.ok && review.opensShell);
  const costs = [
    opensShell ? `${MAY_BE_OPTION}, so the SHELL column of "workloads" will show allowed` : MAY_BE_OPTION,
    MAY_BE_PRINTED,
  ];
  return {
    kind: 'unlistable',
    cause: 'credential',
    why: `a credential in the shell command begins with -, +, @ or =, so it could be read as an option; change the credential to begin with another character, or ${PASS_OTHERWISE}`,
    wider: { entry, settings: { allowedShellCommands: [entry, ...signed] }, costs },
  };
}

/**
 * Builds the suggestion for shell commands that no safe rule matches. If the risky rule `wide` matches them, it is
 * included as an alternative, which the user must accept explicitly.
 * @param wide a rule with the placeholder `{}{}` in a position where the program may run the value as a command
 */
function suggestWider<Seen extends SeenCommand>(
  seen: readonly Seen[],
  why: string,
  wide: WideEntry | undefined,
): CommandSuggestion<Seen> {
  if (wide === undefined) return toUnlistable(seen, why);
  const { entry, signed } = wide;
  const allowedShellCommands = [[entry], [entry, ...signed]].find((entries) => fitAll(entries, seen));
  if (allowedShellCommands === undefined) return toUnlistable(seen, why);
  const wider = { entry, settings: { allowedShellCommands }, costs: [RUNS_VALUE] };
  const redacted = seen.find(isRedacted);
  if (redacted === undefined) {
    const varies = 'these shell commands vary, and only the placeholder {}{} matches their quoted values';
    return { kind: 'unlistable', cause: 'varies', why: varies, wider, seen };
  }
  return { ...toCredential(redacted, why), wider: { ...wider, costs: [RUNS_VALUE, MAY_BE_PRINTED] }, seen };
}

function fitAll(entries: readonly string[], commands: readonly ShellCommand[]): boolean {
  return commands.every(({ executablePath, command }) =>
    fitsShellEntries(entries, findShellCommand(executablePath, command) ?? ''),
  );
}

function suggestPrefix<Seen extends SeenCommand>(
  seen: readonly Seen[],
  { textIndex }: CommandStructure,
): CommandSuggestion<Seen>[] {
  const result = toPrefixEntry(
    seen.map(({ command }) => command),
    textIndex,
  );
  if (!result.ok) return [toUnlistable(seen, result.why)];
  const { entry, caveats } = result;
  return [
    {
      kind: 'listed',
      settings: { allowedCommands: [entry] },
      text: `${entry.command.join(' ')} …`,
      caveats,
      seen,
    },
  ];
}

/**
 * Suggests a rule that allows exactly one command, without placeholders.
 * @param equal the recorded occurrences of that command
 */
export function toConstant(equal: readonly SeenCommand[]): Answer {
  const [first] = equal;
  if (first === undefined || equal.some(({ isCut, command }) => isCut || findCommandProblem({ command })))
    return toTooLong();
  if (equal.some(isRedacted))
    return toCredential(first, 'only a rule without placeholders could allow the command');
  const kind = kindOfCommand(first, first.executablePath);
  if (kind === 'input') {
    const why = 'the command starts a shell that runs whatever it is given, so no rule can allow it safely';
    return { kind: 'unlistable', cause: 'openShell', why };
  }
  if (kind !== 'fixed') {
    const settings = toConstantSettings(equal);
    const unknown = 'the arguments do not show what the command runs';
    // xargs adds arguments from its input. If that is the only doubt, the command is as harmless as the program that
    // xargs starts, so a rule is offered. A command such as `nc HOST PORT -e /bin/sh` gets none.
    const command = first.command.map((word) => word.replaceAll(/\bxargs\b/g, 'program'));
    if (kindOfCommand({ command }, first.executablePath) === 'fixed') {
      const wider = { entry: showCommand(first), settings, costs: [RUNS_INPUT] };
      return {
        kind: 'unlistable',
        cause: 'openShell',
        why: `${unknown}, because xargs adds further arguments`,
        wider,
      };
    }
    const rule = settings.allowedShellCommands
      ? 'its text to allowedShellCommands'
      : 'it to allowedCommands, with startedBy: Anyone';
    const why = `${unknown}, so it may start a shell that runs anything, which no rule can allow safely; if you know that it does not, add ${rule}`;
    return { kind: 'unlistable', cause: 'openShell', why };
  }
  const hasValue = structureOf(first).pieces.some((piece) => piece.kind === 'operand');
  const caveats =
    hasValue && sumOf(equal) === 1
      ? [
          'the command was seen only once, so the rule allows exactly these arguments, and other values will be denied',
        ]
      : [];
  return { kind: 'listed', settings: toConstantSettings(equal), text: showCommand(first), caveats };
}

/**
 * Returns the fields of `executables` that allow exactly this command. They must match both `sh -c COMMAND` and
 * `sh -c -- COMMAND`, because `system()` adds the `--` since glibc 2.38. `allowedShellCommands` is preferred, because
 * one item there matches both forms.
 */
function toConstantSettings(equal: readonly SeenCommand[]): Settings {
  const commands: AllowedCommand[] = [];
  for (const { executablePath, command } of equal) {
    const text = findShellCommand(executablePath, command);
    const isEntry = text !== undefined && !text.includes(PLACEHOLDER) && escapeUnprintable(text) === text;
    // An item of `allowedShellCommands` that looks mistyped gets a warning, although this text is the real command.
    if (isEntry && (findEntryProblem(text) ?? findEntryMistake(text)) === undefined)
      return { allowedShellCommands: [text] };
    const [name = ''] = command;
    const forms =
      text === undefined
        ? [command]
        : [
            [name, '-c', text],
            [name, '-c', '--', text],
          ];
    commands.push(...forms.map((form) => ({ command: form, startedBy: 'Anyone' }) as const));
  }
  return {
    allowedCommands: uniqueCommands(commands).filter((each) => findCommandProblem(each) === undefined),
  };
}

/**
 * Whether a command was seen with many different numbers of arguments, as in `rm a`, `rm a b` and `rm a b c`, and
 * `structure` is the variant with the most. No single rule can cover all such variants. Picking the longest lets the
 * user be told so only once.
 */
function isLongestList(structure: CommandStructure, all: readonly KnownCommand[]): boolean {
  const namesOf = (each: CommandStructure) => each.named.map(({ name }) => name).join(' ');
  const names = namesOf(structure);
  const similar = all
    .filter((each) => namesOf(each.structure) === names)
    .map((each) => countOperands(each.structure));
  // Each place is counted separately. One argument less for `echo` and one more for `gzip` do not make a list.
  return countOperands(structure).some((count, place) => {
    const lengths = new Set(similar.map((counts) => counts[place] ?? 0));
    return lengths.size >= LIST_LENGTHS && count === Math.max(...lengths);
  });
}

/** Returns the number of operands in each part of a shell command. Operators such as `|` divide the parts. */
function countOperands({ pieces }: CommandStructure): number[] {
  const counts = [0];
  for (const { kind } of pieces) {
    if (kind === 'separator') counts.push(0);
    else if (kind === 'operand') counts.push((counts.pop() ?? 0) + 1);
  }
  return counts;
}

/** Whether a suggested rule could let `rm` delete any path, because a placeholder has no fixed directory before it. */
function deletesAnywhere(structure: CommandStructure, placeholders: readonly ValuePattern[]): boolean {
  return (
    programsOf(structure).some((program) => toUsualName(program) === 'rm') &&
    placeholders.some(({ prefix }) => prefix === '')
  );
}

function isRedacted({ command }: ShellCommand): boolean {
  return command.some(hasMark);
}

function toUnlistable<Seen extends SeenCommand>(seen: readonly Seen[], why: string): CommandSuggestion<Seen> {
  const redacted = seen.find(isRedacted);
  return { ...(redacted === undefined ? toVarying(why) : toCredential(redacted, why)), seen };
}

function toCredential(command: ShellCommand, why: string): Extract<Answer, { kind: 'unlistable' }> {
  return {
    kind: 'unlistable',
    cause: 'credential',
    why: `the shell command contains a credential, which must not be written into a policy, and ${why}; ${adviseOnCredential(structureOf(command))}`,
  };
}

function toVarying(why: string): Answer {
  const wayOut =
    'move the command into a script in the image that quotes its arguments, or, if the application runs no other variants, allow each variant yourself';
  return {
    kind: 'unlistable',
    cause: 'varies',
    why: `these shell commands vary, and no rule can allow them safely, because ${why}; ${wayOut}`,
  };
}

function toTooLong(): Answer {
  const why =
    'the shell command is too long or is not valid text, so no rule can allow it, and it may also be an attack; if the application needs it, move the command into a script in the image';
  return { kind: 'unlistable', cause: 'tooLong', why };
}

function sumOf(seen: readonly SeenCommand[]): number {
  return seen.reduce((total, { count }) => total + count, 0);
}
