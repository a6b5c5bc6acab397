// The offer for the shells that the application of one container has started: the answers of command-offer.ts, each
// checked against the rules and given its evidence, and the starts that have no recorded command.
import type { ShellStart } from '../learning/shell-starts.ts';
import { type EffectiveRules, withSettings } from '../policy/effective-rules.ts';
import { asViolation, decideRecorded, type RecordedExec } from '../policy/recorded-exec.ts';
import {
  type Answer,
  listedTexts,
  offerCommands,
  type Room,
  showCommand,
} from '../policy/shell-offer/command-offer.ts';
import { programsOf, structureOf, toShellCommand } from '../policy/shell-offer/text-structure.ts';
import { isEnabled, type Settings, toMarked } from '../resources/rule-settings.ts';
import { earlier, later } from '../schema/timestamp.ts';
import { PLACEHOLDER } from '../shell/placeholders.ts';
import { hasShellName, isLauncher } from '../shell/known-programs.ts';

/**
 * Starts without a command.
 * - `unrecorded`: no text of their caller was recorded.
 * - `recordedSince`: other texts are known. They began before the recording, or a kept text covers theirs.
 * - `notKept`: their shell commands were too long or too many, so they may fit no entry.
 */
interface Textless {
  readonly kind: 'unrecorded' | 'recordedSince' | 'notKept';
}

export type OfferedEntry = (Answer | Textless) & {
  readonly starts: readonly ShellStart[];
  /** The entry, or else one of the commands. Undefined if none was recorded. */
  readonly text: string | undefined;
  readonly count: number;
  readonly firstSeen: string;
  readonly lastSeen: string;
  /** What the shell then started. */
  readonly programs: readonly string[];
  /** For `unlistable` and `unrecorded`: what gives the caller a shell for any text, also an injected one. */
  readonly lastResort: Settings | undefined;
  /** A text of its caller is left out. */
  readonly isBesideInjection: boolean;
};

const TOO_MANY: Answer = {
  kind: 'unlistable',
  cause: 'tooLong',
  why: 'with this one added, the allowed shell commands of the container would exceed the size that the kernel can check',
};

/**
 * The entries for the starts in one container of one workload. It ignores a start unless the rules deny it only because
 * the application has started a shell, and an exception can allow that.
 * @param findAddition what a start adds to a text that is not among these starts
 */
export function findShellOffer(
  rules: EffectiveRules,
  starts: readonly ShellStart[],
  findAddition: (start: ShellStart) => string | undefined,
  room: Room = {},
): OfferedEntry[] {
  const denied = starts.filter((start) => findLastResort(rules, start) !== undefined);
  const entries: OfferedEntry[] = [];
  for (const own of Map.groupBy(denied, ({ caller }) => caller).values()) {
    const seen = own.flatMap((start) => {
      const command = toShellCommand(start);
      return command === undefined ? [] : { ...command, count: start.count, start, why: findAddition(start) };
    });
    const { regular = [], added = [] } = Object.groupBy(seen, ({ why }) =>
      why === undefined ? 'regular' : 'added',
    );
    const offers = offerCommands(regular, rules.executables, room);
    for (const equal of Map.groupBy(added, showCommand).values())
      offers.push({ kind: 'leftOut', why: equal[0]?.why ?? '', seen: equal });
    const isBesideInjection = offers.some(({ kind }) => kind === 'leftOut');
    for (const { seen: covered, ...answer } of offers) {
      const some = covered.map(({ start }) => start);
      const isRefused =
        answer.kind === 'listed' && !some.every((each) => passes(rules, answer.settings, each));
      entries.push(
        toEntry(rules, isRefused ? TOO_MANY : withReceiverCaveat(rules, answer), some, { isBesideInjection }),
      );
    }

    // Accepting an offer removes its violations, so only the rules show that there were texts.
    const hasListed =
      isEnabled(rules.executables, 'violationArguments') && listedTexts(rules.executables).length > 0;
    const hasTexts = seen.length > 0 || hasListed;
    const textless = own.filter((start) => start.arguments === undefined);
    for (const [kind, some] of Map.groupBy(textless, (start) => kindOfTextless(start, { hasTexts })))
      entries.push(toEntry(rules, { kind }, some, { isBesideInjection }));
  }
  return entries;
}

/** Without `shells: Deny`, only `allowedInScripts` guards the shell, and its programs may start each other. */
function withReceiverCaveat({ executables }: EffectiveRules, answer: Answer): Answer {
  if (answer.kind !== 'listed' || !answer.text.includes(PLACEHOLDER) || isEnabled(executables, 'shells'))
    return answer;
  const caveat =
    'a program in allowedInScripts that receives the value of a placeholder may start a shell itself, unless you set shells=Deny';
  return { ...answer, caveats: [...answer.caveats, caveat] };
}

function kindOfTextless(start: ShellStart, { hasTexts }: { readonly hasTexts: boolean }): Textless['kind'] {
  if (start.argumentsTruncated === true) return 'notKept';
  return hasTexts && start.caller !== undefined ? 'recordedSince' : 'unrecorded';
}

function findLastResort(rules: EffectiveRules, exec: RecordedExec): Settings | undefined {
  if (!hasShellName(exec.executablePath, 'restricted')) return undefined;
  const decision = decideRecorded(rules, asViolation(exec));
  if (decision.outcome !== 'violation' || decision.reason !== 'Caller') return undefined;
  const { caller = '' } = exec;
  const callers = caller.includes('*') ? [] : toMarked(caller);
  const candidates: Settings[] = [...callers.map((each) => ({ shellCallers: [each] })), { shells: 'Allow' }];
  // Only the programs of `allowedInScripts` may start a shell of that list with any text.
  if (exec.arguments !== undefined && !isLauncher(caller))
    candidates.push(...callers.map((each) => ({ allowedInScripts: [each], shellCallers: [each] })));
  return candidates.find((settings) => passes(rules, settings, exec));
}

export function passes(rules: EffectiveRules, added: Settings, exec: RecordedExec): boolean {
  return isAllowedBy(withSettings(rules, added), exec);
}

export function isAllowedBy(rules: EffectiveRules, exec: RecordedExec): boolean {
  return decideRecorded(rules, asViolation(exec)).outcome !== 'violation';
}

function toEntry(
  rules: EffectiveRules,
  answer: Answer | Textless,
  starts: readonly ShellStart[],
  { isBesideInjection }: Pick<OfferedEntry, 'isBesideInjection'>,
): OfferedEntry {
  const [first] = starts;
  const command = first && toShellCommand(first);
  const named = command === undefined ? [] : programsOf(structureOf(command));
  const isNamed = (path: string) => named.some((word) => path === word || path.endsWith(`/${word}`));
  const children = starts.flatMap((start) => start.children).filter((path) => !isNamed(path));
  const mayBeListed = listedTexts(rules.executables).length > 0;
  const needsShell =
    (answer.kind === 'unlistable' && answer.cause !== 'credential') ||
    (answer.kind === 'unrecorded' && !mayBeListed);
  return {
    text: command && showCommand(command),
    ...answer,
    starts,
    isBesideInjection,
    count: starts.reduce((total, { count }) => total + count, 0),
    firstSeen: starts.map(({ firstSeen }) => firstSeen).reduce((one, other) => earlier(one, other)),
    lastSeen: starts.map(({ lastSeen }) => lastSeen).reduce((one, other) => later(one, other)),
    programs: [...new Set([...named, ...children])],
    lastResort: needsShell ? first && findLastResort(rules, first) : undefined,
  };
}
