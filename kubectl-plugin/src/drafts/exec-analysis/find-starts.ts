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
  /** Such as `livenessProbe` or `entrypoint, /start.sh:12`. */
  readonly sources: readonly string[];
  /** False if only a branch of a script starts it, or if it is only named in arguments. */
  readonly isCertain: boolean;
  /** It only stands in the first line of scripts. The kernel checks such a file if it is not the image's. */
  readonly isInterpreter: boolean;
  readonly mount: Mount | undefined;
  /** Undefined for a file on a volume. */
  readonly change: Change | undefined;
}

export interface Call extends TracedCall {
  readonly path: ExecutablePath;
  /** `entrypoint`, or the field of a probe or hook. */
  readonly origin: string;
}

export interface Starts {
  /** Sorted by path. */
  readonly starts: readonly Start[];
  /** Who starts them with which arguments, and the interpreters of scripts. */
  readonly calls: readonly Call[];
  /** Commands of the container that cannot start with this image. */
  readonly failures: readonly Gap[];
  /** Why `starts` may be incomplete. */
  readonly gaps: readonly Gap[];
  /** Absolute paths that are started and that the image lacks. The container may create them. */
  readonly absent: ReadonlySet<string>;
}

/**
 * Finds what the entrypoint, probes and hooks execute, as far as their arguments and scripts show.
 *
 * @throws PluginError if a script is nested too deeply
 */
export function findStarts(view: ContainerView): Starts {
  const all = traceCommands(view, 'all');
  // Programs count in every branch, so that a misjudged condition cannot remove one. Gaps count where they are reached.
  const reachable = all.some(([, { gaps }]) => gaps.length > 0) ? traceCommands(view, 'reachable') : [];
  const gaps = reachable.flatMap(([, trace]) => trace.gaps);
  const starts = new Map<ExecutablePath, Start>();
  for (const [index, [origin, { execs }]] of all.entries()) {
    for (const [file, exec] of new Map([...(reachable[index]?.[1].execs ?? []), ...execs])) {
      const mount = findMount(view.mounts, file);
      const change = mount === undefined ? exec.change : undefined;
      if (exec.isInterpreter && mount === undefined && change === undefined) continue;
      const path = toPolicyPath(file);
      if (path === undefined) {
        gaps.push({ place: origin, message: `the path ${quote(file)} cannot be written into a policy` });
        continue;
      }
      const known = starts.get(path);
      starts.set(path, {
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
    calls: all.flatMap(([origin, { calls }], index) =>
      Array.from(new Map([...(reachable[index]?.[1].calls ?? []), ...calls]).values()).flatMap((call) => {
        const path = toPolicyPath(call.path);
        return path === undefined
          ? []
          : { ...call, path, caller: toPolicyPath(call.caller) ?? call.caller, origin };
      }),
    ),
    failures: all.flatMap(([, { failure }]) => failure ?? []),
    gaps: [...new Map(gaps.map((gap) => [formatGap(gap), gap])).values()],
    absent: new Set(all.flatMap(([, { absent }]) => [...absent])),
  };
}

/** Probes and hooks see the files that the entrypoint has changed. */
function traceCommands(view: ContainerView, branches: Tracer['branches']) {
  const files = new Workspace(view.root);
  return Array.from(
    view.commands.keys(),
    (origin) => [origin, new CommandTrace(view, origin, files, branches).run()] as const,
  );
}
