import { findUnmetCondition, type PlannedExec } from '@runtime-enforcer/api/learning/denied-commands';
import {
  type AttemptFacts,
  decidePath,
  isCovered,
  isRestrictedPath,
} from '@runtime-enforcer/api/policy/matcher';
import { GROUP } from '@runtime-enforcer/api/resources/api-names';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import {
  type EffectiveRules,
  resolveRules,
  type RuleSubject,
} from '@runtime-enforcer/api/policy/effective-rules';
import { listPeriods } from '@runtime-enforcer/api/policy/changes/compared-scopes';
import type { FileState } from '@runtime-enforcer/api/resources/file-state';
import { toPolicyPath } from '../image/executables.ts';
import { isAtOrBelow } from '../image/file-tree.ts';
import { type Analysis, isClosed } from './container-draft.ts';
import { handlersOf } from './exec-analysis/container-view.ts';
import type { Call, Start } from './exec-analysis/find-starts.ts';
import { formatGap, type Gap } from './exec-analysis/gap.ts';
import type { Finding } from './findings.ts';
import { type ManifestPolicy, nameOf } from './manifest-policies.ts';

/**
 * The policy annotation in which users accept warnings about points that the analysis of an image cannot follow. Each
 * line has the form `CONTAINER: LOCATION`, such as `app: /start.sh:12`.
 */
export const GAPS_ANNOTATION = `${GROUP}/acknowledged-gaps`;

/** A policy, and its rules for the container that is checked. */
export interface CheckedPolicy {
  readonly policy: ManifestPolicy;
  readonly rules: EffectiveRules;
}

/** The container that is being checked, and the policies that apply to it. */
export interface Subject extends RuleSubject {
  readonly policies: readonly CheckedPolicy[];
  /** The paths that the user passed to `--ignore`. A program that is missing at or below them is not an error. */
  readonly ignored: readonly string[];
}

type Verdict = Pick<Finding, 'status' | 'message' | 'path' | 'place'>;

/** Checks that every policy of a container allows the programs that its entrypoint, probes and hooks start. */
export function checkStarts(
  subject: Subject,
  { starts, interpreters, calls, failures, gaps, view }: Analysis,
): readonly Finding[] {
  const { container, policies } = subject;
  const isOpen = (gap: Gap) => policies.some(({ rules }) => !isClosed(gap, rules.executables ?? {}, view));
  const callsByPath = Map.groupBy(
    calls.filter(({ isInterpreter }) => !isInterpreter),
    ({ path }) => path,
  );
  const verdicts: readonly Verdict[] = [
    ...failures.map(
      (gap) => judgeIgnored(subject, gap) ?? { status: 'failed' as const, message: formatGap(gap) },
    ),
    ...starts.map((start) => {
      const verdict = judgeStart(subject, start);
      const unmet = judgeCalls(subject, callsByPath.get(start.path) ?? []);
      if (unmet === undefined || verdict.status === 'ok') return { ...verdict, ...unmet };
      const status = verdict.status === 'failed' ? verdict.status : unmet.status;
      return { ...verdict, status, message: `${verdict.message}; it also ${unmet.message}` };
    }),
    ...interpreters.map((start) => judgeStart(subject, start)).filter(({ status }) => status !== 'ok'),
    // The program of a probe or hook may be missing from the image because the runtime mounts it. So check that the
    // policies allow the command of such a probe or hook too.
    ...handlersOf(view)
      .filter(([origin]) => !calls.some((call) => call.origin === origin))
      .flatMap(
        ([origin, command]) =>
          judgeCalls(subject, [
            { origin, command, caller: RUNTIME, place: '', isCertain: true, isExact: true },
          ]) ?? [],
      ),
    ...gaps.filter(isOpen).map((gap) => judgeIgnored(subject, gap) ?? judgeGap(subject, gap)),
  ];
  return verdicts.map(({ status, ...rest }) => ({ check: 'start', status, container, ...rest }));
}

function judgeStart(subject: Subject, start: Start): Verdict {
  const { policies } = subject;
  const { path, sources, isCertain, isInterpreter, mount, change } = start;
  const factsOf = (fileState: FileState): AttemptFacts => ({
    // Only the path is checked here, but `decidePath` also needs a caller. Pass `FIRST_PROGRAM`, because a policy's
    // limits on callers never apply to a container's first program. `judgeCalls` checks the real callers later.
    caller: FIRST_PROGRAM,
    fileState,
    loadedAs: isInterpreter ? 'Interpreter' : 'Program',
    readOnlyVolume: mount?.isReadOnly === true,
    ...(mount?.hasInitFiles === true && { initFile: 'Left' }),
  });
  const objections = (fileState: FileState) =>
    policies.flatMap(({ policy, rules }) => {
      const decision = decidePath(rules, path, factsOf(fileState));
      return decision.outcome === 'violation' ? [{ policy, reason: decision.reason }] : [];
    });
  const state = mount ? 'Volume' : (change?.fileState ?? 'Image');
  const found = objections(state);
  const from = `(${sources.join('; ')})`;
  if (found.length === 0) {
    const end = findEnd(subject, (rules) => decidePath(rules, path, factsOf(state)).outcome === 'violation');
    const duration = end === undefined ? '' : ` until an exception ends at ${end}`;
    return { path, status: 'ok', message: `is allowed${duration} ${from}` };
  }
  // A command such as `chown` does not always change the file. So if the policies would allow the unchanged file,
  // report a warning instead of a failure.
  const isOnlyChanged = change?.fileState === 'Modified' && objections('Image').length === 0;
  const problem = found.some(({ reason }) => reason === 'Denied') ? 'denied' : 'not allowed';
  const by = policies.length > 1 ? ` by ${found.map(({ policy }) => nameOf(policy)).join(' and ')}` : '';
  const because = change
    ? `; ${change.place} ${change.fileState === 'Created' ? 'creates' : 'changes'} it`
    : '';
  return {
    path,
    status: isCertain && !isOnlyChanged ? 'failed' : 'warning',
    message: `${isCertain ? `is started and ${problem}` : `may be started and is ${problem}`}${by} ${from}${because}`,
  };
}

