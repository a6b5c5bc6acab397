// Chooses the plan for each action of the browser page. An action uses the same plan as the corresponding command.
import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { PluginError } from '../../base/plugin-error.ts';
import type { Terminal } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { CLUSTER_POLICIES, clusterPolicyOrOutlineOf, findObject, POLICIES } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { parseWorkload } from '../../cluster/workloads.ts';
import { planAcknowledgements, selectViolations } from '../../plans/rules/acknowledgement.ts';
import { planBinding } from '../../plans/protect/binding.ts';
import { IMAGE_POLICY } from '../../plans/policies/namespace-policy.ts';
import { type Plan, saying, toWarnings } from '../../plans/plan.ts';
import { requestChanges } from '../../plans/rules/path-requests.ts';
import { requestRemedies } from '../../plans/rules/violation-requests.ts';
import { planMode } from '../../plans/rules/policy-mode.ts';
import { planPromotion } from '../../plans/proposals/promotion.ts';
import { parseEntries, planProposalEdit } from '../../plans/proposals/proposal-entries.ts';
import { planNamespaceProtection } from '../../plans/protect/namespace-protection.ts';
import { planClusterProtection } from '../../plans/protect/protection.ts';
import { planRuleUpdate } from '../../plans/rules/rule-update.ts';
import { planClusterPause } from '../../plans/unprotect/cluster-pause.ts';
import { planClusterRelease } from '../../plans/unprotect/cluster-unprotection.ts';
import { planNamespaceRelease } from '../../plans/unprotect/unprotection.ts';
import {
  type Candidate,
  DEFAULT_PARALLEL,
  listCandidates,
  planWorkloads,
  RESULTS,
} from '../../plans/protect/workload-plan.ts';
import { findShellStep } from '../../plans/protect/shell-policy-step.ts';
import { findStep } from '../../plans/steps/workload-steps.ts';
import { planExceptionRemoval } from '../../plans/rules/withdrawal.ts';
import { classifyRequest } from '../../rules/cluster-trial.ts';
import { parseChange } from '../../rules/setting-text.ts';
import type { Action, Outcome, WorkloadRef } from './actions.ts';
import { describeFindings } from './proposal-view.ts';
import { clusterNow } from '../../base/cluster-clock.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import { type MonitorRequest, toMonitorRequest } from '../../plans/unprotect/monitor-request.ts';
import { planNamespacePause, planWorkloadPause } from '../../plans/unprotect/pause-plans.ts';

/**
 * The planned steps of a change. If `table` is set, the page shows that table of the affected workloads instead of the
 * summary that the command would print.
 */
type PagePlan = Plan & { readonly table?: Outcome['plan'] };

/**
 * Yields the plans, which are lists of writes, for a change that the page requests. The actions `allow` and
 * `acknowledge` get one plan for each policy. Each plan is made only after the caller has applied the previous plan.
 */
export async function* makePlans(
  connection: Connection,
  action: Action,
  terminal: Terminal,
): AsyncGenerator<PagePlan> {
  if (action.kind === 'allow') {
    for (const { name, ids, addContainer: addsContainer } of action.policies) {
      const request = requestRemedies({
        ...action,
        paths: [action.executable],
        ids,
        place: 'page',
        consents: () => false,
      });
      yield await planRuleUpdate(connection, { name, verb: 'allow', addsContainer, request }, terminal);
    }
  } else if (action.kind === 'acknowledge') {
    for (const { ids, ...place } of action.policies) {
      const policy = await findObject(connection.client, POLICIES, place);
      // A violation can be allowed or acknowledged elsewhere after the user has selected it.
      const selected = policy && selectViolations(policy, ({ id }) => ids.includes(id));
      const gone = new Set(ids).size - (selected?.records.length ?? 0);
      if (gone > 0) {
        const text = `Skipping ${counted(gone, 'violation')} that the policy ${place.namespace}/${place.name} no longer lists as active.`;
        yield { notes: [text], steps: [{ done: [text], would: [] }] };
      }
      if (selected?.records[0] === undefined) continue;
      const { steps = [], ...plan } = planAcknowledgements(
        connection,
        [selected],
        action.reason,
        clusterNow(),
      );
      // The write is only a request to the controller, and the page does not wait for the controller.
      const done = [
        `Asked the controller to acknowledge ${counted(selected.records.length, 'violation')} of the policy ${place.namespace}/${place.name}.`,
      ];
      yield { ...plan, steps: steps.map((step) => ('write' in step ? { ...step, done } : step)) };
    }
  } else yield await makePlan(connection, action, terminal);
}

