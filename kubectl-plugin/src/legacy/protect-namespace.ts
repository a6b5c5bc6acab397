import { findNamespaceDefault } from '@runtime-enforcer/api/policy/binding';
import { describePodLosses } from '@runtime-enforcer/api/policy/changes/losses';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type Line, toVerbatimLines } from '../base/line.ts';
import { labelsOf } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import { modeOf } from '../cluster/command-context.ts';
import { objectAt, POLICIES, policyOf } from '../cluster/objects.ts';
import { namespaceName } from '../cluster/resource-names.ts';
import { containerNames } from '../cluster/workloads.ts';
import { named } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { createWriteCommand, PROTECTING } from '../plans/apply-plan.ts';
import {
  createNamespacePolicy,
  hasImageFiles,
  NAMESPACE_POLICY,
  planVolumes,
  withVolumePlan,
} from '../plans/protect/namespace-policy.ts';
import { pluginPrefix } from '../base/programs.ts';
import { saying, toWarnings } from '../plans/plan.ts';
import {
  listPreviewed,
  previewDenials,
  previewReach,
  type PreviewTarget,
} from '../plans/protect/protection-preview.ts';
import { warnOfRecordings } from '../plans/protect/recording.ts';
import { previewTasks } from '../plans/protect/workload-tasks.ts';
import { type NamespaceState, readNamespaces, reportPolicy } from '../plans/protect/protection-writes.ts';
import { planNamespaceRelease } from '../plans/unprotect/unprotection.ts';
import { previewRefusals } from '../plans/protect/refusal-preview.ts';
import { awaitPolicy } from '../plans/waits.ts';
import { findAgents, listNeighbours } from '../views/pods/protection-facts.ts';
import { remedyNotes } from '../views/advice/next-steps.ts';
import { formatViolations } from '../views/violations/violation-table.ts';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';

const DEFAULTS = { ...PROTECTING, timeout: '2m' };

/**
 * Implements `unprotect-namespace NAMESPACE`, after which pods without a policy label no longer get a default policy.
 * It removes `binding.namespaceDefault` from the namespace's policies. It then deletes the policy that
 * `protect-namespace` created, unless pods name that policy in their label or the policy has another binding.
 */
export const unprotectNamespace = createWriteCommand(
  { ...DEFAULTS, waits: false },
  async ({ connect }, operands) => {
    const names = operands.map(namespaceName);
    return await planNamespaceRelease(await connect(), names, 'namespaceDefault');
  },
);

/**
 * Implements `protect-namespace NAMESPACE`, which creates or updates the policy for the namespace's pods that have no
 * policy label. That policy allows the files of each image, and the files on volumes that can hold scripts.
 */
export const protectNamespace = createWriteCommand(DEFAULTS, async (context, [operand = ''], options) => {
  const namespace = namespaceName(operand);
  const mode = modeOf(options);
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml']);
  const { client } = await context.connect();
  const target = objectAt({ client, namespace }, POLICIES, NAMESPACE_POLICY);
  const [state, { productNamespaces }] = await Promise.all([
    readNamespaces({ client }, namespace).then((stateOf) => stateOf(namespace)),
    findAgents(client),
  ]);
  const existing = findOwnPolicy(state);
  const plan = planVolumes(state);
  const change = (current: KubeObject): KubeObject => withVolumePlan(current, plan, mode);
  const body = change(existing ?? createNamespacePolicy(namespace));
  const policy = policyOf(body);

  const { allowed = [], allowedPatterns = [] } = policy.spec.defaultRules?.executables ?? {};
  const inPolicy = new Set([...allowed, ...allowedPatterns]);
  const scripts = [...plan.paths, ...plan.patterns].filter((entry) => inPolicy.has(entry));
  const preview = { ...state, policy };
  const risks = scripts.flatMap((entry) => plan.risks.get(entry) ?? []);
  const hidden = state.forbidden.map(
    (plural) => `you may not list ${plural}, so the policy does not allow the scripts on their volumes`,
  );
  const previous = existing && policyOf(existing);
  const notes = [
    ...toWarnings([...hidden, ...plan.warnings, ...risks, ...weakerWorkloads(preview)]),
    ...previewReach([preview], productNamespaces),
    ...previewTasks([preview], {
      productNamespaces,
      proposals: undefined,
      offersInitFiles: false,
      offersShells: false,
    }),
    ...(await previewRefusals(client, [preview], productNamespaces)),
    `This policy does not apply to a pod whose label names another policy. To cover all pods: ${pluginPrefix()} protect namespace ${namespace} --convert`,
    ...(previous?.spec.mode === 'monitor' && mode === 'protect'
      ? [...warnOfRecordings([policy]), ...previewDenials([[previous, policy.spec]])]
      : []),
  ];
  const write = async () => await (existing ? target.update(change) : target.create(body));
  if (isDataFormat(format))
    return { notes, steps: [{ write, show: () => printData(context.terminal, format, body) }] };
  async function listViolations() {
    const stored = policyOf(await target.get());
    return {
      done: describeViolations(stored, context.now()),
      notes: remedyNotes(stored, await listNeighbours(client, stored)),
    };
  }
  const steps = [
    { write, ...reportPolicy(existing ? 'update' : 'create', target.title, policy.spec.mode) },
    saying(
      `The policy allows the unchanged files of each image${scripts.length === 0 ? '' : `, and these files on volumes: ${scripts.join(', ')}`}`,
    ),
    awaitPolicy(target),
    { check: listViolations },
  ];
  const next = [`To watch for violations: ${pluginPrefix()} violations -w -n ${namespace}`];
  if (policy.spec.mode === 'monitor')
    next.push(`To deny violations: ${pluginPrefix()} policy protect ${target.name} -n ${namespace}`);
  return { notes, steps, next };
});

