// Collects what a workload is known to run, from its pod specs, its violations, its proposal and its own policy. Whether a policy allows
// these execs is decided in forecast.ts.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { execsOfProposal } from '@runtime-enforcer/api/learning/simulation';
import { type ExecutablePath, parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { toFileFacts } from '@runtime-enforcer/api/resources/file-state';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { Pod } from '../base/kube-types.ts';
import { oncePerObject } from '../base/memoize.ts';
import type { WorkloadContainer } from '../evidence/narrow-scope.ts';
import { findLearnedStarts } from '../evidence/shell-starts.ts';
import { findInitFilling, type InitFilling, kernelPaths, mountOf } from '../model/pod-volumes.ts';
import { findSpecStarts, findCommand } from '../model/spec-starts.ts';
import type { Workload } from '../model/workload.ts';
import { containersOf, hookCommands, isProgramOf } from '@runtime-enforcer/api/learning/hook-command';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { entriesOf } from '@runtime-enforcer/api/resources/rule-settings';
import type {
  Observation,
  WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { isOfImage } from '@runtime-enforcer/api/schema/image-reference';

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
  | {
      readonly source: 'learning';
      /** The name of the proposal that has the exec. It is undefined once the proposal is promoted. */
      readonly proposal: string | undefined;
      /** The name of the workload's own policy, if the exec is known from that policy. */
      readonly promotedTo?: string;
      /** Whether the container started with this file, and may still do so. */
      readonly isFirstProgram?: boolean;
    }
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
  /** A probe or a lifecycle hook names the program. `exec` has the name as it is written, which may mean any of `paths`. */
  | { readonly source: 'hook'; readonly paths: readonly ExecutablePath[]; readonly isProbe: boolean }
);

type LearnedExec = KnownExec & { readonly source: 'learning' };

/** The directories in which most images look for a program whose name has no slash. */
const USUAL_PATH = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin'];

const learnedCallsOf = oncePerObject(readLearnedCalls);

/** Returns the execs that the workload's pod specs show, followed by its violations and by its learned execs. */
export const listKnownExecs = oncePerObject((workload: Workload): readonly KnownExec[] => {
  const distinct = new Map<string, KnownExec>();
  for (const pod of workload.allSpecs) {
    for (const known of listDeclared(workload, pod)) {
      const key = JSON.stringify(known.exec);
      const [firstSeen] = [distinct.get(key)?.exec.firstSeen, pod.metadata.creationTimestamp]
        .filter((time) => time !== undefined)
        .sort();
      distinct.set(key, firstSeen === undefined ? known : { ...known, exec: { ...known.exec, firstSeen } });
    }
  }
  const reported = workload.violations.map(
    ({ policy: reporter, record: exec, isAcknowledged }): KnownExec => ({
      source: 'violation',
      exec,
      reporter,
      isAcknowledged,
    }),
  );
  const learned = workload.proposal === undefined ? [] : listLearned(workload, workload.proposal);
  return [...distinct.values(), ...reported, ...learned];
});

/**
 * Returns the files with which the workload's containers probably start. An allowed entrypoint causes no violation, so
 * they are taken from `command` in the pod spec, and from what `policies` have kept of their proposals. These are
 * guesses, because the command can be a symbolic link, and the image can have changed since the promotion.
 */
export function listEntrypoints(workload: Workload, policies: readonly WorkloadPolicy[]): KnownExec[] {
  const [pod] = workload.specs;
  if (pod === undefined) return [];
  const learned = policies.flatMap((policy) => learnedCallsOf(policy)?.observations ?? []);
  const entrypoints: KnownExec[] = [];
  for (const { name, command = [] } of [
    ...(pod.spec?.initContainers ?? []),
    ...(pod.spec?.containers ?? []),
  ]) {
    const own = listFirstPrograms(pod, name, learned);
    const paths = [...command.slice(0, 1).flatMap(toPaths), ...own.map((each) => each.executablePath)];
    for (const executablePath of new Set(paths))
      entrypoints.push({ source: 'entrypoint', exec: { ...toStart(workload, pod, name), executablePath } });
  }
  return entrypoints;
}

/** Returns the files with which learning saw a container start, unless the pod now has another command or image. */
function listFirstPrograms(pod: Pod, container: string, observations: readonly Observation[]): Observation[] {
  const image = new Map(imagesOf(pod)).get(container) ?? '';
  const first = observations.filter(
    ({ containerName, callers = [], images = [] }) =>
      containerName === container &&
      callers.some(({ caller }) => caller === FIRST_PROGRAM) &&
      (images.length === 0 || images.some((each) => isOfImage(image, each))),
  );
  const command = findCommand(pod.spec, container);
  return command === undefined || first.some((each) => isProgramOf(command, each.executablePath))
    ? first
    : [];
}

/** Returns the programs that the workload's probes and lifecycle hooks name, except those on volumes. */
export const listHookPrograms = oncePerObject((workload: Workload): readonly KnownExec[] => {
  const [pod] = workload.specs;
  if (pod === undefined || !workload.isActive) return [];
  const known: KnownExec[] = [];
  for (const [container, names] of hookCommands(pod.spec)) {
    if (names.length === 0) continue;
    const { lifecycle } = containersOf(pod.spec).get(container) ?? {};
    const ofLifecycle = hookCommands({ containers: [{ name: container, lifecycle }] }).get(container) ?? [];
    for (const name of names) {
      const paths = (name.includes('/') ? [name] : USUAL_PATH.map((each) => `${each}/${name}`)).flatMap(
        toPaths,
      );
      const isOnVolume = name.startsWith('/') && mountOf(pod.spec, container, name) !== undefined;
      if (paths.length === 0 || name.includes('$') || isOnVolume) continue;
      const exec = { ...toStart(workload, pod, container), executablePath: name };
      known.push({ source: 'hook', exec, paths, isProbe: !ofLifecycle.includes(name) });
    }
  }
  return known;
});

/**
 * Returns the execs that the workload's own policies show. Promotion deletes the proposal, but the policy keeps the
 * observations in an annotation. Where those are missing, the policy's lists show the files that are not from the image.
 */
export function listPromoted(workload: Workload, policies: readonly WorkloadPolicy[]): KnownExec[] {
  return policies.flatMap((policy) =>
    isImplicit(policy)
      ? []
      : promotedOf(workload).getOrInsertComputed(policy, () => readPromoted(workload, policy)),
  );
}

const promotedOf = oncePerObject((_workload: Workload) => new WeakMap<WorkloadPolicy, KnownExec[]>());

function readPromoted(workload: Workload, policy: WorkloadPolicy): KnownExec[] {
  const [pod] = workload.specs;
  if (pod === undefined) return [];
  const { metadata, spec } = policy;
  const status = learnedCallsOf(policy);
  const observed = new Set(status?.observations.map(pathKey));
  const learned = status === undefined ? [] : listLearned(workload, { metadata, spec, status });
  const known = learned.filter(({ exec }) => exec.loadedAs === 'Library' || observed.has(pathKey(exec)));
  const seen = new Set(known.map(({ exec }) => pathKey(exec)));
  const listed = containersOf(pod.spec)
    .keys()
    .flatMap((container) => listForeignFiles(workload, pod, container, policy))
    .filter((exec) => !seen.has(pathKey(exec)))
    .map((exec) => toLearned(workload, exec));
  return [...known, ...listed].map((each) => ({ ...each, proposal: undefined, promotedTo: metadata.name }));
}

/** Returns the files that a policy lists for a container, and that are not from the image. Patterns name no file. */
function listForeignFiles(
  workload: Workload,
  pod: Pod,
  container: string,
  { spec }: WorkloadPolicy,
): PlacedExec[] {
  const rules = spec.rulesByContainer.get(container)?.executables;
  if (rules === undefined) return [];
  const drifting: readonly string[] = entriesOf(rules, 'allowedDrift');
  const libraries: readonly string[] = entriesOf(rules, 'allowedLibraries');
  return [...new Set([...rules.allowed, ...drifting, ...libraries])].flatMap(
    (executablePath): PlacedExec | [] => {
      if (executablePath.includes('*')) return [];
      const isLibrary = libraries.includes(executablePath);
      const loadedAs = isLibrary ? 'Library' : 'Program';
      const exec = { ...toStart(workload, pod, container), executablePath, loadedAs } as const;
      const mount = mountOf(pod.spec, container, executablePath);
      if (mount === undefined)
        return isLibrary || drifting.includes(executablePath) ? { ...exec, fileState: 'Created' } : [];
      const onVolume = { ...exec, fileState: 'Volume', readOnlyVolume: mount.isReadOnly } as const;
      return withFilling(onVolume, findInitFilling(pod.spec, mount));
    },
  );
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

function listDeclared(workload: Workload, pod: Pod) {
  const known: (KnownExec & { source: 'spec' | 'host' })[] = [];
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

/** Returns the files in a proposal, followed by the shells and wrappers that its programs have started. */
function listLearned(workload: Workload, proposal: WorkloadPolicyProposal): LearnedExec[] {
  const pod = workload.allPods[0] ?? workload.template;
  if (pod === undefined) return [];
  const observations = new Map(proposal.status?.observations.map((each) => [pathKey(each), each]));
  const execs: PlacedExec[] = [];
  for (const { calls: _calls, ...learned } of execsOfProposal(proposal)) {
    const { containerName, executablePath, fileState, initFile } = learned;
    let exec: PlacedExec = { ...learned, ...toStart(workload, pod, containerName) };
    // An older agent did not record whether an init container left the file, so infer that from the pod spec.
    const isUndated = fileState === 'Volume' && initFile === undefined;
    const mount = isUndated ? mountOf(pod.spec, containerName, executablePath) : undefined;
    if (mount !== undefined) exec = withFilling(exec, findInitFilling(pod.spec, mount));
    const { origins = [], firstSeen } = observations.get(pathKey(exec)) ?? {};
    if (firstSeen !== undefined) exec = { ...exec, firstSeen };
    if (origins.length > 0 && origins.every((each) => each === 'exec' || each === 'probe'))
      exec = { ...exec, origin: origins.includes('probe') ? 'probe' : 'exec' };
    execs.push(exec);
  }
  for (const container of proposal.spec.rulesByContainer.keys())
    for (const start of findLearnedStarts(proposal, container, pod.spec))
      execs.push({ ...start, ...placeOf(workload, pod, container) });

  const [current = pod] = workload.specs;
  const firstPrograms = new Set<string>();
  for (const container of proposal.spec.rulesByContainer.keys()) {
    const first = listFirstPrograms(current, container, proposal.status?.observations ?? []);
    for (const each of first) firstPrograms.add(pathKey(each));
    // A program that the user has removed from the proposal no longer counts as needed. But if that leaves the container
    // without an entrypoint, the container still starts with the removed one.
    if (execs.some((exec) => exec.containerName === container && firstPrograms.has(pathKey(exec)))) continue;
    for (const { executablePath, ...facts } of first)
      execs.push({ ...toStart(workload, pod, container), ...toFileFacts(facts), executablePath });
  }
  return execs.map((exec) => ({
    ...toLearned(workload, exec),
    proposal: proposal.metadata.name,
    isFirstProgram: exec.caller === FIRST_PROGRAM && firstPrograms.has(pathKey(exec)),
  }));
}

function toLearned(workload: Workload, exec: PlacedExec): LearnedExec {
  const isAcknowledged = acknowledgedFilesOf(workload).has(pathKey(exec));
  return { source: 'learning', exec, proposal: undefined, isAcknowledged };
}

const acknowledgedFilesOf = oncePerObject(
  ({ violations }: Workload) =>
    new Set(violations.filter((each) => each.isAcknowledged).map(({ record }) => pathKey(record))),
);
