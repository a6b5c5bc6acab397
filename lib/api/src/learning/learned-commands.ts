// Derives the shell commands that `--restrict` allows to an application, from the sample that learning has recorded.
import type { Writable } from '../base/writable.ts';
import { redactCommand } from '../credentials/redaction.ts';
import {
  suggestCommands,
  type CommandSuggestion,
  type SeenCommand,
  showCommand,
  toConstant,
  type WiderEntry,
} from '../policy/suggestions/command-suggestion.ts';
import { joinSettings, type Settings } from '../resources/rule-settings.ts';
import type {
  Observation,
  ObservedCaller,
  ObservedShellStart,
} from '../resources/workload-policy-proposal.ts';
import { hasMark } from '../shell/redaction-mark.ts';

/**
 * A warning about a shell command that learning recorded. `text` is the command. `why` and `caveat` explain the
 * problem, and become part of a sentence in the message.
 */
export type CommandFinding =
  | { readonly kind: 'leftOutText' | 'unlistableText'; readonly text: string; readonly why: string }
  | {
      readonly kind: 'credentialText';
      readonly text: string;
      readonly why: string;
      /**
       * A broader rule that would allow the shell command. It is only shown to the user, who may add it to the policy.
       */
      readonly wider: WiderEntry | undefined;
    }
  | { readonly kind: 'textCaveat'; readonly text: string; readonly caveat: string }
  | { readonly kind: 'textsNotKept'; readonly caller: string; readonly count: number };

/** The command lines with which the program `caller` may start the program `path`. */
interface CommandsOfCaller {
  readonly path: string;
  readonly caller: string;
  readonly commands?: readonly (readonly string[])[] | undefined;
}

type Offers = readonly CommandSuggestion<SeenCommand>[];

/**
 * Caches the suggested rules for each caller, because several steps of a review need them for the same observations.
 */
const known = new WeakMap<readonly ObservedShellStart[], ReadonlyMap<string, Offers>>();
const redactedObservations = new WeakMap<Observation, Observation>();

/**
 * Returns the observation with the credentials in its shell commands redacted. Agents of earlier releases stored them
 * unredacted. Only credentials in a recognizable position, such as after `--password`, can be found here.
 */
export function withRedactedCommands(observation: Observation): Observation {
  const previous = redactedObservations.get(observation);
  if (previous !== undefined) return previous;
  const { executablePath, callers, shellStarts } = observation;
  const redact = (command: readonly string[]) => redactCommand(command, { executablePath, isCut: false });
  const result: Writable<Observation> = { ...observation };
  if (callers !== undefined)
    result.callers = callers.map((call) =>
      call.commands ? { ...call, commands: call.commands.map(redact) } : call,
    );
  if (shellStarts !== undefined)
    result.shellStarts = shellStarts.map((start) =>
      start.command ? { ...start, command: redact(start.command) } : start,
    );
  redactedObservations.set(observation, result);
  return result;
}

/**
 * Returns the suggested rules for the shell commands of one caller. Returns undefined if learning has no counts for
 * that caller's commands, for example because a user chose them.
 */
function offersOf({ shellStarts, executablePath }: Observation, caller: string): Offers | undefined {
  if (shellStarts === undefined) return undefined;
  const toSeen = ({ command, count }: ObservedShellStart) =>
    command === undefined ? [] : { executablePath, command, count, isCut: false };
  const byCaller =
    known.get(shellStarts) ??
    new Map(
      Array.from(
        Map.groupBy(shellStarts, (start) => start.caller),
        ([each, own]) => [each, suggestCommands(own.flatMap(toSeen))],
      ),
    );
  known.set(shellStarts, byCaller);
  return byCaller.get(caller);
}

/**
 * Takes the observation of a shell, and fills in the recorded `commands` for each caller that is the application.
 * Commands that look like injections are left out. `commands` is set even if no command remains, because `--restrict`
 * lets a caller that lacks this field run any command.
 */
