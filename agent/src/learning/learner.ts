// Learns which programs containers start. The kernel sends an event for the first exec of a program, and normally only
// counts the later execs. This file combines the events with those counts. It passes the result to a `LearningOutput`,
// which writes proposals either to files or to the API server.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { toObservedCaller, type ReportedCall } from '@runtime-enforcer/api/learning/callers';
import { FIRST_PROGRAM, type ExecOrigin } from '@runtime-enforcer/api/resources/exec-origin';
import {
  displayExecutable,
  executablePathBytes,
  parseExecutablePath,
  executablePathFromBytes,
  type ExecutablePath,
} from '@runtime-enforcer/api/paths/executable-path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { mergeTraits, type ExecTraits } from '@runtime-enforcer/api/learning/learned-paths';
import { toShellStarts } from '@runtime-enforcer/api/learning/observed-shell-starts';
import { parseRecordedArgument } from '@runtime-enforcer/api/shell/redaction-mark';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { BoundContainer } from '../base/bound-container.ts';
import type { RunningProgram } from '../containers/running-programs.ts';
import type { ExecEvent, RecordKey, SeenEntry } from '../kernel/enforcer.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { createContainerFiles, type ContainerFiles } from './container-files.ts';
import { isProgram } from '@runtime-enforcer/api/learning/call-graph';
import { toFileFacts } from '@runtime-enforcer/api/resources/file-state';
import { createFileOutput, type FileOutputOptions } from './file-output.ts';
import type { LearningOutput, Execs } from './learning-output.ts';
import { createProcessSampler, readOwnProcesses, type SamplerTimings } from './process-sampler.ts';

/**
 * The maximum number of distinct execs on this node for which the agent counts how often they are repeated. The agent
 * keeps the path of each such exec, and `MAX_FOLLOWED_CHARACTERS` limits the total length of those paths.
 */
const MAX_FOLLOWED = 50_000;
const MAX_FOLLOWED_CHARACTERS = 8 * 1024 * 1024;
/**
 * The maximum number of shell commands of one container whose repeats are counted. The kernel keeps a separate counter
 * for each command, and an application can run any number of different commands.
 */
const MAX_FOLLOWED_TEXTS = 64;

/** The prefix for the path of a host file. It keeps that file apart from a container's file with the same path. */
const HOST_ROOT = Buffer.from('/proc/1/root');

/** Turns the execs of containers into proposals. Pods that name a policy in their label are not learned. */
export interface Learner {
  start(): Promise<void>;
  events(events: readonly ExecEvent[]): void;
  /** Adds the programs that were already running when learning began. */
  running(container: BoundContainer, programs: readonly RunningProgram[]): void;
  /** Updates how often each learned program was started. `seen` holds the kernel's exec counters that have changed. */
  counts(seen: readonly SeenEntry[]): void;
  /**
   * Called after the agent has read the kernel's exec counters. Forgets the containers that have ended.
   * @param presentIds the IDs of the containers that still exist
   */
  counted(presentIds: ReadonlySet<string>): void;
  /** Stops learning, after writing the paths that are still buffered. */
  stop(): Promise<void>;
}

export interface LearnerOptions {
  readonly counters: AgentCounters;
  readonly log: Logger;
  readonly readRunning: (container: BoundContainer) => Promise<readonly RunningProgram[]>;
  /** Whether to record the commands that applications pass to a shell. */
  readonly learnCommands?: boolean | undefined;
  /** Returns whether the kernel was reporting libraries and interpreters at `timeMs`. */
  readonly learnsLoads?: ((timeMs: number) => boolean) | undefined;
  readonly samplerTimings?: SamplerTimings;
  /** Returns the current time, in milliseconds since 1970. */
  readonly now?: () => number;
}

/** An exec whose repeats are counted. The path is kept here, because the kernel's counters hold no paths. */
interface Followed {
  readonly container: BoundContainer;
  readonly path: ExecutablePath;
  /** The first of these execs, as the template for later reports. See {@link withoutStart}. */
  readonly first: Execs;
  count: bigint;
}

/** The caller of an exec, and the arguments that it passed. */
interface Call extends Pick<ReportedCall, 'caller' | 'command'> {
  /** The path of the script that the caller was running, if the caller is an interpreter. */
  readonly script: string | undefined;
}

/** Creates a learner that writes proposals as files into a directory. */
export function createFileLearner(options: LearnerOptions & FileOutputOptions): Learner {
  return createLearnerWithOutput(createFileOutput(options), options);
}

