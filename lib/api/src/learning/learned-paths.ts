// Adds what agents observe to a proposal, within its limits: paths to the allow-lists, and observations to the status.
import { setCondition } from '../resources/condition.ts';
import {
  type ExecutableRules,
  type RulesByContainer,
  withExecutables,
} from '../resources/container-rules.ts';
import { entriesOf, isPattern } from '../resources/rule-settings.ts';
import { withoutDatedDirectory } from '../paths/dated-directory.ts';
import type { ExecOrigin } from '../resources/exec-origin.ts';
import {
  executablePathFromBytes,
  type ExecutableKind,
  type ExecutablePath,
} from '../paths/executable-path.ts';
import { isDnsLabel, isDnsSubdomain } from '../schema/kubernetes-name.ts';
import {
  MAX_CONTAINERS,
  MAX_LEARNED_BYTES,
  MAX_LEARNED_PATHS,
  MAX_OBSERVED_NAMES,
  MAX_IMAGE_CHARACTERS,
  MAX_OBSERVED_HOST_FILES,
  MAX_OBSERVED_IMAGES,
} from '../resources/limits.ts';
import { mergeLoads, mergeStates } from './learned-files.ts';
import { mergeCallers, mergeProcesses } from './callers.ts';
import { mergeShellStarts } from './observed-shell-starts.ts';
import { isCovered } from '../policy/matcher.ts';
import type { OwnerReference } from '../resources/object-meta.ts';
import { earlier, later } from '../schema/timestamp.ts';
import type { Observation, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import type { Writable } from '../base/writable.ts';

/** The optional fields of an observation. */
export type ExecTraits = Pick<
  Observation,
  | 'images'
  | 'firstProcess'
  | 'foreignRoot'
  | 'callers'
  | 'shellStarts'
  | 'processes'
  | 'fileState'
  | 'readOnlyVolume'
  | 'initFile'
  | 'loads'
>;

/** The execs of one executable in one container, as an agent reports them during learning. */
export interface LearnedExec extends ExecTraits {
  readonly containerName: string;
  readonly path: Uint8Array;
  readonly kind: ExecutableKind;
  readonly origin: ExecOrigin;
  /** The number of execs. A report with the count 0 only adds details to the program's existing observation. */
  readonly count: number;
  /** The time of the first exec, in RFC 3339 format. */
  readonly firstSeen: string;
  readonly lastSeen: string;
  readonly podName: string;
  readonly nodeName: string;
}

/**
 * The reason why an exec was not learned. `full` means that the proposal has reached a limit. `unlistable` means that
 * an allow-list cannot hold the path or the container's name.
 */
export type LearningRefusal = 'full' | 'unlistable';

export interface LearnedPath {
  readonly containerName: string;
  readonly executablePath: ExecutablePath;
}

export interface LearningResult {
  readonly proposal: WorkloadPolicyProposal;
  /** The paths that are new in the proposal. */
  readonly added: readonly LearnedPath[];
  readonly refused: readonly { readonly exec: LearnedExec; readonly reason: LearningRefusal }[];
}

/** The type of the condition that a proposal gets when it has reached a size limit. */
export const FULL_CONDITION = 'Full';

export const FULL = {
  type: FULL_CONDITION,
  status: 'True',
  reason: 'PathLimitReached',
  message:
    `The proposal has reached a limit: ${MAX_LEARNED_PATHS} paths, ${MAX_LEARNED_BYTES / 1024} KiB of text ` +
    `or ${MAX_CONTAINERS} containers. Remove paths or replace them with a pattern, and then restart the workload.`,
} as const;

/** Creates a proposal without paths. If `owner` is given, the owner reference has only a kind and a name. */
export function createEmptyProposal(
  name: string,
  namespace: string,
  owner?: Pick<OwnerReference, 'kind' | 'name'>,
): WorkloadPolicyProposal {
  return {
    metadata: {
      name,
      namespace,
      labels: new Map(),
      annotations: new Map(),
      ownerReferences: owner === undefined ? [] : [owner],
    },
    spec: { rulesByContainer: new Map() },
  };
}

/**
 * Adds execs to a proposal. New paths go into the allow-lists as with {@link addPaths}, and the execs are counted in
 * the observations of the status.
 */
export function learn(proposal: WorkloadPolicyProposal, execs: Iterable<LearnedExec>): LearningResult {
  const rules = openRules(proposal.spec.rulesByContainer);
  const observations = new Map((proposal.status?.observations ?? []).map((each) => [pathKey(each), each]));
  let conditions = proposal.status?.conditions ?? [];
  const added: LearnedPath[] = [];
  const refused: LearningResult['refused'][number][] = [];

  for (const exec of execs) {
    const { containerName } = exec;
    const path = listablePath(exec);
    if (path === undefined || !isDnsLabel(containerName)) {
      refused.push({ exec, reason: 'unlistable' });
      continue;
    }
    const observation = observationOf(exec, path);
    const key = pathKey(observation);
    const known = observations.get(key);
    if (exec.count === 0 && known === undefined) continue;
    const addsPath = exec.foreignRoot !== true && exec.count > 0;
    const outcome = addsPath ? rules.add(containerName, path) : undefined;
    if (outcome === 'full') {
      refused.push({ exec, reason: 'full' });
      conditions = setCondition(conditions, FULL, exec.lastSeen);
      continue;
    }
    if (outcome === 'added') added.push({ containerName, executablePath: path });
    observations.set(key, known === undefined ? observation : mergeObservation(known, observation));
  }

  const kept = boundedObservations([...observations.values()], rules.rules);
  const rulesByContainer = new Map(rules.rules);
  for (const name of containersNeedingHostFiles(rulesByContainer, kept))
    rulesByContainer.set(name, withExecutables(rulesByContainer.get(name), { foreignRoot: 'Allow' }));
  return {
    proposal: {
      ...proposal,
      spec: { ...proposal.spec, rulesByContainer },
      status: {
        ...proposal.status,
        observations: kept,
        conditions,
        mergedFrom: proposal.status?.mergedFrom ?? [],
      },
    },
    added,
    refused,
  };
}

/** Returns the containers that ran programs of the host, and whose rules do not set `foreignRoot` yet. */
export function containersNeedingHostFiles(
  rules: RulesByContainer,
  observations: readonly Observation[],
): string[] {
  const observed = new Set(
    observations.filter((each) => each.foreignRoot === true).map((each) => each.containerName),
  );
  return [...observed].filter(
    (name) => rules.has(name) && rules.get(name)?.executables.foreignRoot === undefined,
  );
}

/**
 * Returns as many observations as fit into a proposal's status. They are chosen in this order:
 * 1. a few of the host's programs for each container
 * 2. the paths on the allow-lists
 * 3. other paths, because an agent can report a path before it adds that path to the allow-list
 */
export function boundedObservations(
  observations: readonly Observation[],
  rules: RulesByContainer,
): readonly Observation[] {
  const hostFiles = new Map<string, number>();
  const sampled = observations.filter(({ containerName, foreignRoot }) => {
    if (foreignRoot !== true) return true;
    const count = (hostFiles.get(containerName) ?? 0) + 1;
    hostFiles.set(containerName, count);
    return count <= MAX_OBSERVED_HOST_FILES;
  });
  if (sampled.length <= MAX_LEARNED_PATHS) return sampled;
  const {
    host = [],
    listed = [],
    other = [],
  } = Object.groupBy(sampled, ({ containerName, executablePath, foreignRoot }) => {
    if (foreignRoot === true) return 'host';
    return rules.get(containerName)?.executables.allowed.includes(executablePath) === true
      ? 'listed'
      : 'other';
  });
  return [...host, ...listed, ...other].slice(0, MAX_LEARNED_PATHS);
}

/**
 * Merges the optional fields, such as `images` and `callers`, of several observations of one program. Pass the oldest
 * observation first. The result leaves out fields that would be empty or false.
 */
export function mergeTraits(...all: readonly ExecTraits[]): ExecTraits {
  const images = new Set<string>();
  const merged: Writable<ExecTraits> = {};
  for (const traits of all) {
    for (const image of traits.images ?? [])
      if (image !== '' && image.length <= MAX_IMAGE_CHARACTERS) images.add(image);
  }
  if (images.size > 0) merged.images = [...images].slice(-MAX_OBSERVED_IMAGES);
  if (all.some(({ firstProcess }) => firstProcess === true)) merged.firstProcess = true;
  if (all.some(({ foreignRoot }) => foreignRoot === true)) merged.foreignRoot = true;
  const callers = all.flatMap((traits) => traits.callers ?? []);
  if (callers.length > 0) merged.callers = mergeCallers(callers);
  const shellStarts = all.flatMap((traits) => traits.shellStarts ?? []);
  if (shellStarts.length > 0) merged.shellStarts = mergeShellStarts(shellStarts);
  const processes = all.flatMap((traits) => traits.processes ?? []);
  if (processes.length > 0) merged.processes = mergeProcesses(processes);
  const loads = all.flatMap((traits) => traits.loads ?? []);
  if (loads.length > 0) merged.loads = mergeLoads(loads);
  return { ...merged, ...mergeStates(all) };
}

/**
 * Appends new paths to the allow-lists, up to the limits of a proposal. Existing paths stay, even beyond the limits.
 * Only a path with the kubelet's timestamped directory, such as `/config/..2026_01_02_03_04_05.123/run`, is replaced
 * when its plain form `/config/run` is added.
 */
export function addPaths(
  before: RulesByContainer,
  paths: Iterable<LearnedPath>,
): {
  readonly rules: RulesByContainer;
  readonly added: readonly LearnedPath[];
  /** The paths that were not added because a limit was reached. */
  readonly refused: readonly LearnedPath[];
} {
  const open = openRules(before);
  const added: LearnedPath[] = [];
  const refused: LearnedPath[] = [];
  for (const path of paths) {
    const outcome = open.add(path.containerName, path.executablePath);
    if (outcome === 'added') added.push(path);
    if (outcome === 'full') refused.push(path);
  }
  return { rules: open.rules, added, refused };
}

/** Merges two observations of the same path in the same container. Only the first ten pod and node names are kept. */
export function mergeObservation(known: Observation, repeat: Observation): Observation {
  const { readOnlyVolume: _readOnly, initFile: _initFile, ...others } = known;
  return {
    ...others,
    count: Math.min(known.count + repeat.count, Number.MAX_SAFE_INTEGER),
    firstSeen: earlier(known.firstSeen, repeat.firstSeen),
    lastSeen: later(known.lastSeen, repeat.lastSeen),
    origins: [...new Set([...known.origins, ...repeat.origins])],
    pods: firstNames(known.pods, repeat.pods),
    nodes: firstNames(known.nodes, repeat.nodes),
    ...mergeTraits(known, repeat),
  };
}

/**
 * Returns the observation of each listed path, by {@link pathKey}. The kubelet keeps the files of a ConfigMap or
 * Secret volume in a directory that is named after a timestamp, so one file can be observed under several paths. Those
 * observations are merged into one for the listed path.
 */
export function observationsOfRules({
  spec,
  status,
}: Pick<WorkloadPolicyProposal, 'spec' | 'status'>): ReadonlyMap<string, Observation> {
  const listed = new Map<string, ExecutablePath>();
  for (const [containerName, { executables }] of spec.rulesByContainer) {
    const paths = listedPaths(executables);
    for (const path of paths) {
      const short = `${containerName} ${withoutDatedDirectory(path) ?? path}`;
      if (!listed.has(short)) listed.set(short, path);
    }
    for (const path of paths) listed.set(`${containerName} ${path}`, path);
  }
  const observations = new Map<string, Observation>();
  for (const observation of status?.observations ?? []) {
    const { containerName, executablePath: seen } = observation;
    const executablePath =
      listed.get(`${containerName} ${seen}`) ??
      listed.get(`${containerName} ${withoutDatedDirectory(seen) ?? seen}`);
    if (executablePath === undefined) continue;
    const own = { ...observation, executablePath };
    const known = observations.get(pathKey(own));
    observations.set(pathKey(own), known === undefined ? own : mergeObservation(known, own));
  }
  return observations;
}

/** Returns the paths in `allowed` and `allowedInScripts`, without patterns. */
export function listedPaths(rules: ExecutableRules): readonly ExecutablePath[] {
  const inScripts = entriesOf(rules, 'allowedInScripts').flatMap((entry) =>
    isPattern(entry) ? [] : [entry],
  );
  return [...new Set([...rules.allowed, ...inScripts])];
}

/** Returns a copy of the rules, with a function that adds a path to the copy if the limits of a proposal allow it. */
function openRules(before: RulesByContainer): {
  readonly rules: RulesByContainer;
  add(containerName: string, path: ExecutablePath): 'added' | 'listed' | 'full';
} {
  const rules = new Map(before);
  let count = 0;
  let bytes = 0;
  for (const { executables } of rules.values()) {
    count += executables.allowed.length;
    for (const path of executables.allowed) bytes += Buffer.byteLength(path);
  }
  return {
    rules,
    add(containerName, path) {
      const known = rules.get(containerName);
      const allowed = known?.executables.allowed ?? [];
      if (isCovered(known?.executables, path)) return 'listed';
      const replaced = new Set(allowed.filter((listed) => withoutDatedDirectory(listed) === path));
      let after = bytes + Buffer.byteLength(path);
      for (const listed of replaced) after -= Buffer.byteLength(listed);
      if (count - replaced.size >= MAX_LEARNED_PATHS || after > MAX_LEARNED_BYTES) return 'full';
      if (known === undefined && rules.size >= MAX_CONTAINERS) return 'full';
      const kept = replaced.size === 0 ? allowed : allowed.filter((listed) => !replaced.has(listed));
      rules.set(containerName, withExecutables(known, { allowed: [...kept, path] }));
      count += 1 - replaced.size;
      bytes = after;
      return 'added';
    },
  };
}

function firstNames(known: readonly string[], more: readonly string[]): readonly string[] {
  return [...new Set([...known, ...more])].slice(0, MAX_OBSERVED_NAMES);
}

/** Returns a key that identifies one executable in one container. */
export function pathKey({ containerName, executablePath }: Record<keyof LearnedPath, string>): string {
  return `${containerName} ${executablePath}`;
}

function observationOf(exec: LearnedExec, executablePath: ExecutablePath): Observation {
  const { containerName, count, firstSeen, lastSeen, origin, podName, nodeName } = exec;
  return {
    containerName,
    executablePath,
    count,
    firstSeen,
    lastSeen,
    origins: [origin],
    pods: [podName].filter((name) => isDnsSubdomain(name)),
    nodes: [nodeName].filter((name) => isDnsSubdomain(name)),
    ...mergeTraits(exec),
  };
}

function listablePath({ path, kind }: LearnedExec): ExecutablePath | undefined {
  if (kind !== 'file') return undefined;
  const parsed = executablePathFromBytes(path);
  return parsed.ok ? parsed.value : undefined;
}