async function makePlan(
  connection: Connection,
  action: Exclude<Action, { policies: unknown }>,
  terminal: Terminal,
): Promise<PagePlan> {
  const { namespace } = connection;
  const toRequest = ({ mode }: { mode: PolicyMode }) => ({ mode, converts: false });
  switch (action.kind) {
    case 'removeEntry': {
      const request = requestChanges([parseChange(action.container, `${action.list}-=${action.executable}`)]);
      return await planRuleUpdate(connection, { name: action.name, verb: 'change', request }, terminal);
    }
    case 'withdrawException':
      return await planExceptionRemoval(connection, action);
    case 'pause': {
      const request = toMonitorRequest(action.time, action.reason);
      if (request.reason === undefined) throw new PluginError('a reason is required to pause the protection');
      return await planPause(connection, action, request);
    }
    case 'closeOpening':
      return await planPause(connection, action, toMonitorRequest('0'));
    case 'endClusterPause':
      return await planClusterPause(connection, action.name, toMonitorRequest('0'));
    case 'editProposal': {
      const entries = parseEntries([action.executable], action.isPattern ? 'patterns' : 'paths');
      return await planProposalEdit(connection, { ...action, entries });
    }
    case 'promote': {
      const promotion = { ...action, restricts: action.restrict === true, deniesDrift: true };
      const { findings, notes = [], ...plan } = await planPromotion(connection, promotion);
      return {
        ...plan,
        notes: [...toWarnings(findings ? describeFindings(findings, terminal.printer) : []), ...notes],
      };
    }
    case 'setMode':
      return await planModeChange(connection, action);
    case 'bind':
      return await planBinding(connection, parseWorkload(action.workload), action.name);
    case 'protectWorkloads':
      return await planSelection(connection, action, terminal);
    case 'protectCluster':
    case 'adoptTrial':
      return await planClusterChange(connection, action);
    case 'protectNamespace':
      return await planNamespaceProtection(connection, [namespace], toRequest(action));
    case 'unprotectNamespace': {
      const {
        steps = [],
        notes = [],
        question = [],
        ...plan
      } = await planNamespaceRelease(connection, [namespace]);
      return {
        ...plan,
        notes: [...question.slice(0, -1), ...notes],
        // A dry run would skip the deletion of the policy, but the preview must show it.
        steps: steps.map((step) => ('write' in step ? { ...step, isDependent: false } : step)),
      };
    }
  }
}

/**
 * Returns a plan to change the mode of a namespace's policy. The policy for all pods is switched to protect mode as by
 * `protect namespace`, because only that command checks whether the workloads are ready.
 */
async function planModeChange(
  connection: Connection,
  { namespace, name, mode }: Extract<Action, { kind: 'setMode' }>,
): Promise<Plan> {
  if (mode === 'protect') {
    const { namespaceWide } = summarizePolicies(await listPolicies(connection.reader, namespace));
    if (namespaceWide?.metadata.name === name)
      return await planNamespaceProtection(connection, [namespace], { mode, converts: false });
  }
  return await planMode(connection, name, mode);
}

/**
 * Returns a plan to change the mode of a cluster policy, or to adopt its trial. `protect cluster --mode protect` does
 * one or the other, depending on the policy. The page has a button for each, which must never have the other's effect.
 */
async function planClusterChange(
  connection: Connection,
  action: Extract<Action, { kind: 'protectCluster' | 'adoptTrial' }>,
): Promise<Plan> {
  if (action.kind === 'protectCluster' && action.name !== undefined && action.mode === 'monitor')
    return await planClusterRelease(connection, action.name, action.mode);
  const { name = IMAGE_POLICY } = action;
  const request = { mode: action.kind === 'adoptTrial' ? 'protect' : action.mode, converts: false } as const;
  const stored = await findObject(connection.client, CLUSTER_POLICIES, { name });
  const adopts =
    classifyRequest(stored && clusterPolicyOrOutlineOf(stored).spec, request).kind === 'adopt-trial';
  if (action.kind === 'adoptTrial' && !adopts)
    throw new PluginError(`the cluster policy ${name} has no trial, or is not in protect mode`);
  if (action.kind === 'protectCluster' && adopts)
    return { steps: [saying(`The cluster policy ${name} is already in protect mode.`)] };
  return await planClusterProtection(connection, { name }, request);
}

/** Returns the plan of `unprotect --for` for a workload or a whole namespace. A `time` of `0` ends the mode. */
async function planPause(
  connection: Connection,
  { namespace, workload }: Extract<Action, { kind: 'pause' | 'closeOpening' }>,
  request: MonitorRequest,
): Promise<Plan> {
  const plan =
    workload === undefined
      ? await planNamespacePause(connection, [namespace], request)
      : await planWorkloadPause(connection, [workload], request);
  // The plan's last line is the command that ends the temporary monitor mode. The page has a button for that.
  return { ...plan, next: [] };
}

async function planSelection(
  connection: Connection,
  {
    workloads: selected,
    mode,
    deniesShells = false,
    accepted,
  }: Extract<Action, { kind: 'protectWorkloads' }>,
  { note, printer }: Terminal,
): Promise<PagePlan> {
  const found: Candidate[] = [];
  const missing: (WorkloadRef & { reason: string })[] = [];
  for (const [namespace, places] of Map.groupBy(selected, (place) => place.namespace)) {
    const all = await listCandidates(connection, namespace, note);
    for (const place of places) {
      const workload = all.find(({ row }) => row.kind === place.kind && row.name === place.name);
      if (workload === undefined) missing.push({ ...place, reason: 'it no longer exists' });
      else found.push(workload);
    }
  }
  const {
    planned,
    leftOut,
    summary: _,
    ...plan
  } = planWorkloads(connection, found, {
    decide: (workload) =>
      deniesShells
        ? findShellStep(workload, { mode, records: false })
        : findStep(workload, mode, { accepted, namespace: workload.namespace }),
    result: RESULTS[mode],
    parallel: DEFAULT_PARALLEL,
    previewsBindings: true,
  });
  const placeOf = ({ row: { namespace, kind, name } }: Candidate) => ({ namespace, kind, name });
  const table = {
    steps: planned.map(({ workload, step }) => ({
      ...step,
      ...placeOf(workload),
      pods: workload.row.pods,
    })),
    leftOut: [
      ...missing,
      ...leftOut.map(({ workload, step }) => ({ ...placeOf(workload), reason: printer.format(step.reason) })),
    ],
    unchanged: found.length - planned.length - leftOut.length,
  };
  return { ...plan, table };
}