export function withLearnedCommands(shell: Observation): Observation {
  if (shell.shellStarts === undefined || shell.callers === undefined) return shell;
  const withTexts = (call: ObservedCaller): ObservedCaller => {
    const offers = offersOf(shell, call.caller);
    const wasRecording = call.commands !== undefined || call.textVaries === true;
    if (offers === undefined || call.outside === true || !wasRecording) return call;
    const keysOf = (some: Offers) =>
      new Set(some.flatMap(({ seen }) => seen.map(({ command }) => command.join('\0'))));
    const counted = keysOf(offers);
    // Agents of earlier releases report a shell command in `commands`, but do not count it in `shellStarts`. The
    // suggested rules come only from `shellStarts`, so add such commands here, or the policy would deny them.
    const uncounted = (call.commands ?? []).filter((command) => !counted.has(command.join('\0')));
    const regular = offers.filter(({ kind }) => kind !== 'leftOut').flatMap(({ seen }) => seen);
    const { textVaries: _varies, ...others } = call;
    return { ...others, commands: [...uncounted, ...regular.map(({ command }) => command)] };
  };
  return { ...shell, callers: shell.callers.map(withTexts) };
}

/**
 * Returns the rules that allow the learned shell commands of these calls. It also returns warnings about commands that
 * the rules do not allow, and about rules that are risky.
 */
export function listLearnedCommands(
  calls: readonly CommandsOfCaller[],
  observations: readonly Observation[],
): { readonly settings: Settings; readonly findings: readonly CommandFinding[] } {
  const settings: Settings[] = [];
  const findings: CommandFinding[] = [];
  for (const { path, caller, commands = [] } of calls) {
    const shell = observations.find(({ executablePath }) => executablePath === path);
    const toSeen = (command: readonly string[]) => ({
      executablePath: path,
      command,
      count: 1,
      isCut: false,
    });
    const offers =
      (shell && offersOf(shell, caller)) ??
      suggestCommands(commands.filter((each) => each.some(hasMark)).map(toSeen));
    const offered = new Set<string>();
    for (const offer of offers.map(withChosenCodeListed)) {
      // Skip a command whose arguments do not show what it runs, such as `sh -s`. The next loop lists its command line
      // as it is. If the command starts a shell that reads from its input, `--restrict` warns about it separately.
      if (offer.kind === 'unlistable' && offer.cause === 'openShell') continue;
      for (const { command } of offer.seen) offered.add(command.join('\0'));
      if (offer.kind === 'listed') settings.push(offer.settings);
      findings.push(...toFindings(offer));
    }
    for (const command of commands.filter((each) => !offered.has(each.join('\0')))) {
      const seen = [toSeen(command)];
      const answer = toConstant(seen);
      if (answer.kind === 'listed') settings.push(answer.settings);
      else if (command.some(hasMark)) findings.push(...toFindings({ ...answer, seen }));
      else settings.push({ allowedCommands: [{ command, startedBy: 'Anyone' }] });
    }
    const notKept = shell?.shellStarts?.find(
      (start) => start.caller === caller && start.command === undefined,
    );
    if (notKept !== undefined) findings.push({ kind: 'textsNotKept', caller, count: notKept.count });
  }
  return { settings: joinSettings({}, ...settings), findings };
}

/**
 * Accepts a suggested rule that was held back because the application chooses which code the shell command runs. That
 * risk becomes a warning instead. Learning saw the application run the command, so the promoted policy must allow it.
 */
function withChosenCodeListed(offer: CommandSuggestion<SeenCommand>): CommandSuggestion<SeenCommand> {
  if (offer.kind !== 'unlistable' || offer.cause !== 'chosenCode' || offer.wider === undefined) return offer;
  const { entry, settings, costs } = offer.wider;
  return { kind: 'listed', settings, text: entry, caveats: costs, seen: offer.seen };
}

function toFindings(offer: CommandSuggestion<SeenCommand>): CommandFinding[] {
  if (offer.kind === 'listed')
    return offer.caveats.map((caveat) => ({ kind: 'textCaveat', text: offer.text, caveat }));
  const texts = offer.seen.slice(0, 1).map(showCommand);
  if (offer.kind === 'unlistable' && offer.cause === 'credential')
    return texts.map((text) => ({ kind: 'credentialText', text, why: offer.why, wider: offer.wider }));
  const kind = offer.kind === 'leftOut' ? 'leftOutText' : 'unlistableText';
  return texts.map((text) => ({ kind, text, why: offer.why }));
}
