import { conditions } from './condition.ts';
import { rulesByContainer, type RulesByContainer } from './container-rules.ts';
import { executablePath, MAX_MARKED_BYTES } from './rule-settings.ts';
import { FILE_STATES, INIT_FILES } from './file-state.ts';
import { EXEC_ORIGINS } from './exec-origin.ts';
import type { Parsed } from '../schema/field-error.ts';
import { API_VERSION, WORKLOAD_POLICY_PROPOSAL_KIND } from './api-names.ts';
import { dnsLabel } from '../schema/kubernetes-name.ts';
import {
  MAX_LEARNED_PATHS,
  MAX_OBSERVED_LOADS,
  MAX_OBSERVED_NAMES,
  MAX_OBSERVED_SCRIPTS,
  MAX_OBSERVED_SHELL_STARTS,
  MAX_CONTAINERS,
  MAX_HOOK_COMMAND_CHARACTERS,
  MAX_HOOK_COMMANDS,
  MAX_IMAGE_CHARACTERS,
  MAX_OBSERVED_IMAGES,
  MAX_OBSERVED_CALLERS,
  MAX_OBSERVED_PROCESSES,
  MAX_SAMPLED_COMMANDS,
  MAX_SAMPLED_COMMAND_BYTES,
} from './limits.ts';
import { mergePositions } from './merge-position.ts';
import { objectMeta, type ObjectMeta } from './object-meta.ts';
import {
  list,
  mapped,
  object,
  oneOf,
  parseWith,
  text,
  wholeNumber,
  type Check,
  flag,
  type ValueOf,
  withDefaults,
} from '../schema/validators.ts';
import { timestamp } from '../schema/timestamp.ts';

/** A parsed proposal, with defaults filled in. It lists the programs that a workload was seen to start. */
export interface WorkloadPolicyProposal {
  readonly metadata: ObjectMeta;
  readonly spec: { readonly rulesByContainer: RulesByContainer };
  readonly status?: WorkloadPolicyProposalStatus;
}

export type WorkloadPolicyProposalStatus = ValueOf<typeof proposalStatus>;
export type Observation = ValueOf<typeof observation>;

/** A program that a probe or lifecycle hook starts. */
export type HookCommand = ValueOf<typeof hookCommand>;

const hookText = text({ max: MAX_HOOK_COMMAND_CHARACTERS });

const hookCommand = object(
  {
    /** The program as the pod's spec names it, such as `curl`. */
    command: hookText,
  },
  {
    /** The program's path in the container. It is absent if the agent could not resolve the command. */
    executablePath: hookText,
  },
);

export const hookCommandList = list(hookCommand, { max: MAX_HOOK_COMMANDS });

/**
 * One caller that was seen to start a learned program. `commands` lists the shell commands that it ran, and
 * `textVaries` means that they could not be listed. If both are absent, at least one of its execs had no recorded shell
 * command.
 */
export type ObservedCaller = ValueOf<typeof observedCaller>;

const programText = text({ max: MAX_MARKED_BYTES });
/** Validates the arguments of a shell. There are at most four, as in `sh -c -- COMMAND`. */
const textCommand = list(text({ max: MAX_SAMPLED_COMMAND_BYTES }), { max: 4 });

const observedCaller = object(
  {
    /** Who made the exec: an `ExecCaller`, or `Unknown`. */
    caller: programText,
  },
  {
    /**
     * True if the exec started a probe, a hook or the command of `kubectl exec`, or was made by a descendant of one.
     */
    outside: flag,
    /** The distinct commands with which this caller was seen to start the program, each as a list of arguments. */
    commands: list<readonly string[]>(textCommand, { max: MAX_SAMPLED_COMMANDS }),
    /** True if `commands` was left out, because the caller's shell commands vary or cannot be listed in a policy. */
    textVaries: flag,
    /**
     * If the caller is an interpreter, the scripts that it was running when it made the exec. If it also made the exec
     * outside any script, the list includes the caller's own path. The field is absent if no script was involved, or if
     * the scripts exceed a size limit.
     */
    scripts: list(programText, { max: MAX_OBSERVED_SCRIPTS }),
  },
);

/**
 * How often one program of the application started a shell with one command. `command` is absent if it was not
 * recorded.
 */
export type ObservedShellStart = ValueOf<typeof observedShellStart>;

const observedShellStart = object(
  {
    caller: programText,
    /**
     * The number of starts. It can be too low, because if two reports overlap in time, only the higher count is kept.
     */
    count: wholeNumber({ min: 1 }),
    firstSeen: timestamp,
    lastSeen: timestamp,
  },
  { command: mapped(textCommand, (command): readonly string[] => command) },
);

/**
 * A program that kept running in a container. `time` is when it was found running or, with `exited`, found to have
 * ended.
 */
