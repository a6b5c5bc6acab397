// Suggests rules for the shells that a container's application has started. command-suggestion.ts derives a rule for
// the recorded commands. This file checks each rule against the policy, adds counts and times, and reports the shells
// whose command was not recorded.
import type { ShellStart } from '../evidence/shell-starts.ts';
import { type EffectiveRules, withSettings } from '@runtime-enforcer/api/policy/effective-rules';
import {
  asViolation,
  decideRecorded,
  isAllowedBy,
  type RecordedExec,
} from '@runtime-enforcer/api/policy/recorded-exec';
import {
  type Answer,
  listedCommands,
  suggestCommands,
  type Room,
  showCommand,
} from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import {
  programsOf,
  structureOf,
  toShellCommand,
} from '@runtime-enforcer/api/policy/suggestions/command-structure';
import { isEnabled, type Settings, toMarked } from '@runtime-enforcer/api/resources/rule-settings';
import { earlier, later } from '@runtime-enforcer/api/schema/timestamp';
import { PLACEHOLDER } from '@runtime-enforcer/api/shell/placeholders';
import { hasShellName, isLauncher } from '@runtime-enforcer/api/shell/known-programs';

/**
 * The reason why the command of some shells is unknown.
 * - `unrecorded`: their caller is unknown, or neither condition of `recordedSince` holds.
 * - `recordedSince`: another shell command of their caller was recorded, or the container's rules record arguments
 *   and already allow a shell command of any caller. These shells are assumed to have run before arguments were
 *   recorded, or to match a known command.
 * - `notKept`: the commands were too long or too many to store, so the suggested rules may not allow them.
 */
interface Textless {
  readonly kind: 'unrecorded' | 'recordedSince' | 'notKept';
}

export type SuggestedEntry = (Answer | Textless) & {
  readonly starts: readonly ShellStart[];
  /**
   * The rule that is suggested for the policy, such as `gzip /data/{}`. If no rule is suggested, this is one of the
   * recorded shell commands. It is undefined if no command was recorded.
   */
  readonly text: string | undefined;
  readonly count: number;
  readonly firstSeen: string;
  readonly lastSeen: string;
  /** The programs that the shell command names, or that the shell was seen to start. */
  readonly programs: readonly string[];
  /**
   * The policy change that lets the caller run any shell command, including an injected one. It is set only if no rule
   * can list the command (`unlistable`), or if the command was not recorded (`unrecorded`).
   */
  readonly lastResort: Settings | undefined;
  /** Whether the same caller also ran a shell command that looks like an injection. */
  readonly isBesideInjection: boolean;
};

const TOO_MANY: Answer = {
  kind: 'unlistable',
  cause: 'tooLong',
  why: 'with this one added, the allowed shell commands of the container would exceed the size that the kernel can check',
};

/**
 * Suggests rules that allow the shell commands of one container in one workload. A shell is skipped unless the policy
 * denies it because of its caller, and an exception could allow it.
 * @param findAddition compares a shell command with known commands that are not in `starts`. If the command looks like
 * an injection into one of those, the function returns a description of the injected part.
 */
export function suggestShellRules(
  rules: EffectiveRules,
  starts: readonly ShellStart[],
  findAddition: (start: ShellStart) => string | undefined,
  room: Room = {},
): SuggestedEntry[] {
  const denied = starts.filter((start) => findLastResort(rules, start) !== undefined);
  const entries: SuggestedEntry[] = [];
  for (const own of Map.groupBy(denied, ({ caller }) => caller).values()) {
    const seen = own.flatMap((start) => {
      const command = toShellCommand(start);
      return command === undefined ? [] : { ...command, count: start.count, start, why: findAddition(start) };
    });
    const { regular = [], added = [] } = Object.groupBy(seen, ({ why }) =>
      why === undefined ? 'regular' : 'added',
    );
    const offers = suggestCommands(regular, rules.executables, room);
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

    // Find out whether shell commands have been recorded. `seen` alone does not show that, because allowing a shell
    // command removes its violations. So it also counts if the rules record arguments and already list shell commands.
    const hasListed =
      isEnabled(rules.executables, 'violationArguments') && listedCommands(rules.executables).length > 0;
    const hasTexts = seen.length > 0 || hasListed;
    const textless = own.filter((start) => start.arguments === undefined);
    for (const [kind, some] of Map.groupBy(textless, (start) => kindOfTextless(start, { hasTexts })))
      entries.push(toEntry(rules, { kind }, some, { isBesideInjection }));
  }
  return entries;
}

/**
 * Adds a warning to a suggested rule that contains a placeholder. The placeholder's value is passed to a program in
 * `allowedInScripts`, and that program could start a shell itself. `shells: Deny` prevents that, so no warning is added
 * if the rules have it.
 */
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
  // If the shell is in `allowedInScripts`, adding its caller to `shellCallers` is not enough. So also try adding the
  // caller to both lists.
  if (exec.arguments !== undefined && !isLauncher(caller))
    candidates.push(...callers.map((each) => ({ allowedInScripts: [each], shellCallers: [each] })));
  return candidates.find((settings) => passes(rules, settings, exec));
}

export function passes(rules: EffectiveRules, added: Settings, exec: RecordedExec): boolean {
  return isAllowedBy(withSettings(rules, added), exec);
}

function toEntry(
  rules: EffectiveRules,
  answer: Answer | Textless,
  starts: readonly ShellStart[],
  { isBesideInjection }: Pick<SuggestedEntry, 'isBesideInjection'>,
): SuggestedEntry {
  const [first] = starts;
  const command = first && toShellCommand(first);
  const named = command === undefined ? [] : programsOf(structureOf(command));
  const isNamed = (path: string) => named.some((word) => path === word || path.endsWith(`/${word}`));
  const children = starts.flatMap((start) => start.children).filter((path) => !isNamed(path));
  const mayBeListed = listedCommands(rules.executables).length > 0;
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
