import { basename } from 'node:path/posix';
import { type ExecutablePath, parseExecutablePath } from '../paths/executable-path.ts';
import { decidePath, isDeniedShell } from '../policy/matcher.ts';
import { findCommandProblem, formatCommand } from '../resources/allowed-command.ts';
import { type ExecCaller, RUNTIME } from '../resources/exec-origin.ts';
import { entriesOf, hasConditions, isPattern, type Settings } from '../resources/rule-settings.ts';
import { isProgramOf } from './hook-command.ts';
import type { EffectiveRules } from '../policy/effective-rules.ts';

/** Bounds the work for a policy that lists many programs of one name. */
const MAX_CANDIDATES = 8;

/** An exec that is known before a workload runs. */
export interface PlannedExec {
  readonly caller: ExecCaller;
  readonly command: readonly string[];
  /** Absent if the image is not known. The program is then the listed one that the command's first word names. */
  readonly path?: ExecutablePath;
}

/** If a policy's conditions deny an exec: how to resolve that, as a clause. */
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

/** From the closest match to the loosest. A program that is not listed is assumed in `/usr/bin`. */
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
