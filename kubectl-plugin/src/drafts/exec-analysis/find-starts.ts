import { compareText } from '@runtime-enforcer/api/base/text-order';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { toPolicyPath } from '../../image/executables.ts';
import { CommandTrace, type TracedCall } from './command-trace.ts';
import type { ContainerView } from './container-view.ts';
import { type Change, Workspace } from './file-changes.ts';
import { formatGap, type Gap } from './gap.ts';
import type { Tracer } from './tracer.ts';
import { findMount, type Mount } from './volumes.ts';

/** An executable that a container starts. */
export interface Start {
  readonly path: ExecutablePath;
  /** Where the executable is started, such as `livenessProbe` or `entrypoint, /start.sh:12`. */
  readonly sources: readonly string[];
  /**
   * Whether the analysis considers it certain that the executable is started. That is usually not the case if the
   * executable appears only in a branch of a script, or is a guess.
   */
  readonly isCertain: boolean;
  /**
   * Whether the file is used only in the `#!` line of scripts. If such an interpreter is an unchanged file of the
   * image, it need not be on the allow-list, although the kernel still compares it with `denied`.
   */
  readonly isInterpreter: boolean;
  readonly mount: Mount | undefined;
  /**
   * The command that creates or changes the file before it is started. It is always undefined for a file on a volume.
   */
  readonly change: Change | undefined;
}

export interface Call extends TracedCall {
  readonly path: ExecutablePath;
  /** The container's command that leads to this exec: `entrypoint`, or the field of a probe or hook. */
  readonly origin: string;
}

export interface Starts {
  /**
   * The executables that the container starts, sorted by path. An unchanged file of the image is left out if it is used
   * only in the `#!` line of scripts.
   */
  readonly starts: readonly Start[];
  /** The `#!` interpreters that `starts` leaves out. They need not be on the allow-list, but `denied` applies to them. */
  readonly interpreters: readonly Start[];
  /** The individual execs with their callers and arguments, including those of script interpreters. */
  readonly calls: readonly Call[];
  /** Commands of the container that cannot start with this image. */
  readonly failures: readonly Gap[];
  /**
   * The commands that the analysis could not follow, such as a program whose name is known only at run time. `starts`
   * may lack the programs that these commands start.
   */
  readonly gaps: readonly Gap[];
  /**
   * The absolute paths that the container tries to execute, but at which the image has no executable file. The
   * container may create these files first.
   */
  readonly absent: ReadonlySet<string>;
}

/**
 * Finds what the entrypoint, probes and hooks execute, as far as their arguments and scripts show.
 *
 * @throws PluginError if a script is nested too deeply
 */
export function findStarts(view: ContainerView): Starts {
  const all = traceCommands(view, 'all');
  // Programs are collected from all branches of the scripts, so that a wrongly predicted condition cannot drop a
  // program from the allow-list. If that pass has warnings, they are replaced by those of a second pass, which skips
  // the branches that are known to be unreachable.
  const reachable = all.some(({ gaps }) => gaps.length > 0) ? traceCommands(view, 'reachable') : [];
  const gaps = reachable.flatMap((trace) => trace.gaps);
  const starts = new Map<ExecutablePath, Start>();
  const interpreters = new Map<ExecutablePath, Start>();
  for (const [index, { origin, execs }] of all.entries()) {
    for (const [file, exec] of new Map([...(reachable[index]?.execs ?? []), ...execs])) {
      const mount = findMount(view.mounts, file);
      const change = mount === undefined ? exec.change : undefined;
      const found = exec.isInterpreter && mount === undefined && change === undefined ? interpreters : starts;
      const path = toPolicyPath(file);
      if (path === undefined) {
        if (found === starts)
          gaps.push({ place: origin, message: `the path ${quote(file)} cannot be written into a policy` });
        continue;
      }
      const known = found.get(path);
      found.set(path, {
        path,
        sources: [...(known?.sources ?? []), exec.place === '' ? origin : `${origin}, ${exec.place}`],
        isCertain: exec.isCertain || known?.isCertain === true,
        isInterpreter: exec.isInterpreter && known?.isInterpreter !== false,
        mount,
        change: known?.change ?? change,
      });
    }
  }
  return {
    starts: [...starts.values()].sort((one, other) => compareText(one.path, other.path)),
    interpreters: [...interpreters.values()],
    calls: all.flatMap(({ origin, calls }, index) =>
      Array.from(new Map([...(reachable[index]?.calls ?? []), ...calls]).values()).flatMap((call) => {
        const path = toPolicyPath(call.path);
        return path === undefined
          ? []
          : { ...call, path, caller: toPolicyPath(call.caller) ?? call.caller, origin };
      }),
    ),
    failures: all.flatMap(({ failure }) => failure ?? []),
    gaps: [...new Map(gaps.map((gap) => [formatGap(gap), gap])).values()],
    absent: new Set(all.flatMap(({ absent }) => [...absent])),
  };
}

/** Follows each command of a container. All share one file system, so probes and hooks see the entrypoint's changes. */
function traceCommands(view: ContainerView, branches: Tracer['branches']) {
  const files = new Workspace(view.root);
  return Array.from(view.commands.keys(), (origin) => new CommandTrace(view, origin, files, branches).run());
}
