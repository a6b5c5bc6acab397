// What `protect cluster` and `protect namespace` share: two questions, the preview, and the writes with their waits.
import { summarizePolicies, type NamespacePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasNoSettings, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { confirm, type Note } from '../base/terminal.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  anyPolicyOf,
  listObjects,
  type ObjectHandle,
  POLICIES,
  PROPOSALS,
  withSpec,
  policyOrOutlineOf,
} from '../cluster/objects.ts';
import { shortList } from '../output/named.ts';
import type { ClusterRequest } from '../rules/cluster-trial.ts';
import { findAgents } from '../views/protection-facts.ts';
import { rulesFor } from '../views/violation-remedies.ts';
import { listWorkloads, type NamespaceWorkloads } from '../views/workload-pods.ts';
import { rulesSinceOf } from '../views/workload-readiness.ts';
import { describeObstacle, type InitFilesObstacle, offerInitFiles } from './init-files.ts';
import { hasImageFiles } from './namespace-policy.ts';
import { CONTINUE, type Plan, PLUGIN, reporting, saying, toWarnings, type Wait, type Write } from './plan.ts';
import {
  listChecked,
  describeUnknownDenials,
  previewDenials,
  previewReach,
  listProposals,
  type PreviewTarget,
} from './protection-preview.ts';
import { warnOfRecordings } from './recording.ts';
import { previewRefusals } from './refusal-preview.ts';
import { createWithRules, describeNextApply, planRefusalForHelm, writeRules } from './rule-additions.ts';
import { offerShellExceptions } from './shell-exceptions.ts';
import { type CheckedWorkload, previewFirstStarts, previewRestarts } from './unseen-starts.ts';
import { previewTasks } from './workload-tasks.ts';

const PAST_TENSES = { create: 'created', update: 'updated', convert: 'converted' } as const;

export const NOTHING_DENIED = 'Monitor mode denies nothing yet: it only reports violations.';

export interface Protection extends ClusterRequest {
  /** Writes the exceptions of the applications that were seen to start a shell, without asking. */
  readonly allowsLearned?: boolean;
  /** Turns namespace defaults into policies for all pods without asking. */
  readonly converts: boolean;
  /** Prints the policies in place of all reports. Nothing is awaited then. */
  readonly show?: ((objects: readonly KubeObject[]) => void) | undefined;
}

export interface NamespaceState extends NamespaceWorkloads {
  readonly name: string;
  /** The policies as they are stored, including those that cannot be parsed. */
  readonly objects: readonly KubeObject[];
  readonly policies: readonly WorkloadPolicy[];
  /** The resources that the user may not list. */
  readonly forbidden: readonly string[];
}

/** Whose violations show what a write begins to deny: those of the policy, those of its trial, or none. */
export type Evidence = 'policy' | 'trial' | 'none';

/** One policy that `protect` writes. */
export interface PolicyWrite {
  readonly verb: keyof typeof PAST_TENSES;
  readonly handle: ObjectHandle;
  /** The stored policy, or the one that a new policy begins as. */
  readonly current: KubeObject;
  readonly change: (current: KubeObject) => KubeObject;
  readonly mode: PolicyMode;
  /** The policy of each namespace that it affects. */
  readonly targets: readonly (NamespaceState & PreviewTarget)[];
  /** Set if the write denies more: it switches containers to protect mode, or adds rules in that mode. */
  readonly evidence: Evidence | undefined;
  /** Since when the policy has the rules that it had before the write, in milliseconds since 1970. */
  readonly rulesSinceMs: number;
  /** It adds rules under which no pod has started. */
  readonly restartsEvidence: boolean;
  /** The effect of the write on the rules, as sentences. */
  readonly effects: readonly string[];
  /** Lines of the preview. */
  readonly notes: readonly string[];
  /** What it takes away, or may take away. */
  readonly losses: readonly string[];
  readonly wait: Wait;
}

/** What the user has accepted. */
export interface Answers {
  readonly exceptions: readonly PolicyException[];
  /** The namespaces whose default becomes their policy for all pods. */
  readonly converted: readonly NamespaceState[];
}

/** A change whose writes depend on the answers. */
export interface ProtectionDraft {
  readonly namespaces: readonly NamespaceState[];
  /** The policies that will deny shells. Undefined if the change does not concern shells. */
  readonly shellTargets: readonly PreviewTarget[] | undefined;
  readonly initFilesObstacle: InitFilesObstacle;
  readonly toWrites: (answers: Answers) => readonly PolicyWrite[];
  readonly describeNextSteps: (writes: readonly PolicyWrite[]) => readonly string[];
}

/** The way back from break glass for a policy that cannot be read. It changes only the mode, and has no preview. */
export function toBlindProtection(
  handle: ObjectHandle,
  current: KubeObject,
  cause: string,
  awaitChange: (change: PolicyWrite['change']) => Wait,
): PolicyWrite {
  const change = (object: KubeObject) => withSpec(object, { mode: 'protect' });
  return {
    verb: 'update',
    handle,
    current,
    change,
    mode: 'protect',
    targets: [],
    evidence: undefined,
    rulesSinceMs: Infinity,
    restartsEvidence: false,
    effects: [],
    notes: [],
    losses: [describeUnknownDenials(cause)],
    wait: awaitChange(change),
  };
}

