// Decides which nodes cannot have an agent, such as Windows nodes. Such a node is called "excluded". It does not count
// as a failure, but no policy can be loaded on it.
// A node is excluded only if the agents' DaemonSet does not select it. The decision therefore reads the chart's values
// and the node's name and labels, and nothing that a pod declares. The chart forbids a kubelet to change the labels of
// its node so that the DaemonSet no longer selects it.

import { meetsRequirement, parseWholeNumber, type Requirement } from '../../policy/label-requirement.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { formatFieldError } from '../../schema/field-error.ts';
import { list, mapOf, object, oneOf, parseWith, text, type ValueOf } from '../../schema/validators.ts';

/**
 * How long the first agent of a new node may take, and so how long protected pods stay off that node. The scheduler
 * prefers an empty node, so without a limit, one broken agent could keep a pod from being scheduled anywhere.
 */
export const NEW_NODE_WAIT_MS = 180_000;

export const EXCLUSION_REASONS = [
  'Windows',
  'Fargate',
  'VirtualKubelet',
  'NodeSelector',
  'Affinity',
] as const;
export type ExclusionReason = (typeof EXCLUSION_REASONS)[number];

/** The nodes that the DaemonSet of the agents selects. */
export interface AgentPlacement {
  readonly nodeSelector: ReadonlyMap<string, string>;
  /** The terms of the required node affinity, of which a node must match one. Undefined without such an affinity. */
  readonly terms: readonly NodeTerm[] | undefined;
}

interface NodeTerm {
  readonly ofLabels: readonly Requirement[];
  readonly ofName: readonly Requirement[];
}

export interface LabelledNode {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
}

/** The platforms on which no agent can run, with the label that marks their nodes. */
const PLATFORMS = [
  { reason: 'Windows', label: 'kubernetes.io/os', value: 'windows' },
  { reason: 'Fargate', label: 'eks.amazonaws.com/compute-type', value: 'fargate' },
  { reason: 'VirtualKubelet', label: 'type', value: 'virtual-kubelet' },
] as const;

const DESCRIPTIONS: Readonly<Record<ExclusionReason, string>> = {
  Windows: 'no agent can run on Windows',
  Fargate: 'no agent can run on Fargate',
  VirtualKubelet: 'no agent can run on a virtual kubelet',
  NodeSelector: "the agent's nodeSelector excludes the node",
  Affinity: "the agent's affinity excludes the node",
};

const MANY = { max: 10_000 };
const word = text({ max: 317 });
const expression = object(
  { key: word, operator: oneOf(['In', 'NotIn', 'Exists', 'DoesNotExist', 'Gt', 'Lt']) },
  { values: list(word, MANY) },
);
const term = object({}, { matchExpressions: list(expression, MANY), matchFields: list(expression, MANY) });
const placement = object({}, { nodeSelector: mapOf(word, word, MANY), nodeSelectorTerms: list(term, MANY) });

/**
 * Parses the value of `--agent-placement`, which is JSON with `nodeSelector` and `nodeSelectorTerms` as in a pod spec.
 * @throws Error if the value is invalid
 */
export function parseAgentPlacement(json: string): AgentPlacement {
  const parsed = parseWith(placement, JSON.parse(json));
  if (!parsed.ok) throw new Error(parsed.errors.map(formatFieldError).join('; '));
  const { nodeSelector = new Map<string, string>(), nodeSelectorTerms } = parsed.value;
  const terms = nodeSelectorTerms?.map(({ matchExpressions = [], matchFields = [] }) => ({
    ofLabels: matchExpressions.map(toRequirement),
    ofName: matchFields.map(toRequirement),
  }));
  return { nodeSelector, terms };
}

function toRequirement({ key, operator, values = [] }: ValueOf<typeof expression>): Requirement {
  if (operator === 'In' || operator === 'NotIn') return { key, operator, values };
  if (operator === 'Exists' || operator === 'DoesNotExist') return { key, operator };
  const value = parseWholeNumber(values[0] ?? '');
  if (value === undefined) throw new Error(`${key} ${operator}: expected a whole number in values`);
  return { key, operator, value };
}

/**
 * Returns the reason why a node cannot have an agent. Returns undefined if the agents' DaemonSet selects the node, even
 * if the node's labels name a platform such as Fargate.
 */
export function findExclusion(node: LabelledNode, agents: AgentPlacement): ExclusionReason | undefined {
  const isSelected = agents.nodeSelector.entries().every(([key, value]) => node.labels.get(key) === value);
  const hasAffinity = agents.terms?.some((each) => matchesTerm(node, each)) ?? true;
  if (isSelected && hasAffinity) return undefined;
  return findPlatformExclusion(node.labels) ?? (isSelected ? 'Affinity' : 'NodeSelector');
}

/**
 * Whether a node matches one term of a node affinity. As in Kubernetes, an empty term matches no node, and
 * `matchFields` can refer only to the node's name.
 */
function matchesTerm({ name, labels }: LabelledNode, { ofLabels, ofName }: NodeTerm): boolean {
  return (
    ofLabels.length + ofName.length > 0 &&
    ofLabels.every((each) => meetsRequirement(each, labels.get(each.key))) &&
    ofName.every((each) => meetsRequirement(each, name))
  );
}

/**
 * Returns the platform that the labels name, if it is one on which no agent can run, such as Windows. The labels can be
 * those of a node, or the node selector of a pod.
 */
export function findPlatformExclusion(labels: ReadonlyMap<string, string>): ExclusionReason | undefined {
  return PLATFORMS.find(({ label, value }) => labels.get(label) === value)?.reason;
}

/**
 * Whether the reason names a platform on which no agent can ever run, such as Windows. A node that is excluded by a
 * node selector or an affinity may have had an agent earlier, or may get one later.
 */
export function isPlatformExclusion(reason: string): boolean {
  return PLATFORMS.some((each) => each.reason === reason);
}

/**
 * Whether a pod loses its protection by running on a node that cannot have an agent. The pods of a DaemonSet do not
 * count, because they are meant to run on every node.
 * @param mode the mode of the pod's containers, or undefined if no policy applies to them
 */
export function losesProtection(workloadKind: string, mode: PolicyMode | 'mixed' | undefined): boolean {
  return workloadKind !== 'DaemonSet' && (mode === 'protect' || mode === 'mixed');
}

/**
 * Explains to the user why a node cannot have an agent. The reason may be an unknown one that a newer release wrote.
 */
export function describeExclusion(reason: string): string {
  const known = EXCLUSION_REASONS.find((each) => each === reason);
  return known === undefined ? `the node cannot have an agent (${reason})` : DESCRIPTIONS[known];
}
