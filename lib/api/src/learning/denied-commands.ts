import { basename } from 'node:path/posix';
import { type ExecutablePath, parseExecutablePath } from '../paths/executable-path.ts';
import { decidePath, isDeniedShell } from '../policy/matcher.ts';
import { findCommandProblem, formatCommand } from '../resources/allowed-command.ts';
import { type ExecCaller, RUNTIME } from '../resources/exec-origin.ts';
import { entriesOf, hasConditions, isPattern, type Settings } from '../resources/rule-settings.ts';
import { isProgramOf } from './hook-command.ts';
import type { EffectiveRules } from '../policy/effective-rules.ts';

/** The most listed programs that are tried for one command name. It bounds the work if many programs share a name. */
const MAX_CANDIDATES = 8;

/** An exec that is known before a workload runs, such as the command of a probe. */
export interface PlannedExec {
  readonly caller: ExecCaller;
  readonly command: readonly string[];
  /**
   * The path of the program. It is set if the image is known. If it is absent, the path is guessed by comparing the
   * command's first word with the paths that the policy lists.
   */
  readonly path?: ExecutablePath;
}

/**
 * Checks an exec against the rules on callers and arguments, such as `shells: Deny`. If those rules deny the exec,
 * returns part of a sentence that tells the user what the policy lacks. Otherwise returns undefined.
 */
export function findUnmetCondition(
  resolved: EffectiveRules,
  { caller, command, path }: PlannedExec,
): string | undefined {
  const rules = resolved.executables;
  if (rules === undefined || !hasConditions(rules)) return undefined;
  const paths = path === undefined ? guessPrograms(rules, command[0] ?? '') : [path];
  const isDenied = (each: ExecutablePath) => {
    const decision = decidePath(resolved, each, { caller, command });
    return (
      decision.outcome === 'violation' && (decision.reason === 'Caller' || decision.reason === 'Command')
    );
  };
  if (paths.length === 0 || !paths.every(isDenied)) return undefined;
  if (caller !== RUNTIME)
    return `its caller ${caller} is not in ${paths.some((each) => isDeniedShell(rules, each)) ? 'shellCallers' : 'allowedInScripts'}, and the command matches no entry of allowedCommands that has startedBy: Anyone`;
  const problem = findCommandProblem({ command });
  return problem === undefined
    ? `to allow it, add this entry to allowedCommands: ${formatCommand({ command })}`
    : `${problem.message}, which is more than allowedCommands accepts. Move the command into a script`;
}

/**
 * Returns the listed programs that a command name may refer to. An exact path is preferred, then the same file name,
 * and then a likely link target. If nothing matches, a bare name is assumed to be in `/usr/bin`.
 */
function guessPrograms(rules: Settings, word: string): readonly ExecutablePath[] {
  const name = basename(word);
  const listed = [...(rules.allowed ?? []), ...entriesOf(rules, 'allowedInScripts')].filter(
    (entry): entry is ExecutablePath => !isPattern(entry),
  );
  const matches = [
    listed.filter((path) => path === word),
    listed.filter((path) => basename(path) === name),
    listed.filter((path) => isProgramOf(name, path)),
  ].find((paths) => paths.length > 0);
  const assumed = parseExecutablePath(word.startsWith('/') ? word : `/usr/bin/${name}`);
  return matches?.slice(0, MAX_CANDIDATES) ?? (assumed.ok ? [assumed.value] : []);
}
