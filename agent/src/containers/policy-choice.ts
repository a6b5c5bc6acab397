import {
  isImplicit,
  selectPolicies,
  summarizePolicies,
  type NamespacePolicies,
  type PolicyRole,
  type Selectable,
} from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import { parsePolicyKey, toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PolicyTable } from '../policies/policy-table.ts';
import type { LocatedContainer } from './container-locator.ts';
import type { Choice } from './container-state.ts';

/** The policies that apply to the pods of a namespace without being named. */
export interface ImplicitPolicies {
  /** The same object until one of them changes. */
  of(namespace: string): NamespacePolicies;
  keys(namespace: string): readonly PolicyKey[];
  /** Records the latest valid version of a policy, or its removal. Returns whether it is or was a candidate. */
  update(key: string, policy: WorkloadPolicy | undefined): boolean;
}

const NONE: NamespacePolicies = {};

export function createImplicitPolicies(): ImplicitPolicies {
  const namespaces = new Map<
    string,
    { readonly candidates: Map<string, WorkloadPolicy>; selected?: NamespacePolicies }
  >();
  const of = (namespace: string): NamespacePolicies => {
    const known = namespaces.get(namespace);
    return known === undefined ? NONE : (known.selected ??= summarizePolicies(known.candidates.values()));
  };
  return {
    of,
    keys(namespace) {
      const { namespaceDefault, namespaceWide, clusterWide } = of(namespace);
      return [namespaceDefault, namespaceWide, clusterWide].flatMap((policy) =>
        policy === undefined ? [] : [toPolicyKey(policy.metadata)],
      );
    },
    update(key, policy) {
      const { namespace } = parsePolicyKey(key);
      const candidates = namespaces.get(namespace)?.candidates ?? new Map<string, WorkloadPolicy>();
      if (policy !== undefined && isImplicit(policy)) candidates.set(key, policy);
      else if (!candidates.delete(key)) return false;
      if (candidates.size === 0) namespaces.delete(namespace);
      else namespaces.set(namespace, { candidates });
      return true;
    },
  };
}

/** Looks up the rule of each policy that applies to a container. The caller must {@link releaseChoices}. */
export async function choosePolicies(
  table: PolicyTable,
  implicit: ImplicitPolicies,
  { namespace, containerName: container, labels }: LocatedContainer,
): Promise<readonly Choice[]> {
  const acquire = async (role: PolicyRole, name: string): Promise<readonly Choice[]> => {
    const policy = toPolicyKey({ namespace, name });
    const answer = await table.acquire(policy, container);
    if (answer.kind === 'unrestricted') return [];
    if (answer.kind === 'enforced') return [{ role, policy, use: answer.use, mode: answer.mode }];
    const message = answer.kind === 'unknown' ? 'the policy does not exist' : answer.message;
    return [{ role, policy, problem: answer.kind, message }];
  };
  const binding = readPolicyBinding(labels);
  let named: readonly Choice[] = [];
  if (binding.kind === 'policy') named = await acquire('named', binding.policyName);
  if (binding.kind === 'invalid')
    named = [{ role: 'named', policy: `${namespace}/`, problem: 'invalid', message: binding.message }];
  const standIn = binding.kind === 'policy' ? toStandIn(binding.policyName, named[0]) : undefined;
  for (;;) {
    const summary = implicit.of(namespace);
    const { applied, unresolved } = selectPolicies<Selectable>({ container, labels }, standIn, summary);
    const others: Choice[] = [];
    for (const { role, policy } of applied)
      if (role !== 'named') others.push(...(await acquire(role, policy.metadata.name)));
    // A change of these policies does not reach a container that is not recorded yet.
    if (implicit.of(namespace) !== summary) {
      releaseChoices(others);
      continue;
    }
    if (unresolved !== undefined || applied[0]?.role === 'named') return [...named, ...others];
    releaseChoices(named);
    return others;
  }
}

export function releaseChoices(choices: readonly Choice[]): void {
  for (const choice of choices) if ('use' in choice) choice.use.release();
}

/** The named policy as the table knows it. The agent has no spec of a policy that it has inherited. */
function toStandIn(name: string, choice: Choice | undefined): Selectable | undefined {
  if (choice !== undefined && 'problem' in choice && choice.problem === 'unknown') return undefined;
  const unlistedContainers = choice === undefined ? 'allow' : 'deny';
  return {
    metadata: { name },
    spec: { mode: 'protect', unlistedContainers, binding: { autoBind: false }, rulesByContainer: new Map() },
  };
}