/**
 * Returns the policy that `protect-namespace` created earlier, if there is one. Throws a PluginError if a different
 * policy already has `binding.namespaceDefault`. It also throws if the name that the command uses is taken by a policy
 * with another purpose.
 */
function findOwnPolicy({ objects, policies }: NamespaceState): KubeObject | undefined {
  const current = findNamespaceDefault(policies)?.metadata;
  if (current !== undefined && current.name !== NAMESPACE_POLICY) {
    throw new PluginError(
      `${named('WorkloadPolicy', current)} is already the default policy of this namespace`,
      `change that policy, or remove its field spec.binding.namespaceDefault`,
    );
  }
  const own = objects.find(({ metadata }) => metadata.name === NAMESPACE_POLICY);
  if (own === undefined) return undefined;
  const { metadata, spec } = policyOf(own);
  if (spec.binding.allPods === true) {
    throw new PluginError(
      `${named('WorkloadPolicy', metadata)} was converted to a policy for all pods, which this command cannot change`,
      `change it with: ${pluginPrefix()} protect namespace ${metadata.namespace}`,
    );
  }
  if (hasImageFiles(spec.defaultRules)) return own;
  throw new PluginError(
    `${named('WorkloadPolicy', metadata)} exists with other rules`,
    'set defaultRules.executables.imageFiles: All in it, or delete it',
  );
}

/**
 * Warns about workloads whose own policy is weaker than the policy from `protect-namespace`. The latter does not apply
 * to a container that the workload's own policy restricts, so it does not make such a container any stricter.
 */
function weakerWorkloads(target: PreviewTarget): readonly string[] {
  return listPreviewed(target).flatMap(({ title, workload, pods, policies }) => {
    const names = new Set(pods.map((pod) => labelsOf(pod).get(POLICY_LABEL)));
    const cause = policies.find(({ metadata }) => names.has(metadata.name))?.unreadable?.cause;
    if (cause !== undefined)
      return `${title} names its own policy, so the default policy does not apply to it; ${cause}`;
    const readable = policies.filter(isReadable);
    const losses = pods.flatMap((pod) =>
      describePodLosses(
        { labels: new Map(), policies: readable },
        { labels: labelsOf(pod), policies: readable },
        containerNames(pod).map((container) => ({ container, workload })),
        clusterNowMs(),
      ),
    );
    return [...new Set(losses)].map(
      (loss) => `${title} names its own policy, so the default policy does not apply to it; ${loss}`,
    );
  });
}

function describeViolations(policy: WorkloadPolicy, now: Date): readonly Line[] {
  const table = formatViolations(policy, now);
  if (table === undefined) return ['No violation is reported so far.'];
  const verb = policy.spec.mode === 'protect' ? 'denies' : 'would deny';
  return ['', `Protect mode ${verb}:`, ...toVerbatimLines(table)];
}
