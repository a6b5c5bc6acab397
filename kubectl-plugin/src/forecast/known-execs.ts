// Collects what a workload is known to run, from its pod specs, its violations and its proposal. Whether a policy allows
// these execs is decided in forecast.ts.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { execsOfProposal } from '@runtime-enforcer/api/learning/simulation';
import { type ExecutablePath, parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { Pod } from '../base/kube-types.ts';
import { oncePerObject } from '../base/memoize.ts';
import type { WorkloadContainer } from '../evidence/narrow-scope.ts';
import { findLearnedStarts } from '../evidence/shell-starts.ts';
import { findInitFilling, type InitFilling, kernelPaths, mountOf } from '../model/pod-volumes.ts';
import { findSpecStarts } from '../model/spec-starts.ts';
import type { Workload } from '../model/workload.ts';

type PlacedExec = RecordedExec &
  WorkloadContainer &
  Pick<ViolationRecord, 'podName'> &
  Partial<Pick<ViolationRecord, 'occurrences' | 'matchedUsers' | 'lastObservedTimestamp'>> & {
    readonly firstSeen?: string;
    readonly lastSeen?: string;
  };

/** An exec that a workload is known to make, and the source of that knowledge. */
export type KnownExec = {
  readonly exec: PlacedExec;
  /** Whether the user has acknowledged this violation, or a violation of this learned file. */
  readonly isAcknowledged?: boolean;
} & (
  | { readonly source: 'violation'; readonly exec: ViolationRecord; readonly reporter: WorkloadPolicy }
  | { readonly source: 'learning'; readonly proposal: string }
  /** The pod spec starts or loads the file from a volume. */
  | {
      readonly source: 'spec';
      readonly volume: string;
      readonly filling: InitFilling | undefined;
      /** The path that the kernel sees if a directory is a symbolic link. For `/bin/id`, it is `/usr/bin/id`. */
      readonly twin: ExecutablePath | undefined;
    }
  /** The pod spec runs something on the host, for example with nsenter, so the exact file is not known. */
  | { readonly source: 'host' }
  /** The container probably starts with this file. See {@link listEntrypoints}. */
  | { readonly source: 'entrypoint' }
);

const learnedCallsOf = oncePerObject(readLearnedCalls);

/** Returns the execs that the workload's pod specs show, followed by its violations and by its learned execs. */
export const listKnownExecs = oncePerObject((workload: Workload): readonly KnownExec[] => {
  const declared = workload.allSpecs.flatMap((pod) => listDeclared(workload, pod));
  const distinct = new Map(declared.map((each) => [JSON.stringify(each.exec), each]));
  const reported = workload.violations.map(
    ({ policy: reporter, record: exec, isAcknowledged }): KnownExec => ({
      source: 'violation',
      exec,
      reporter,
      isAcknowledged,
    }),
  );
  return [...distinct.values(), ...reported, ...listLearned(workload)];
});

/**
 * Returns the files with which the workload's containers probably start. An allowed entrypoint causes no violation, so
 * they are taken from `command` in the pod spec, and from what `policies` have kept of their proposals. These are
 * guesses, because the command can be a symbolic link, and the image can have changed since the promotion.
 */
export function listEntrypoints(workload: Workload, policies: readonly WorkloadPolicy[]): KnownExec[] {
  const [pod] = workload.specs;
  if (pod === undefined) return [];
  const learned = policies
    .flatMap((policy) => learnedCallsOf(policy)?.observations ?? [])
    .filter(({ callers = [] }) => callers.some(({ caller }) => caller === FIRST_PROGRAM));
  const entrypoints: KnownExec[] = [];
  for (const { name, command = [] } of [
    ...(pod.spec?.initContainers ?? []),
    ...(pod.spec?.containers ?? []),
  ]) {
    const own = learned.filter(({ containerName }) => containerName === name);
    const paths = [...command.slice(0, 1).flatMap(toPaths), ...own.map((each) => each.executablePath)];
    for (const executablePath of new Set(paths))
      entrypoints.push({ source: 'entrypoint', exec: { ...toStart(workload, pod, name), executablePath } });
  }
  return entrypoints;
}

function toPaths(path: string): ExecutablePath[] {
  return kernelPaths(path)
    .map((each) => parseExecutablePath(each))
    .flatMap((parsed) => (parsed.ok ? [parsed.value] : []));
}

/** Returns the container, workload and image of an exec, which decide the exceptions that apply to it. */
function placeOf({ ref, allPods }: Workload, pod: Pod, containerName: string) {
  return {
    containerName,
    workloadKind: ref.kind,
    workloadName: ref.name,
    podName: allPods[0]?.metadata.name ?? '',
    image: new Map(imagesOf(pod)).get(containerName) ?? '',
  };
}

/**
 * Returns the facts of an exec whose caller is not known. It counts as the container's first program, which no rule on
 * callers or arguments denies, so that only its file is checked.
 */
function toStart(workload: Workload, pod: Pod, container: string) {
  return { ...placeOf(workload, pod, container), caller: FIRST_PROGRAM };
}

function listDeclared(workload: Workload, pod: Pod): KnownExec[] {
  const known: KnownExec[] = [];
  for (const { container, fromVolumes, usesHostFiles } of findSpecStarts(pod.spec)) {
    for (const { path, loadedAs, mount } of fromVolumes) {
      const filling = findInitFilling(pod.spec, mount);
      const file = { fileState: 'Volume', loadedAs, readOnlyVolume: mount.isReadOnly } as const;
      const paths = toPaths(path);
      for (const [index, executablePath] of paths.entries()) {
        const exec = withFilling({ ...toStart(workload, pod, container), ...file, executablePath }, filling);
        known.push({ source: 'spec', exec, volume: mount.volume, filling, twin: paths[index + 1] });
      }
    }
    if (usesHostFiles)
      known.push({ source: 'host', exec: { ...toStart(workload, pod, container), executablePath: '' } });
  }
  return known;
}

/**
 * Marks an exec's file as written by an init container, if the pod spec shows that an init container fills the file's
 * volume. This guess is for files whose writer no agent has reported.
 */
function withFilling(exec: PlacedExec, filling: InitFilling | undefined): PlacedExec {
  return filling?.kind === 'left' ? { ...exec, initFile: 'Left' } : exec;
}

/** Returns the files in the workload's proposal, followed by the shells and wrappers that its programs have started. */
function listLearned(workload: Workload): KnownExec[] {
  const { proposal } = workload;
  const pod = workload.allPods[0] ?? workload.template;
  if (proposal === undefined || pod === undefined) return [];
  const observations = new Map(proposal.status?.observations.map((each) => [pathKey(each), each]));
  const execs: PlacedExec[] = [];
  for (const { calls: _calls, ...learned } of execsOfProposal(proposal)) {
    const { containerName, executablePath, fileState, initFile } = learned;
    let exec: PlacedExec = { ...learned, ...toStart(workload, pod, containerName) };
    // An older agent did not record whether an init container left the file, so infer that from the pod spec.
    const isUndated = fileState === 'Volume' && initFile === undefined;
    const mount = isUndated ? mountOf(pod.spec, containerName, executablePath) : undefined;
    if (mount !== undefined) exec = withFilling(exec, findInitFilling(pod.spec, mount));
    const origins = observations.get(pathKey(exec))?.origins ?? [];
    if (origins.length > 0 && origins.every((each) => each === 'exec' || each === 'probe'))
      exec = { ...exec, origin: origins.includes('probe') ? 'probe' : 'exec' };
    execs.push(exec);
  }
  for (const container of proposal.spec.rulesByContainer.keys())
    for (const start of findLearnedStarts(proposal, container, pod.spec))
      execs.push({ ...start, ...placeOf(workload, pod, container) });

  const acknowledged = new Set(
    workload.violations.filter((each) => each.isAcknowledged).map(({ record }) => pathKey(record)),
  );
  return execs.map((exec) => ({
    source: 'learning',
    exec,
    proposal: proposal.metadata.name,
    isAcknowledged: acknowledged.has(pathKey(exec)),
  }));
}