/** Whether a request needs nothing of a policy but its mode. */
export function isOnlyProtectMode({ mode, additions = {} }: ClusterRequest): boolean {
  return mode === 'protect' && hasNoSettings(additions);
}

/** Offers the exceptions for shells, then the conversion of namespace defaults, and continues with the writes. */
export async function planDraft(
  connection: Connection,
  draft: ProtectionDraft,
  protection: Protection,
): Promise<Plan> {
  const { allowsLearned: isAccepted = false } = protection;
  const continueWith = async (exceptions: readonly PolicyException[]) =>
    await offerConversion(connection.client, draft, protection, exceptions);
  if (draft.shellTargets === undefined) return await continueWith([]);
  return await offerShellExceptions(connection, { targets: draft.shellTargets, isAccepted }, continueWith);
}

async function offerConversion(
  client: ApiClient,
  draft: ProtectionDraft,
  { converts, show }: Protection,
  exceptions: readonly PolicyException[],
): Promise<Plan> {
  const makePlan = async (converted: readonly NamespaceState[]) =>
    await planWrites(client, draft, { exceptions, converted }, show);
  const candidates = draft.namespaces.filter(({ policies }) => {
    const { namespaceDefault, namespaceWide } = summarizePolicies(policies);
    return namespaceWide === undefined && hasImageFiles(namespaceDefault?.spec.defaultRules);
  });
  if (candidates.length === 0 || converts) return await makePlan(candidates);
  const names = shortList(candidates.map(({ name }) => name));
  return {
    notes: [`A namespace default already covers the pods that name no policy, in: ${names}.`],
    async decide(terminal, mayAsk) {
      const question = 'Convert it to a policy for all pods, with its mode and its exceptions?';
      if (mayAsk && (await confirm(terminal, question))) return await makePlan(candidates);
      const plan = await makePlan([]);
      const kept = 'It stays in force too. With --convert, it applies to all pods and keeps its exceptions.';
      return { ...plan, notes: [kept, ...(plan.notes ?? [])] };
    },
  };
}

async function planWrites(
  client: ApiClient,
  draft: ProtectionDraft,
  answers: Answers,
  show: Protection['show'],
): Promise<Plan> {
  const writes = draft.toWrites(answers);
  for (const { handle, current, change } of writes) {
    const refusal = await planRefusalForHelm(handle, current, change(current));
    if (refusal !== undefined) return refusal;
  }
  const preview = await previewWrites(client, writes, draft);
  if (show) {
    const objects = writes.map(({ change, current }) => change(current));
    return { ...preview, steps: [...writes.map(toStep), { show: () => show(objects) }] };
  }
  const steps = [
    ...writes.map((each) => ({ ...toStep(each), ...reportPolicy(each.verb, each.handle.title, each.mode) })),
    saying(...new Set(writes.flatMap(({ effects }) => effects))),
    ...writes.map(({ wait }) => wait),
    { done: writes.every(({ mode }) => mode === 'monitor') ? [NOTHING_DENIED] : [], would: [] },
  ];
  return { ...preview, steps, next: draft.describeNextSteps(writes) };
}

function toStep({ verb, handle, current, change, restartsEvidence }: PolicyWrite): Write {
  if (verb === 'create')
    return { write: async () => await createWithRules(handle, current, change(current)) };
  if (verb === 'convert') return { write: async () => await handle.update(change) };
  return { write: async () => await writeRules(handle, change, { restartsEvidence }) };
}