export function createLearnerWithOutput(
  output: LearningOutput,
  {
    counters,
    log,
    readRunning,
    learnCommands = false,
    learnsLoads = () => false,
    samplerTimings,
    now = Date.now,
  }: LearnerOptions,
): Learner & { followedCount(): number } {
  const followed = new Map<RecordKey, Followed>();
  let characters = 0;
  /** The number of events with recorded arguments, by container ID. */
  const texts = new Map<string, number>();
  /**
   * The files that each container has used, by container ID. A proposal has no separate records for libraries and
   * interpreters. They are added to the record of `anchor`, the first program that was learned for the container.
   */
  const states = new Map<string, { readonly files: ContainerFiles; anchor?: Followed | undefined }>();
  const stateOf = ({ containerId }: BoundContainer) =>
    states.getOrInsertComputed(containerId, () => ({ files: createContainerFiles() }));
  const sampler = createProcessSampler({
    read: async (container) => await readOwnProcesses(container.pid, await readRunning(container)),
    onFailure: (err) => log.warn({ err }, 'reading the processes of a container failed; will retry'),
    now,
    timings: samplerTimings,
  });

  const add = (
    container: BoundContainer,
    exec: ExecTraits & { readonly path: Uint8Array; readonly origin: ExecOrigin; readonly timeMs: number },
    call?: Call,
    kind: 'new' | 'repeat' = 'new',
  ): Followed | undefined => {
    if (container.labels.has(POLICY_LABEL)) return undefined;
    const { origin, timeMs, foreignRoot = false } = exec;
    const path = executablePathFromBytes(foreignRoot ? Buffer.concat([HOST_ROOT, exec.path]) : exec.path);
    if (!path.ok) {
      counters.add('learned_paths_refused');
      return undefined;
    }
    const callers = call === undefined || foreignRoot ? [] : [toCaller(call, path.value, origin)];
    const shellStarts = callers.flatMap((each) => toShellStarts(path.value, each, toTime(timeMs)));
    const first = {
      ...mergeTraits(exec, { images: [container.image], callers, shellStarts }),
      origin,
      count: 1,
      firstMs: timeMs,
      lastMs: timeMs,
    };
    output.add(container, path.value, first, kind);
    return output.isLearning(container.containerId)
      ? { container, path: path.value, first: withoutStart(first), count: 1n }
      : undefined;
  };

  const follow = (key: RecordKey, entry: Followed): void => {
    const previous = followed.get(key);
    // The kernel sends an event only when it has no counter for an exec, and then creates one with the count 1. If the
    // exec is already known, the kernel has replaced its counter, usually after an eviction. So reset the remembered
    // count too.
    if (previous !== undefined) previous.count = entry.count;
    else if (followed.size < MAX_FOLLOWED && characters + entry.path.length <= MAX_FOLLOWED_CHARACTERS) {
      characters += entry.path.length;
      followed.set(key, entry);
    }
  };

  const addEvent = (container: BoundContainer, event: ExecEvent): void => {
    const { containerId, boundAtStart } = container;
    const { key, timeMs, origin, path, pid, caller, foreignRoot = false } = event;
    const firstProcess = boundAtStart === true && pid === container.pid;
    // The event can contain a shell command even though `learnCommands` is off, because the previous agent may have run
    // with that option. Ignore the command in that case.
    const command = learnCommands ? toCommand(event) : undefined;
    const textCount = event.arguments === undefined ? 0 : (texts.get(containerId) ?? 0) + 1;
    const kind = textCount > MAX_FOLLOWED_TEXTS ? 'repeat' : 'new';
    const state = stateOf(container);
    const script = state.files.addExec(event, displayExecutable(path, 'file'));
    const { fileState, readOnlyVolume, initFile } = event;
    // `fromStart` says that the agent has watched since the container's start which libraries it loads from outside its
    // image. That needs two things. The kernel must already have been reporting libraries when the container's first
    // program started. The kernel must also be able to tell whether a file is from the image. It cannot if the
    // container's root file system is not an overlay, and `fileState` is then undefined.
    const isWatched = learnsLoads(timeMs) && caller === FIRST_PROGRAM && fileState !== undefined;
    const traits: Writable<ExecTraits> = toFileFacts({ fileState, readOnlyVolume, initFile });
    if (isWatched) traits.loads = { fromStart: true };
    const entry = add(
      container,
      { ...traits, path, origin, timeMs, foreignRoot, firstProcess },
      { caller, command, script },
      kind,
    );
    if (entry === undefined || kind === 'repeat') return;
    if (!foreignRoot) state.anchor ??= entry;
    if (textCount > 0) texts.set(containerId, textCount);
    follow(key, entry);
    if (caller === FIRST_PROGRAM) {
      sampler.watch(container, (processes) =>
        output.add(container, entry.path, { ...entry.first, count: 0, processes }, 'new'),
      );
    } else if (origin !== 'exec') sampler.touch(containerId);
  };

  const addLoad = (container: BoundContainer, event: ExecEvent): void => {
    const state = stateOf(container);
    const loads = state.files.addLoad(event);
    if (loads === undefined) return;
    // A proposal has no separate records for libraries, so the library is added to the record of a learned program,
    // `state.anchor`. After a restart of the agent, no program of this container may be known yet. In that case, learn
    // the program that loaded the library, and make it the anchor.
    const program = parseExecutablePath(event.caller ?? '');
    if (program.ok)
      state.anchor ??= add(container, {
        path: executablePathBytes(program.value),
        origin: 'snapshot',
        timeMs: event.timeMs,
      });
    const { anchor } = state;
    if (anchor === undefined || loads.incomplete) counters.add('learned_paths_refused');
    if (anchor !== undefined) output.add(container, anchor.path, { ...anchor.first, count: 0, loads }, 'new');
  };

  return {
    async start() {
      sampler.start();
      await output.start();
    },
    events(events) {
      for (const event of events) {
        const { container, reason, foreignRoot = false } = event;
        counters.add('events_learned');
        if (container === undefined) counters.add('events_without_container');
        else if ((event.loadedAs ?? 'Program') !== 'Program') addLoad(container, event);
        else if (reason !== undefined && reason !== 'Unlisted' && !foreignRoot)
          counters.add('learned_paths_refused');
        else addEvent(container, event);
      }
    },
    running(container, programs) {
      const timeMs = now();
      for (const { path, kind, otherMountNamespace, foreignRoot = false, ...file } of programs) {
        if (kind === 'file' && (foreignRoot || !otherMountNamespace))
          add(container, { ...toFileFacts(file), path, origin: 'snapshot', timeMs, foreignRoot });
      }
    },
    counts(seen) {
      for (const { key, container, mode, isLoad, count, firstMs, lastMs } of seen) {
        if (mode !== undefined || isLoad) continue;
        const known = followed.get(key);
        if (known === undefined && container !== undefined) output.resume?.(container);
        if (known === undefined || count === known.count) continue;
        const added = Number(count > known.count ? count - known.count : count);
        known.count = count;
        const shellStarts = (known.first.shellStarts ?? []).map((start) => ({
          ...start,
          count: Math.max(start.count, Number(count)),
          lastSeen: toTime(lastMs),
        }));
        const execs = { ...known.first, ...mergeTraits({ shellStarts }), count: added, firstMs, lastMs };
        output.add(known.container, known.path, execs, 'repeat');
      }
    },
    counted(presentIds) {
      for (const [key, { container, path }] of followed) {
        if (presentIds.has(container.containerId) && output.isLearning(container.containerId)) continue;
        followed.delete(key);
        characters -= path.length;
      }
      for (const byId of [texts, states])
        for (const id of byId.keys()) if (!presentIds.has(id)) byId.delete(id);
      sampler.retain(presentIds);
      output.retain(presentIds);
    },
    followedCount: () => followed.size,
    async stop() {
      await sampler.stop();
      await output.stop();
    },
  };
}

/**
 * Removes the fields which say that an exec was part of the container's start. A later report must not repeat them. If
 * a user has deleted the proposal in between, the new proposal would count as complete without the entrypoint.
 */
function withoutStart({ firstProcess: _firstProcess, loads: _loads, callers = [], ...execs }: Execs): Execs {
  return { ...execs, ...mergeTraits({ callers: callers.filter(({ caller }) => caller !== FIRST_PROGRAM) }) };
}

function toCaller(call: Call, path: ExecutablePath, origin: ExecOrigin): ReturnType<typeof toObservedCaller> {
  const observed = toObservedCaller({ ...call, path, origin });
  if (call.script === undefined || !isProgram(observed.caller)) return observed;
  return { ...observed, scripts: [call.script] };
}

function toTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

function toCommand({ arguments: escaped, argumentsTruncated }: ExecEvent): ReportedCall['command'] {
  if (argumentsTruncated === true) return 'unreadable';
  const command = escaped?.map(parseRecordedArgument);
  return command === undefined || command.every((each) => each !== undefined) ? command : 'unreadable';
}
