import { type LabelSelector, LabelSelectorError } from '@runtime-enforcer/kube/label-selector';
import { parseLabelSelector } from '@runtime-enforcer/kube/label-selector-text';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsLabel, objectNameError } from '@runtime-enforcer/api/schema/kubernetes-name';
import { UsageError } from '../base/plugin-error.ts';
import type { CommandOptions } from './command-context.ts';

const NAMESPACE_PREFIX = /^(namespaces?|ns)\//;
const POLICY_TYPES = new Set(['workloadpolicy', 'workloadpolicies', 'wp']);
const CLUSTER_POLICY_TYPES = new Set(['clusterworkloadpolicy', 'clusterworkloadpolicies', 'cwp']);
const PROPOSAL_TYPES = new Set(['workloadpolicyproposal', 'workloadpolicyproposals', 'wpp']);

/** Returns whether an operand has the form `ns/NAME`. It cannot be a container name, because those have no slash. */
export function isNamespaceOperand(operand: string): boolean {
  return NAMESPACE_PREFIX.test(operand);
}

/** Parses `NAME` or `ns/NAME`. Throws a UsageError. */
export function namespaceName(operand: string): string {
  const name = operand.replace(NAMESPACE_PREFIX, '');
  if (!isDnsLabel(name)) throw new UsageError(`invalid namespace ${quote(operand)}`);
  return name;
}

/** Parses `NAME`, `wp/NAME` or `cwp/NAME`. Throws a UsageError. */
export function policyName(operand: string): string {
  return nameOf(operand, isClusterPolicyOperand(operand) ? CLUSTER_POLICY_TYPES : POLICY_TYPES, 'policy');
}

/**
 * Returns whether an operand has the form `cwp/NAME`, which selects a cluster policy even if a WorkloadPolicy has the
 * same name.
 */
export function isClusterPolicyOperand(operand: string): boolean {
  return CLUSTER_POLICY_TYPES.has(typeOf(operand));
}

/** Returns the type of a `TYPE/NAME` operand in lower case and without its API group, or "" for a bare name. */
function typeOf(operand: string): string {
  const [type = ''] = operand
    .slice(0, Math.max(operand.indexOf('/'), 0))
    .toLowerCase()
    .split('.');
  return type;
}

/** Parses `NAME` or `wpp/NAME`. Throws a UsageError. */
export function proposalName(operand: string): string {
  return nameOf(operand, PROPOSAL_TYPES, 'proposal');
}

function nameOf(operand: string, types: ReadonlySet<string>, what: string): string {
  if (operand === '') throw new UsageError(`a ${what} name is required`);
  const slash = operand.indexOf('/');
  const name = operand.slice(slash + 1);
  if (slash >= 0 && !types.has(typeOf(operand))) {
    throw new UsageError(
      `${quote(operand)} is not a ${what}; expected NAME or ${[...types].at(-1) ?? ''}/NAME`,
    );
  }
  if (objectNameError(name, []) !== undefined) {
    throw new UsageError(
      `invalid ${what} name ${quote(name)}; expected lower-case letters, digits, "-" and "."`,
    );
  }
  return name;
}

/** Parses `--selector`. Throws a UsageError. */
export function selectorOf(options: CommandOptions): LabelSelector | undefined {
  const text = options.text('selector');
  try {
    return text === undefined ? undefined : parseLabelSelector(text);
  } catch (error) {
    throw error instanceof LabelSelectorError ? new UsageError(`--selector: ${error.message}`) : error;
  }
}
