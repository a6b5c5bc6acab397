import { basename } from 'node:path/posix';
import { describeFinding } from '@runtime-enforcer/api/learning/restriction-messages';
import { findLongCommands, toHandlerEntry } from '@runtime-enforcer/api/learning/proposed-conditions';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { isMultiCall, isShell, isWrapper, namesShell } from '@runtime-enforcer/api/shell/known-programs';
import {
  type AllowedCommand,
  findCommandProblem,
  uniqueCommands,
} from '@runtime-enforcer/api/resources/allowed-command';
import type { PodSpec } from '../base/kube-types.ts';
import type { ImageReader } from '../image/image-reader.ts';
import { type Analysis, analyzeContainer, draftContainer } from './container-draft.ts';
import { handlersOf } from './exec-analysis/container-view.ts';
import type { Call } from './exec-analysis/find-starts.ts';
import { PASSIVE, SCRIPT_TOOLS } from './exec-analysis/program-names.ts';
import { containersOf } from './manifest-workloads.ts';

const ONLY_HELPERS =
  'the entrypoint runs only scripts and common tools, so the plugin found no application to restrict. The main process counts as one of the restricted programs, and may therefore start all of them';

export interface DraftedConditions {
  /**
   * The paths for the policy field `allowedInScripts`: programs that scripts, probes and hooks may start, but the
   * application may not. The set includes the interpreters of scripts, which an ordinary allow-list leaves out.
   */
  readonly restricted: ReadonlySet<ExecutablePath>;
  readonly commands: readonly AllowedCommand[];
  /**
   * Whether the policy can set `drift: Deny`. It cannot if the container starts a file that it has created or changed.
   */
  readonly deniesDrift: boolean;
  readonly warnings: readonly string[];
}

/**
 * Decides which callers may start each program of a container. The programs are divided into two groups:
 * - The application stays on the ordinary allow-list.
 * - Programs that only scripts, probes and hooks need go into `allowedInScripts`. The application may not start them,
 *   except with a command that `allowedCommands` lists.
 * Every program that the entrypoint leads to counts as the application, except scripts and known helpers such as shells
 * and `mkdir`. That is the safe guess. Programs in `allowedInScripts` may start each other, so an application that was
 * put there by mistake could start them all.
 * @param containers the containers that share one allow-list
 */
export function draftConditions(containers: readonly Analysis[]): DraftedConditions {
  const calls = containers.flatMap((each) => each.calls);
  const application = calls.filter((call) => call.origin === 'entrypoint' && !isHelper(call));
  const byCaller = Map.groupBy(
    calls.filter(({ isInterpreter }) => !isInterpreter),
    ({ caller }) => caller,
  );
  const open = new Map(application.map((call) => [call.path, call]));
  const texts: Call[] = [];
  // `open` holds the programs that any caller may start, beginning with the application. Whatever those programs start
  // must be allowed too. If the exact arguments of such an exec are known and are valid in a policy, allow only that
  // command (`texts`). Otherwise add the started program to `open`, so that this loop also visits its execs.
  for (const caller of open.keys()) {
    for (const call of byCaller.get(caller) ?? []) {
      if (call.isExact && findCommandProblem(call) === undefined) texts.push(call);
      else if (!open.has(call.path)) open.set(call.path, call);
    }
  }
  const handlers = containers.flatMap(({ view }) => handlersOf(view));
  const changed = containers.flatMap(({ starts }) => starts).find(({ change }) => change !== undefined);
  return {
    restricted: new Set(calls.map(({ path }) => path).filter((path) => !open.has(path))),
    commands: uniqueCommands([
      ...handlers.map(([, command]) => toHandlerEntry(command)),
      ...texts
        .filter(({ path }) => !open.has(path))
        .map(({ command }): AllowedCommand => ({ command, startedBy: 'Anyone' })),
    ]),
    deniesDrift: changed === undefined,
    warnings: [
      ...(open.size === 0 ? [ONLY_HELPERS] : []),
      ...open.values().flatMap(describeOpenShell),
      ...findLongCommands(handlers).map(describeFinding),
      ...(changed?.change === undefined ? [] : [describeDrift(changed.path, changed.change.place)]),
    ],
  };
}

/**
 * Returns whether an exec starts a helper, such as a shell, `env` or `mkdir`, rather than the application itself. A
 * script always counts as a helper. The kernel never sees a script as a caller, only the script's interpreter.
 */
function isHelper({ command: [program = '', applet = ''], isScript }: Call): boolean {
  const name = isMultiCall(program) ? applet : basename(program);
  return isScript || isWrapper(name) || namesShell(name) || PASSIVE.has(name) || SCRIPT_TOOLS.has(name);
}

function describeOpenShell(call: Call): readonly string[] {
  const { path, caller, command, place, origin, isScript } = call;
  if (!isShell(path) && !isScript) return [];
  const cause = isHelper(call)
    ? `${caller} ${isScript ? 'may start' : 'starts'} it`
    : `it also runs as ${command[0] ?? ''}`;
  const kind = isScript ? 'script' : 'shell';
  return [`${place || origin}: the application can still start the ${kind} ${path}, because ${cause}`];
}

function describeDrift(path: string, place: string): string {
  return `${place}: this command writes ${path}, so the generated policy does not set drift: Deny. Without that setting, the application can replace a restricted program`;
}

/**
 * Analyzes the image of each container of a pod, and generates an allow-list for it. Each result also has `calls`, the
 * execs in which one helper program starts another, such as a shell that starts `mkdir`. Helper programs are those that
 * would go into `allowedInScripts`. Throws the errors of {@link analyzeContainer}.
 */
export async function draftPod(spec: PodSpec, reader: ImageReader) {
  const drafts = [];
  for (const source of containersOf({ spec })) {
    const analysis = await analyzeContainer(reader, source);
    const restricted: ReadonlySet<string> = draftConditions([analysis]).restricted;
    const calls = analysis.calls.filter(
      ({ caller, path, isInterpreter }) => !isInterpreter && restricted.has(caller) && restricted.has(path),
    );
    drafts.push({ container: source.name, calls, ...draftContainer(analysis, 'starts') });
  }
  return drafts;
}
