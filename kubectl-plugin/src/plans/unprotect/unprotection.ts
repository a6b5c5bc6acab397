// Builds the plans of `unprotect namespace`. Also builds the notes about the policies that still deny after
// `unprotect` has unbound workloads.
import { isImplicit, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { findOldest, hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ViolationItem } from '@runtime-enforcer/api/status/violations/violation-rows';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { distinct, prose, type Prose } from '../../base/prose.ts';
import { type Stored, uncheckedPolicy } from '../../base/kube-types.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  ignoreForbidden,
  listObjects,
  objectAt,
  PODS,
  POLICIES,
  policyOrOutlineOf,
  storedManagerOf,
  withSpec,
} from '../../cluster/objects.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import { named } from '../../output/named.ts';
import { readNamespace } from '../../model/namespace-reader.ts';
import { describeLost, findLost } from '../rules/lost-violations.ts';
import {
  clusterWords,
  IMAGE_POLICY,
  hasWrittenRules,
  NAMESPACE_POLICY,
} from '../policies/namespace-policy.ts';
import { CONTINUE, type Plan, reporting, saying, type PlanStep, tryingAll, type Write } from '../plan.ts';
import { planMode } from '../rules/policy-mode.ts';
import { awaitPolicy } from '../waits.ts';
import { findRemainingDenials, inMonitorMode } from './remaining-denials.ts';

/** The names that the plugin gives to policies for all pods. `unprotect namespace` deletes no policy of another name. */
const CREATED_NAMES = new Set([IMAGE_POLICY, NAMESPACE_POLICY]);
const HAS_NO_POLICY = 'has no policy of its own for all pods';

/**
 * Returns a plan to remove `spec.binding.allPods` from the namespaces' own policies. A policy with one of the plugin's
 * names is then deleted, unless it has another binding or pods or pod templates name it. Copies of a cluster policy are
 * left alone.
 */
export async function planNamespaceRelease(
  connection: Connection,
  namespaces: readonly string[],
): Promise<Plan> {
  const steps: PlanStep[] = [];
  const notes: Prose[] = [];
  const lost: ViolationItem[] = [];
  const effects: string[] = [];
  let losesRules = false;
  for (const namespace of namespaces) {
    const policies = await listObjects(connection.reader, POLICIES, namespace);
    const ending = policies.filter((each) => bindingOf(each).allPods === true && !storedManagerOf(each));
    if (ending.length === 0) steps.push(saying(`Namespace ${quote(namespace)} ${HAS_NO_POLICY}.`));
    // If several of a namespace's own policies have this binding, only the oldest one applies. Remove the binding from
    // the newest policy first. In the other order, each newer policy would briefly take over.
    for (const policy of ending.toSorted((one, other) => (findOldest([one, other]) === one ? 1 : -1))) {
      const ended = await endBinding(connection, policy);
      steps.push(...ended.steps);
      const title = named('WorkloadPolicy', { namespace, name: policy.metadata.name });
      effects.push(
        ended.isDeleted
          ? `This deletes ${title}, with its exceptions and violations.`
          : `This stops ${title} from applying to all pods.`,
      );
      if (!ended.isDeleted) continue;
      lost.push(...findLost(policyOrOutlineOf(policy), undefined));
      losesRules ||= hasWrittenRules(policy);
    }
    notes.push(
      ...distinct(policies.flatMap((each) => (ending.includes(each) ? [] : (describeRemaining(each) ?? [])))),
    );
  }
  const question = effects.length > 0 ? ([...effects, ...CONTINUE] as const) : undefined;
  return {
    notes: [...notes, ...describeLost(lost)],
    question,
    losesData: losesRules || lost.length > 0,
    steps,
  };
}