async function previewWrites(
  client: ApiClient,
  writes: readonly PolicyWrite[],
  { initFilesObstacle, shellTargets }: ProtectionDraft,
): Promise<Pick<Plan, 'notes' | 'question'>> {
  const { productNamespaces } = await findAgents(client);
  const tried: (readonly [WorkloadPolicy, WorkloadPolicySpec])[] = [];
  const stored: WorkloadPolicy[] = [];
  const workloads: CheckedWorkload[] = [];
  let isBlind = false;
  for (const { targets, evidence, rulesSinceMs } of writes) {
    if (evidence === undefined) continue;
    for (const target of targets) {
      const witness = findWitness(target, evidence);
      if (witness === undefined) isBlind = true;
      else tried.push([witness, target.policy.spec]);
      stored.push(...target.policies.filter(({ metadata }) => metadata.name === witness?.metadata.name));
      const sinceMs =
        witness === undefined ? Infinity : Math.max(rulesSinceMs, rulesSinceOf(witness.metadata));
      workloads.push(...listChecked(target, sinceMs, productNamespaces));
    }
  }
  const targets = writes.flatMap((each) => each.targets);
  const losses = writes.flatMap((each) => each.losses);
  const gaps = targets
    .filter(({ forbidden }) => forbidden.length > 0)
    .map(({ forbidden }) => `you may not list ${forbidden.join(', ')}, so the preview is incomplete`);
  const proposals = await listProposals(client, targets);
  if (!proposals.isComplete)
    gaps.push(`you may not list ${PROPOSALS.plural}, so the preview lacks what was learned`);
  const applies = writes
    .filter(({ verb }) => verb === 'update')
    .flatMap(({ handle, current, change }) => describeNextApply(handle, current, change(current)));
  const tasks = previewTasks(targets, {
    productNamespaces,
    proposals: proposals.byNamespace,
    offersInitFiles: initFilesObstacle === undefined,
    offersShells: shellTargets !== undefined,
  });
  const isEarly = tasks.length > 0 && writes.some(({ verb }) => verb !== 'update');
  const denials = previewDenials(tried, stored);
  const switched = writes.filter(({ evidence }) => evidence !== undefined);
  const notes = [
    ...toWarnings(gaps),
    ...previewReach(targets, productNamespaces),
    ...tasks,
    ...(isEarly ? ['Those commands need the policy, so run them after this command.'] : []),
    ...previewInitFiles(writes, initFilesObstacle),
    ...(await previewRefusals(client, targets, productNamespaces)),
    ...writes.flatMap((each) => each.notes),
    ...toWarnings([...losses, ...applies]),
    ...toWarnings(
      isBlind ? ['without a time in monitor mode, it is not known which programs protect mode denies'] : [],
    ),
    // If no policy has monitored, the previous warning covers every workload.
    ...(tried.length > 0 ? previewRestarts(workloads) : []),
    ...(await previewFirstStarts(client, workloads)),
    ...warnOfRecordings(switched.map(({ change, current }) => anyPolicyOf(change(current)))),
    ...denials,
  ];
  if (tried.length > 0 && denials.length === 0)
    return { notes, question: ['No violation is recorded that protect mode would deny.', ...CONTINUE] };
  return { notes, question: isBlind || tried.length > 0 || losses.length > 0 ? CONTINUE : undefined };
}

function previewInitFiles(writes: readonly PolicyWrite[], obstacle: InitFilesObstacle): readonly Note[] {
  if (obstacle === undefined)
    return offerInitFiles(writes.flatMap(({ targets }) => targets).map(({ policy }) => policy));
  return writes.some(({ verb }) => verb === 'create') ? [describeObstacle(obstacle)] : [];
}

/** The stored policy that has reported what the target will deny. */
function findWitness({ policy, policies }: PreviewTarget, evidence: Evidence): WorkloadPolicy | undefined {
  if (evidence === 'none') return undefined;
  if (evidence === 'trial') return withNewViolations(summarizePolicies(policies));
  return policies.find(({ metadata }) => metadata.name === policy.metadata.name);
}

/** A trial also reports what the enforced rules deny already. */
function withNewViolations({ clusterTrial, clusterWide }: NamespacePolicies): WorkloadPolicy | undefined {
  if (clusterTrial?.status === undefined || clusterWide?.spec.mode !== 'protect') return clusterTrial;
  const isNew = (record: ViolationRecord) =>
    decideRecorded(rulesFor(clusterWide, record), record).outcome !== 'violation';
  const { violations, acknowledgedViolations } = clusterTrial.status;
  const status = {
    ...clusterTrial.status,
    violations: violations.filter(isNew),
    acknowledgedViolations: acknowledgedViolations.filter(({ violation }) => isNew(violation)),
  };
  return { ...clusterTrial, status };
}

export function reportPolicy(verb: PolicyWrite['verb'], title: string, mode: PolicyMode): Write {
  return reporting(`Successfully ${PAST_TENSES[verb]}`, verb, `${title} in "${mode}" mode`);
}

/** The steps after `protect SCOPE` has reached a mode. `where` selects its violations. */
export function describeNext(mode: PolicyMode, scope: string, where: string): readonly string[] {
  return [
    `To watch for violations: ${PLUGIN} violations -w ${where}`,
    mode === 'monitor'
      ? `To deny them: ${PLUGIN} protect ${scope} --mode protect`
      : `To stop denying: ${PLUGIN} unprotect ${scope} --mode monitor`,
  ];
}

/** What new rules do, if their names do not say it. */
export function describeAdditions(additions: Settings | undefined): string | undefined {
  return (
    additions?.shells && 'Shells and wrappers start only from an entrypoint, a probe, a hook or kubectl exec.'
  );
}

/** Reads one namespace, or all if it is undefined. */
export async function readNamespaces({ client }: Pick<Connection, 'client'>, namespace: string | undefined) {
  const [all, { of, forbidden }] = await Promise.all([
    listObjects(client, POLICIES, namespace),
    listWorkloads(client, namespace),
  ]);
  const byNamespace = Map.groupBy(all, ({ metadata }) => metadata.namespace);
  return (name: string): NamespaceState => {
    const objects = byNamespace.get(name) ?? [];
    return { ...of(name), name, objects, forbidden, policies: objects.map(policyOrOutlineOf) };
  };
}