export type ObservedProcess = ValueOf<typeof observedProcess>;

const observedProcess = object({ executablePath: programText, time: timestamp }, { exited: flag });

const fileState = oneOf(FILE_STATES);
const initFile = oneOf(INIT_FILES);

/** A library or a script's interpreter that a container loaded, and that is not a file of its image. */
export type LoadedFile = ValueOf<typeof loadedFile>;
const loadedFile = object(
  { path: programText, loadedAs: oneOf(['Interpreter', 'Library']), fileState },
  { readOnlyVolume: flag, initFile, sharedMapping: flag },
);

export type ObservedLoads = ValueOf<typeof loads>;
const loads = object(
  {},
  {
    /** True if an agent has watched what the container loads since the container started. */
    fromStart: flag,
    /** True if `files` is incomplete, because there were too many files or some have a path that no rule can list. */
    incomplete: flag,
    files: list(loadedFile, { max: MAX_OBSERVED_LOADS }),
  },
);

const names = list(text({ max: 253 }), { max: MAX_OBSERVED_NAMES, key: (name) => name });

export const observation = withDefaults(
  object(
    {
      containerName: dnsLabel,
      executablePath,
      count: wholeNumber({ min: 1 }),
      firstSeen: timestamp,
      lastSeen: timestamp,
    },
    {
      origins: list(oneOf(EXEC_ORIGINS), { max: EXEC_ORIGINS.length, key: (origin) => origin }),
      /** The first pods, and the first nodes, on which the program was seen. Each list has at most 10 names. */
      pods: names,
      nodes: names,
      /** The most recent images of the containers in which the program ran. */
      images: list(text({ max: MAX_IMAGE_CHARACTERS }), { max: MAX_OBSERVED_IMAGES }),
      /** True if the program was seen to run as the first process of a container. */
      firstProcess: flag,
      /**
       * True if the program is a file of the host. Its path then starts with `/proc/1/root`, and no allow-list has it.
       */
      foreignRoot: flag,
      /** Who started the program. Absent if it was only found running, or if an older agent reported it. */
      callers: list(observedCaller, { max: MAX_OBSERVED_CALLERS }),
      /**
       * For a shell or a wrapper, a sample of the commands with which the application started it. Absent if an older
       * agent reported it.
       */
      shellStarts: list(observedShellStart, { max: MAX_OBSERVED_SHELL_STARTS }),
      /**
       * The programs that kept running in the container. This field describes the whole container, so it is stored only
       * in the items for programs that ran as the container's first program.
       */
      processes: list(observedProcess, { max: MAX_OBSERVED_PROCESSES }),
      /**
       * How the file relates to the image. If several states were seen, this is the one that differs most from the
       * image. It is absent if an older agent reported the program.
       */
      fileState,
      readOnlyVolume: flag,
      initFile,
      /**
       * The libraries and interpreters that any program of the container loaded. This field describes the whole
       * container, so it is usually stored only in the item for the container's first program.
       */
      loads,
    },
  ),
  { origins: [], pods: [], nodes: [] },
);

export const proposalStatus = withDefaults(
  object(
    {},
    {
      /** When, where and how often each learned program ran. There is one entry for each container and path. */
      observations: list(observation, {
        max: MAX_LEARNED_PATHS,
        key: ({ containerName, executablePath: path }) => `${containerName} ${path}`,
      }),
      /** The programs of each container's exec probes and lifecycle hooks, as an agent last reported them. */
      hookCommands: list(object({ containerName: dnsLabel, commands: hookCommandList }, {}), {
        max: MAX_CONTAINERS,
      }),
      conditions,
      /** When a program last did not fit. It is set only while the proposal has the condition `Full`. */
      lastFullTimestamp: timestamp,
      /** How far the reports of each agent have been counted into `observations`. */
      mergedFrom: mergePositions,
    },
  ),
  { observations: [], conditions: [], mergedFrom: [] },
);

const workloadPolicyProposal: Check<WorkloadPolicyProposal> = mapped(
  object(
    {
      apiVersion: oneOf([API_VERSION]),
      kind: oneOf([WORKLOAD_POLICY_PROPOSAL_KIND]),
      metadata: objectMeta(),
      spec: mapped(object({}, { rulesByContainer }), (given) => ({
        rulesByContainer: given.rulesByContainer ?? (new Map() as RulesByContainer),
      })),
    },
    { status: proposalStatus },
  ),
  ({ metadata, spec, status }) => (status ? { metadata, spec, status } : { metadata, spec }),
);

/** Validates a WorkloadPolicyProposal that was parsed from JSON or YAML. An unknown field is an error. */
export function parseWorkloadPolicyProposal(input: unknown): Parsed<WorkloadPolicyProposal> {
  return parseWith(workloadPolicyProposal, input);
}
