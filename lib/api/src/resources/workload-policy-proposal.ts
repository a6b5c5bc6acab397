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
  MAX_OBSERVED_TEXTS,
  MAX_OBSERVED_TEXT_BYTES,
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

/** The learned executables of a workload. Absent fields have their defaults. */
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
    /** As the pod names it. */
    command: hookText,
  },
  {
    /** The file in the container; absent if the agent could not resolve the command. */
    executablePath: hookText,
  },
);

export const hookCommandList = list(hookCommand, { max: MAX_HOOK_COMMANDS });

/** One caller of a program. With neither `commands` nor `textVaries`, at least one exec had no recorded text. */
export type ObservedCaller = ValueOf<typeof observedCaller>;

const programText = text({ max: MAX_MARKED_BYTES });
/** `PROGRAM -c -- TEXT` */
const textCommand = list(text({ max: MAX_OBSERVED_TEXT_BYTES }), { max: 4 });

const observedCaller = object(
  {
    /** An `ExecCaller`, or `Unknown`. */
    caller: programText,
  },
  {
    /** The exec descends from a probe, a hook or `kubectl exec`. */
    outside: flag,
    /** The arguments of all its execs. */
    commands: list<readonly string[]>(textCommand, { max: MAX_OBSERVED_TEXTS }),
    /** Its shell commands differ or cannot be listed, and were dropped. */
    textVaries: flag,
    /**
     * The scripts that it ran at the time. Its own path stands for a call outside any script. Absent: all its calls
     * were outside scripts.
     */
    scripts: list(programText, { max: MAX_OBSERVED_SCRIPTS }),
  },
);

/** The starts of a shell by one program of the application, with one text or without a recorded one. */
export type ObservedShellStart = ValueOf<typeof observedShellStart>;

const observedShellStart = object(
  {
    caller: programText,
    /** A lower bound: of reports whose times overlap, only the highest counts. */
    count: wholeNumber({ min: 1 }),
    firstSeen: timestamp,
    lastSeen: timestamp,
  },
  { command: mapped(textCommand, (command): readonly string[] => command) },
);

/** A file that processes kept running, and when that was found to begin or, with `exited`, to end. */
export type ObservedProcess = ValueOf<typeof observedProcess>;

const observedProcess = object({ executablePath: programText, time: timestamp }, { exited: flag });

const fileState = oneOf(FILE_STATES);
const initFile = oneOf(INIT_FILES);

/** Code that ran without an exec of its own, and is not from the image. */
export type LoadedFile = ValueOf<typeof loadedFile>;
const loadedFile = object(
  { path: programText, loadedAs: oneOf(['Interpreter', 'Library']), fileState },
  { readOnlyVolume: flag, initFile, sharedMapping: flag },
);

export type ObservedLoads = ValueOf<typeof loads>;
const loads = object(
  {},
  {
    /** An agent has watched the loads of a container since its start. */
    fromStart: flag,
    /** There were more files than fit, or some that no list can hold. */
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
      /** The pods, and nodes, that were seen first: at most 10 names. */
      pods: names,
      nodes: names,
      /** The latest images of the container in which it ran. */
      images: list(text({ max: MAX_IMAGE_CHARACTERS }), { max: MAX_OBSERVED_IMAGES }),
      /** It ran as the first process of a container whose start was observed. */
      firstProcess: flag,
      /** It is a host file. Its path starts with `/proc/1/root`, and it is in no allow-list. */
      foreignRoot: flag,
      /** Absent if it was only found running, or if an earlier agent reported it. */
      callers: list(observedCaller, { max: MAX_OBSERVED_CALLERS }),
      /** Only of a shell or a wrapper. Absent if an earlier agent reported it. */
      shellStarts: list(observedShellStart, { max: MAX_OBSERVED_SHELL_STARTS }),
      /** What kept running in the containers of which it was the first program. */
      processes: list(observedProcess, { max: MAX_OBSERVED_PROCESSES }),
      /** Of several states, the farthest from the image. Absent if an earlier agent reported it. */
      fileState,
      readOnlyVolume: flag,
      initFile,
      /** Of the whole container. Usually its first program has them. */
      loads,
    },
  ),
  { origins: [], pods: [], nodes: [] },
);

export const proposalStatus = withDefaults(
  object(
    {},
    {
      /** The evidence for each learned path; one per container and path. */
      observations: list(observation, {
        max: MAX_LEARNED_PATHS,
        key: ({ containerName, executablePath: path }) => `${containerName} ${path}`,
      }),
      /** The latest report for each container that has exec probes or lifecycle hooks. */
      hookCommands: list(object({ containerName: dnsLabel, commands: hookCommandList }, {}), {
        max: MAX_CONTAINERS,
      }),
      conditions,
      /** The counted position in each agent's observations. */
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

/** Reads a WorkloadPolicyProposal from what JSON or YAML yields. Every unknown field is an error. */
export function parseWorkloadPolicyProposal(input: unknown): Parsed<WorkloadPolicyProposal> {
  return parseWith(workloadPolicyProposal, input);
}
