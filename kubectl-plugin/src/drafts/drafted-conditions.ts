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
   * The paths for `allowedInScripts`. They include the interpreters of scripts, which a plain allow-list leaves out.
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
 * Generates rules on callers and arguments. It divides the programs that containers start into two groups:
 * - The application, which stays on the plain allow-list.
 * - The restricted programs, which only scripts, probes and hooks need, and which go into `allowedInScripts`.
 * Every program of an entrypoint counts as the application, unless it is a known helper such as a shell or `mkdir`.
 * That is the safe guess, because an application that is restricted by mistake could start every restricted program.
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
  // The application must still be able to start the programs that it needs. If the exact arguments of such an exec are
  // known, it becomes an allowed command. Otherwise the program is added to `open`, the unrestricted programs, and the
  // loop later visits it too.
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
 * Returns whether an exec starts a helper, such as a shell, a wrapper or `mkdir`, rather than the application. A script
 * counts as a helper, because the kernel sees its interpreter as the caller of what the script starts.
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
 * Generates the allow-list for each container of a pod. It also lists the execs in which both the caller and the
 * program would go into `allowedInScripts`. Throws the errors of {@link analyzeContainer}.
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
