import type { Steps } from '../base/steps.ts';
import { findExcessShape } from '../paths/path-pattern.ts';
import { fieldError, type FieldError, type PathSegment } from '../schema/field-error.ts';
import { report, type Findings } from '../schema/validators.ts';
import { extendRules, type ContainerRules } from './container-rules.ts';
import { commandBytes } from './allowed-command.ts';
import { MAX_COMMANDS_PER_CONTAINER, MAX_MERGED_CHARACTERS, MAX_PATHS_PER_CONTAINER } from './limits.ts';
import {
  describeExcessShape,
  entriesOf,
  LIST_NAMES,
  toListEntries,
  isEnabled,
  joinInSteps,
} from './rule-settings.ts';
import { findExcessiveTable, type LimitedSpec } from './table-limits.ts';

type Problem = Parameters<typeof report>[2];

/**
 * Checks the size limits that span several lists, such as a container's own lists together with those of `defaultRules`
 * or of all exceptions. Returns the first error.
 * @param tables pass `fit` if the shell commands are already known to be within the limits, to skip compiling them
 */
export function* findLimitError(
  spec: LimitedSpec,
  tables: 'fit' | 'unknown' = 'unknown',
): Steps<FieldError | undefined> {
  const findings: Findings = { errors: [] };
  yield* checkRules(spec, ['spec'], findings);
  if (findings.errors.length > 0) return findings.errors[0];
  const problem = yield* exceptionProblem(spec);
  if (problem !== undefined) return fieldError(['spec', 'exceptions'], problem);
  const excessive = tables === 'fit' ? undefined : yield* findExcessiveTable(spec);
  return excessive && fieldError(['spec', ...excessive.at], excessive.problem);
}

/**
 * Checks that each container's lists stay within their size limits even if all exceptions apply at once. This worst
 * case is assumed because exceptions select by workload and image, and a pod's author can choose both.
 * `allowedShellCommands` is left to `findExcessiveTable`.
 */
function* exceptionProblem({
  rulesByContainer,
  defaultRules,
  exceptions = [],
}: LimitedSpec): Steps<Problem | undefined> {
  const counted = [...LIST_NAMES, 'allowedCommands'] as const;
  const { allowedShellCommands: _perPod, ...joined } = yield* joinInSteps(
    exceptions.map((each) => each.executables ?? {}),
  );
  const added = { executables: joined };
  if (counted.every((name) => !isEnabled(added.executables, name))) return undefined;
  for (const entry of [defaultRules, ...rulesByContainer.values()]) {
    yield;
    const rules = extendRules(
      entry?.extendsDefault === true ? extendRules(defaultRules, entry) : entry,
      added,
    );
    for (const name of counted) {
      const max = name === 'allowedCommands' ? MAX_COMMANDS_PER_CONTAINER : MAX_PATHS_PER_CONTAINER;
      const { length } = rules.executables[name] ?? [];
      if (length > max)
        return { message: `with all exceptions, ${name} has ${length} entries`, expected: `at most ${max}` };
    }
    const excess = shapeProblem(rules);
    if (excess !== undefined) return excess;
  }
  return undefined;
}

function* checkRules(
  { rulesByContainer, defaultRules }: LimitedSpec,
  at: readonly PathSegment[],
  findings: Findings,
): Steps {
  yield;
  const problem = defaultRules && shapeProblem(defaultRules);
  if (problem !== undefined) return void report(findings, [...at, 'defaultRules', 'executables'], problem);
  let characters = 0;
  for (const [container, entry] of rulesByContainer) {
    yield;
    const place = [...at, 'rulesByContainer', container, 'executables'];
    const rules = entry.extendsDefault === true ? extendRules(defaultRules, entry) : entry;
    for (const name of entry.extendsDefault === true ? LIST_NAMES : []) {
      const entries = entriesOf(rules.executables, name);
      characters += entries.reduce((sum, { length }) => sum + length, 0);
      if (entries.length > MAX_PATHS_PER_CONTAINER) {
        return void report(findings, [...place, name], {
          message: `together with the entries of defaultRules, the list has ${entries.length} entries`,
          expected: `at most ${MAX_PATHS_PER_CONTAINER}`,
        });
      }
    }
    const commands = entry.extendsDefault === true ? (rules.executables.allowedCommands ?? []) : [];
    characters += commands.reduce((sum, { command }) => sum + commandBytes(command), 0);
    if (commands.length > MAX_COMMANDS_PER_CONTAINER) {
      return void report(findings, [...place, 'allowedCommands'], {
        message: `together with the entries of defaultRules, the list has ${commands.length} entries`,
        expected: `at most ${MAX_COMMANDS_PER_CONTAINER}`,
      });
    }
    if (characters > MAX_MERGED_CHARACTERS) {
      return void report(findings, place, {
        message:
          'the containers with extendsDefault: true are too large together, because each of them counts a copy of defaultRules',
        expected: `at most ${MAX_MERGED_CHARACTERS} characters together`,
        remedy: 'shorten defaultRules',
      });
    }
    const excess = rules !== entry || hasRestrictingList(entry) ? shapeProblem(rules) : undefined;
    if (excess !== undefined) return void report(findings, place, excess);
  }
}

function hasRestrictingList({ executables }: ContainerRules): boolean {
  return executables.denied !== undefined || executables.allowedInScripts !== undefined;
}

/**
 * Checks a limit of the kernel: the patterns below one directory may have their wildcards in only a few different
 * positions. Patterns of different lists, such as `allowedPatterns` and `denied`, may have to be counted together. The
 * kernel identifies a directory only by its length and last bytes, so it cannot always tell the lists apart.
 */
function shapeProblem({ executables }: ContainerRules) {
  const lists = LIST_NAMES.map((name) => toListEntries({ [name]: executables[name] }).patterns);
  const groups = hasRestrictingList({ executables }) ? [lists.flat()] : lists;
  const excess = groups.map((patterns) => findExcessShape(patterns)).find((each) => each !== undefined);
  return excess && describeExcessShape(excess.slice(excess.indexOf('/')));
}