/**
 * Returns the earliest time at which a program stops being allowed because an exception ends. Returns undefined if that
 * never happens.
 * @param objects a function that returns true if a policy with the given rules would deny the program
 */
function findEnd(subject: Subject, objects: (rules: EffectiveRules) => boolean): string | undefined {
  const { policies } = subject;
  const exceptions = policies.flatMap(({ rules }) => rules.exceptions);
  const [, ...later] = listPeriods(exceptions, -Infinity);
  return later.find(({ atMs }) =>
    policies.some(({ policy }) => objects(resolveRules(policy.spec, subject, atMs))),
  )?.from;
}

/**
 * Checks the execs of a program against the rules on callers and arguments. Returns undefined if all policies allow
 * them.
 */
function judgeCalls(
  { policies }: Subject,
  calls: readonly (PlannedExec & Pick<Call, 'origin' | 'place' | 'isCertain' | 'isExact'>)[],
): Verdict | undefined {
  const unmet = policies.flatMap(({ policy, rules }) =>
    calls.flatMap((call) => {
      const listed = rules.executables?.allowedCommands ?? [];
      // The exact arguments with which a language starts a shell are not always known: they can be `sh -c CMD` or
      // `/bin/sh -c -- CMD`. In that case, compare only the last argument, CMD, with the commands that the policy
      // allows.
      const similar = listed.find(
        ({ command, startedBy }) =>
          !call.isExact && startedBy === 'Anyone' && command.at(-1) === call.command.at(-1),
      );
      const remedy = findUnmetCondition(rules, { ...call, ...similar });
      const by = policies.length > 1 ? ` of ${nameOf(policy)}` : '';
      const source = [call.origin, call.place].filter(Boolean).join(', ');
      return remedy === undefined
        ? []
        : { isCertain: call.isCertain, text: `a rule${by} on callers and arguments (${source}): ${remedy}` };
    }),
  );
  if (unmet.length === 0) return undefined;
  const certain = unmet.filter(({ isCertain }) => isCertain);
  const texts = new Set((certain.length > 0 ? certain : unmet).map(({ text }) => text));
  const shown = [...texts].join('; and by ');
  return certain.length > 0
    ? { status: 'failed', message: `is denied by ${shown}` }
    : { status: 'warning', message: `may be denied by ${shown}` };
}

/**
 * Returns the result "skipped" if a program is missing from the image, but the user has excused it with `--ignore`.
 * A program that is called without a path, such as `nvidia-smi`, could be in any directory of `PATH`. If there are
 * several such directories, ignoring one of them excuses the program only if a policy also lists the program in that
 * directory. Otherwise `--ignore /usr/bin` would hide every mistyped name.
 */
function judgeIgnored({ policies, ignored }: Subject, { paths = [] }: Gap): Verdict | undefined {
  const isListed = (path: string) => {
    const entry = toPolicyPath(path);
    return (
      entry &&
      policies
        .map(({ rules }) => rules.executables)
        .some((rules) => isCovered(rules, entry) || isRestrictedPath(rules, entry))
    );
  };
  const path = paths.find((candidate) =>
    ignored.some(
      (each) =>
        candidate === each || (isAtOrBelow(candidate, each) && (paths.length === 1 || isListed(candidate))),
    ),
  );
  return path === undefined
    ? undefined
    : { path, status: 'skipped', message: 'is ignored because of --ignore' };
}

function judgeGap({ container, policies }: Subject, gap: Gap): Verdict {
  const { place } = gap;
  const wanted = [place, place.replace(/:\d+$/, '')].map((each) =>
    escapeUnprintable(toGapEntry(container, each)),
  );
  const isAcknowledged = policies.some(({ policy }) =>
    policy.metadata.annotations
      .get(GAPS_ANNOTATION)
      ?.split('\n')
      .some((line) => wanted.includes(line.trim())),
  );
  return isAcknowledged
    ? { place, status: 'skipped', message: `${formatGap(gap)} (acknowledged)` }
    : { place, status: 'warning', message: formatGap(gap) };
}

/** Formats a line of {@link GAPS_ANNOTATION}, such as `app: /start.sh:12`. */
export function toGapEntry(container: string, place: string): string {
  return `${container}: ${place}`.trim();
}