async function endBinding(
  { client, reader }: Connection,
  policy: Stored,
): Promise<{ readonly steps: PlanStep[]; readonly isDeleted: boolean }> {
  const { namespace = '', name } = policy.metadata;
  const target = objectAt({ client, namespace }, POLICIES, name);
  const change = (current: KubeObject) => {
    const { allPods: _, ...others } = bindingOf(current);
    return withSpec(current, { binding: others });
  };
  const write = async () => await target.update(change);
  const steps = [
    {
      write,
      done: [`${target.title} no longer applies to all pods.`],
      would: [`${target.title} would no longer apply to all pods.`],
    },
    awaitPolicy(target, { change, wasImplicit: true, isQuiet: true }),
  ];
  if (!CREATED_NAMES.has(name) || Object.values(bindingOf(change(policy))).includes(true))
    return { steps, isDeleted: false };
  const pods = await listObjects(reader, PODS, namespace, `${POLICY_LABEL}=${name}`).catch(ignoreForbidden);
  // The API server also refuses the deletion for a workload without pods, such as a CronJob between two runs.
  const { objects } = await readNamespace(reader, namespace, { objects: 'optional' });
  const users = [...(pods ?? []), ...objects.map(({ template }) => template)];
  if (users.some(({ metadata }) => metadata.labels?.[POLICY_LABEL] === name))
    return {
      steps: [
        ...steps,
        saying(
          'The policy is kept, because pods or pod templates name it in their label. To delete the policy, first unbind their workloads.',
        ),
      ],
      isDeleted: false,
    };
  const report = reporting('Successfully deleted', 'delete', target.title);
  return { steps: [...steps, { write: target.remove, isDependent: true, ...report }], isDeleted: true };
}

function describeRemaining(policy: Stored): Prose | undefined {
  const manager = storedManagerOf(policy);
  if (manager !== undefined)
    return `ClusterWorkloadPolicy ${quote(manager)} still applies. An administrator can change its namespace selector, or add an exception.`;
  const { name, namespace = '' } = policy.metadata;
  const { allPods, namespaceDefault } = bindingOf(policy);
  const remaining = `WorkloadPolicy ${quote(name)} still applies. To stop applying this policy`;
  if (allPods === true) return prose`${remaining}: ${plugin`unprotect namespace ${namespace}`}`;
  return namespaceDefault === true
    ? `${remaining}, remove its field spec.binding.namespaceDefault.`
    : undefined;
}

/** Returns a plan to switch each namespace's default policy and its policy for all pods to monitor mode. */
export async function planNamespaceMonitoring(
  connection: Connection,
  namespaces: readonly string[],
): Promise<Plan> {
  const lists = await Promise.all(
    namespaces.map(async (each) => await listPolicies(connection.reader, each)),
  );
  const isOwn = (policy: WorkloadPolicy) => isImplicit(policy) && managerOf(policy) === undefined;
  const own = lists.flat().filter(isOwn);
  const plans = await Promise.all(
    own.map(
      async ({ metadata: { namespace, name } }) =>
        await planMode({ ...connection, namespace }, name, 'monitor'),
    ),
  );
  const steps = plans.flatMap((plan) => plan.steps ?? []);
  const bare = namespaces.filter((each) => !own.some(({ metadata }) => metadata.namespace === each));
  const denying = own.filter(({ spec }) => spec.mode === 'protect');
  return {
    notes: plans.flatMap((plan) => plan.notes ?? []),
    question: denying.length > 0 ? CONTINUE : undefined,
    steps: [
      saying(...bare.map((each) => `Namespace ${quote(each)} ${HAS_NO_POLICY}.`)),
      // Send all writes before the first wait, so that a slow node does not delay stopping the denials elsewhere.
      ...tryingAll(steps.filter((step): step is Write => 'done' in step)),
      ...steps.filter((step) => 'check' in step),
    ],
    findShortfall: async () =>
      await findRemainingDenials(connection.reader, { kind: 'namespaces', namespaces }, (policy) =>
        isOwn(policy) ? inMonitorMode(policy) : policy,
      ),
    next: denying.map(({ metadata: { name, namespace }, spec }) =>
      spec.binding.allPods === true
        ? prose`To deny again: ${plugin`protect namespace ${namespace} --mode protect`}`
        : prose`To deny again: ${plugin`policy protect ${name} -n ${namespace}`}`,
    ),
  };
}

/**
 * Returns messages about those of the given policies of namespaces and of the cluster that deny execs, with the commands
 * that stop them.
 */
export function describeDenying(policies: Iterable<WorkloadPolicy>): readonly Prose[] {
  const denying = [...new Set(policies)].filter(({ spec }) => hasProtectMode(spec));
  return Array.from(Map.groupBy(denying, managerOf), ([manager, group]) => {
    const names = [...new Set(group.map(({ metadata }) => metadata.namespace))];
    const where = `${names.length === 1 ? 'namespace' : 'the namespaces'} ${names.join(', ')}`;
    const [policy, operands] =
      manager === undefined
        ? ['A policy for all pods', ['namespace', ...names]]
        : ['A cluster policy', clusterWords(manager)];
    return prose`${policy} still denies execs in ${where}. To stop those denials too: ${plugin`unprotect ${operands} --mode monitor`}`;
  });
}

function bindingOf(policy: KubeObject) {
  return uncheckedPolicy(policy).spec?.binding ?? {};
}
