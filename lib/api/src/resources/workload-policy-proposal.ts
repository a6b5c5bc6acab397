import { conditions, type Condition } from './condition.ts';
import { rulesByContainer, type RulesByContainer } from './container-rules.ts';
import { executablePath } from './rule-settings.ts';
import { EXEC_ORIGINS, type ExecOrigin } from './exec-origin.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import type { Parsed } from '../schema/field-error.ts';
import { API_VERSION, WORKLOAD_POLICY_PROPOSAL_KIND } from './api-names.ts';
import { dnsLabel } from '../schema/kubernetes-name.ts';
import {
  MAX_LEARNED_PATHS,
  MAX_OBSERVED_NAMES,
  MAX_CONTAINERS,
  MAX_HOOK_COMMAND_CHARACTERS,
  MAX_HOOK_COMMANDS,
  MAX_IMAGE_CHARACTERS,
  MAX_OBSERVED_IMAGES,
} from './limits.ts';
import { mergePositions, type MergePosition } from './merge-position.ts';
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
} from '../schema/validators.ts';
import { timestamp } from '../schema/timestamp.ts';

/** The learned executables of a workload. Absent fields have their defaults. */
export interface WorkloadPolicyProposal {
  readonly metadata: ObjectMeta;
  readonly spec: { readonly rulesByContainer: RulesByContainer };
  readonly status?: WorkloadPolicyProposalStatus;
}

export interface WorkloadPolicyProposalStatus {
  /** The evidence for each learned path; one per container and path. */
  readonly observations: readonly Observation[];
  /** The latest report for each container that has exec probes or lifecycle hooks. */
  readonly hookCommands?: readonly {
    readonly containerName: string;
    readonly commands: readonly HookCommand[];
  }[];
  readonly conditions: readonly Condition[];
  /** The counted position in each agent's observations. */
  readonly mergedFrom: readonly MergePosition[];
}

export interface Observation {
  readonly containerName: string;
  readonly executablePath: ExecutablePath;
  readonly count: number;
  readonly firstSeen: string;
  readonly lastSeen: string;
  readonly origins: readonly ExecOrigin[];
  /** The pods, and nodes, that were seen first: at most 10 names. */
  readonly pods: readonly string[];
  readonly nodes: readonly string[];
  /** The latest images of the container in which it ran. */
  readonly images?: readonly string[];
  /** It ran as the first process of a container whose start was observed. */
  readonly firstProcess?: boolean;
  /** It is a host file. Its path starts with `/proc/1/root`, and it is in no allow-list. */
  readonly foreignRoot?: boolean;
}

/** A program that a probe or lifecycle hook starts. */
export interface HookCommand {
  /** As the pod names it. */
  readonly command: string;
  /** The file in the container; absent if the agent could not resolve the command. */
  readonly executablePath?: string;
}

const hookText = text({ max: MAX_HOOK_COMMAND_CHARACTERS });

export const hookCommandList: Check<HookCommand[]> = list(
  object({ command: hookText }, { executablePath: hookText }),
  {
    max: MAX_HOOK_COMMANDS,
  },
);

const names = list(text({ max: 253 }), { max: MAX_OBSERVED_NAMES, key: (name) => name });

export const observation: Check<Observation> = mapped(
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
      pods: names,
      nodes: names,
      images: list(text({ max: MAX_IMAGE_CHARACTERS }), { max: MAX_OBSERVED_IMAGES }),
      firstProcess: flag,
      foreignRoot: flag,
    },
  ),
  (given) => ({
    ...given,
    origins: given.origins ?? [],
    pods: given.pods ?? [],
    nodes: given.nodes ?? [],
  }),
);

export const proposalStatus: Check<WorkloadPolicyProposalStatus> = mapped(
  object(
    {},
    {
      observations: list(observation, {
        max: MAX_LEARNED_PATHS,
        key: ({ containerName, executablePath: path }) => `${containerName} ${path}`,
      }),
      hookCommands: list(object({ containerName: dnsLabel, commands: hookCommandList }, {}), {
        max: MAX_CONTAINERS,
      }),
      conditions,
      mergedFrom: mergePositions,
    },
  ),
  (given) => ({
    ...given,
    observations: given.observations ?? [],
    conditions: given.conditions ?? [],
    mergedFrom: given.mergedFrom ?? [],
  }),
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
  ({ metadata, spec, status }) => ({ metadata, spec, ...(status && { status }) }),
);

/** Reads a WorkloadPolicyProposal from what JSON or YAML yields. Every unknown field is an error. */
export function parseWorkloadPolicyProposal(input: unknown): Parsed<WorkloadPolicyProposal> {
  return parseWith(workloadPolicyProposal, input);
}
