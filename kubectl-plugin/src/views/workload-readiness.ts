// Gathers what a namespace shows of each workload, for the verdict of lib/api's `judgeReadiness`.
import { findIntrusions } from '@runtime-enforcer/api/advice/intrusions';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { hookCommands } from '@runtime-enforcer/api/learning/hook-command';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { ExceptionScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { recordsOf } from '@runtime-enforcer/api/policy/links';
import { endWaiting, isWaiting, toWaitingScopes } from '@runtime-enforcer/api/policy/exceptions/waiting';
import { EVIDENCE_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { ObjectMeta } from '@runtime-enforcer/api/resources/object-meta';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import {
  type EnforcementProblem,
  findEnforcementProblem,
} from '@runtime-enforcer/api/status/nodes/confirmation';
import { EvidenceGaps } from '@runtime-enforcer/api/status/violations/evidence-gaps';
import {
  eventsOfPod,
  findPodProblem,
  toPodContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import {
  judgeReadiness,
  type ObservedPod,
  type ProtectionChange,
  type Readiness,
} from '@runtime-enforcer/api/status/workloads/readiness';
import { clusterNowMs } from '../base/cluster-clock.ts';
import type { Pod } from '../base/kube-types.ts';
import {
  type ContainerImage,
  exceptionsOf,
  familyOf,
  isDeleted,
  isOfFamily,
  listTraces,
  toAbsentTraces,
  type WorkloadTraces,
} from './observed-workloads.ts';
import { describeUncheckedStarts } from './pod-protection.ts';
import { type Finding, findUnreported } from './workload-findings.ts';
import type { WorkloadKey } from './workload-pods.ts';
import { type WorkloadFacts, workloadKeyOf, workloadOfViolation } from './workload-rows.ts';

/** Policy annotation: when `protect` last added rules. */
export const RULES_SINCE_ANNOTATION = `${EVIDENCE_ANNOTATION}-since`;

export interface ReadinessQuestion {
  /** The policy for all pods as it will be. */
  readonly policy: WorkloadPolicy;
  /** The stored policy that reports under its rules: the policy itself, or its trial. */
  readonly witness: WorkloadPolicy | undefined;
  /** The {@link rulesSinceOf} the cluster policy that manages the witness. */
  readonly rulesSinceMs?: number | undefined;
  /** More than the mode changes, so the workloads that are protected already are judged too. */
  readonly changesRules?: boolean;
  readonly leastObservedMs?: number | undefined;
}

export interface JudgedWorkload extends WorkloadTraces, Readiness<Finding> {
  readonly namespace: string;
  /** Such as `Deployment shop/web`. Not escaped. */
  readonly title: string;
  /** The stored exceptions by which it waits. */
  readonly waiting: readonly PolicyException[];
  /** Whom exceptions must cover so that it waits. None if it was deleted. */
  readonly scopes: readonly ExceptionScope[];
  readonly rulesSinceMs: number;
}

/** Since when a policy has its present rules, in milliseconds since 1970. An edit by another tool does not count. */
export function rulesSinceOf({
  creationTimestamp,
  annotations,
}: Pick<ObjectMeta, 'creationTimestamp' | 'annotations'>): number {
  return Math.max(toMs(creationTimestamp), toMs(annotations.get(RULES_SINCE_ANNOTATION)));
}

/** The policy as if no workload waited. */
export function withoutWaiting(policy: WorkloadPolicy): WorkloadPolicy {
  return { ...policy, spec: { ...policy.spec, exceptions: endWaiting(policy.spec.exceptions ?? []) } };
}

/** The verdicts on the workloads in which the change begins to deny, sorted by title. */
export function judgeWorkloads(facts: WorkloadFacts, question: ReadinessQuestion): JudgedWorkload[] {
  return new NamespaceEvidence(facts, question).judgeAll();
}

class NamespaceEvidence {
  readonly #facts: WorkloadFacts;
  readonly #question: ReadinessQuestion;
  readonly #change: ProtectionChange;
  /** The rules with only the stored exceptions by which workloads wait. */
  readonly #waiting: WorkloadPolicySpec;
  readonly #traces: readonly WorkloadTraces[];
  readonly #proposals: ReadonlyMap<WorkloadKey, WorkloadPolicyProposal>;
  /** What the other policies have let run. */
  readonly #otherRecords: ReadonlyMap<WorkloadKey, readonly ViolationRecord[]>;
  readonly #policiesAfter: readonly WorkloadPolicy[];

  constructor(facts: WorkloadFacts, question: ReadinessQuestion) {
    const { policy, witness, rulesSinceMs = 0, leastObservedMs = 0 } = question;
    const stored = facts.policies.find(({ metadata }) => metadata.name === policy.metadata.name);
    const others = facts.policies.filter((each) => each !== stored);
    this.#facts = facts;
    this.#question = question;
    this.#change = {
      // A namespace default that is converted has not applied to all pods.
      before: stored?.spec.binding.allPods === true ? stored.spec : undefined,
      after: policy.spec,
      rulesSinceMs: witness === undefined ? Infinity : Math.max(rulesSinceMs, rulesSinceOf(witness.metadata)),
      gaps: new EvidenceGaps(witness?.status, policy.spec),
      intrusions: new Set(witness && findIntrusions({ policy: witness, policies: facts.policies })),
      leastObservedMs,
      nowMs: clusterNowMs(),
    };
    this.#waiting = { ...policy.spec, exceptions: stored?.spec.exceptions?.filter(isWaiting) ?? [] };
    this.#traces = listTraces(facts, witness === undefined ? [] : recordsOf(witness));
    this.#proposals = new Map(facts.proposals.map((each) => [workloadKeyOf(each), each]));
    const otherRecords = facts.policies.filter((each) => each !== witness).flatMap(recordsOf);
    this.#otherRecords = Map.groupBy(
      otherRecords.filter(({ action }) => action === 'monitor'),
      workloadOfViolation,
    );
    this.#policiesAfter = [...others, policy];
  }

  judgeAll(): JudgedWorkload[] {
    const judged = this.#traces.flatMap((each) => this.#judge(each) ?? []).filter(isRelevant);
    const losses = this.#question.witness?.status?.lostEvidence ?? [];
    for (const scope of [...(this.#waiting.exceptions ?? []), ...losses]) {
      if (scope.workload === undefined && scope.image === undefined) continue;
      const absent = toAbsentTraces(scope);
      const isSame = (each: WorkloadTraces): boolean =>
        scope.workload === undefined ? isOfFamily(each, absent.containers) : each.key === absent.key;
      const verdict = judged.some(isSame) ? undefined : this.#judge(absent);
      if (verdict !== undefined && isRelevant(verdict)) judged.push(verdict);
    }
    return judged.sort((one, other) => compareText(one.title, other.title));
  }

  /** Undefined if the change does not affect the workload. */
  #judge(traces: WorkloadTraces): JudgedWorkload | undefined {
    const { key, workload, object, pods, records, containers } = traces;
    const { policy, changesRules = false } = this.#question;
    const { before, after, rulesSinceMs } = this.#change;
    const deniesIn = (spec: typeof before, [container, image]: ContainerImage): boolean =>
      spec !== undefined &&
      resolveRules(spec, { container, image, workload }, AFTER_ALL_ENDS).mode === 'protect';
    const monitored = containers.filter((each) => changesRules || !deniesIn(before, each));
    const affected = monitored.filter((each) => deniesIn(after, each));
    if (affected.length === 0) return undefined;

    const subject = { key, object, pods, template: object?.template };
    const sources = { policy, policies: this.#policiesAfter };
    const ofOthers = (this.#otherRecords.get(key) ?? []).map((exec): Finding => ({
      source: 'violation',
      exec,
    }));
    const witnessPods = this.#listWitnessPods(traces);
    const readiness = judgeReadiness(this.#change, {
      workload,
      images: containers,
      createdMs: this.#findCreation(traces, witnessPods),
      pods: witnessPods.map((pod) => this.#observe(pod, traces)),
      records,
      otherExecs: [...findUnreported(sources, subject, this.#proposals.get(key)), ...ofOthers],
      enteredContainers: findEntered(object === undefined ? pods : [object.template, ...pods]),
    });
    const namespace = this.#facts.name;
    const isWhole = monitored.length === containers.length;
    return {
      ...traces,
      ...readiness,
      namespace,
      title: toTitle(namespace, traces),
      waiting: exceptionsOf(this.#waiting, traces),
      scopes: isDeleted(traces)
        ? []
        : toWaitingScopes({ namespace, workload, naming: traces.naming, containers: affected, isWhole }),
      rulesSinceMs,
    };
  }

  /** A run that has ended never starts again, so the other runs with its images stand for it. */
  #listWitnessPods(traces: WorkloadTraces): readonly Pod[] {
    if (traces.pods.some(isRunning)) return traces.pods;
    return familyOf(traces, this.#traces).flatMap((each) => each.pods);
  }

  /** The object of a custom kind is not read, so the oldest of its traces counts. */
  #findCreation({ key, naming, object, records }: WorkloadTraces, pods: readonly Pod[]): number {
    // Each run is new, and one that has succeeded has done all of its tasks.
    if (naming === 'run' && pods.some(({ status }) => status?.phase === 'Succeeded')) return 0;
    if (object !== undefined) return toMs(object.creationTimestamp);
    const times = [
      ...pods.map(({ metadata }) => metadata.creationTimestamp),
      ...this.#facts.workloads.filter(({ owner }) => owner === key).map((each) => each.creationTimestamp),
      ...records.map(({ firstObservedTimestamp }) => firstObservedTimestamp),
      this.#proposals.get(key)?.metadata.creationTimestamp,
    ].filter((time) => time !== undefined);
    return times.length === 0 ? 0 : Math.min(...times.map(toMs));
  }

  #observe(pod: Pod, traces: WorkloadTraces): ObservedPod {
    const createdMs = toMs(pod.metadata.creationTimestamp);
    // The condition last changed when the pod became ready, or when it ended.
    const ready = pod.status?.conditions?.find(({ type }) => type === 'Ready');
    const hasStarted = ready?.status === 'True' || pod.status?.phase === 'Succeeded';
    return {
      createdMs,
      startedMs: hasStarted ? Math.max(createdMs, toMs(ready?.lastTransitionTime)) : undefined,
      isRunning: isRunning(pod),
      problem: this.#findProblem(pod, traces),
    };
  }

  #findProblem(pod: Pod, { workload, containers }: WorkloadTraces): EnforcementProblem | undefined {
    const { agentNodes, outage, containerEvents } = this.#facts;
    const { witness } = this.#question;
    const name = pod.spec?.nodeName;
    if (!name || witness === undefined) return undefined;
    const events = containerEvents && eventsOfPod(pod.metadata, name, containerEvents);
    const note = findPodProblem(toPodContainers(pod), events);
    if (note !== undefined) return { kind: 'failed', note };
    const subjects = containers.map(([container, image]) => ({ container, image, workload }));
    const node = { name, hasReadyAgent: agentNodes?.has(name) };
    const problem = findEnforcementProblem({ node, outage, subjects }, [witness]);
    if (problem !== undefined) return { ...problem, note: `node ${name}: ${problem.note}` };
    const [unchecked] = describeUncheckedStarts([pod], events);
    return unchecked === undefined ? undefined : { kind: 'failed', note: unchecked };
  }
}

/** A workload without an object and without pods matters only for what it has left. */
function isRelevant(judged: JudgedWorkload): boolean {
  const { naming, object, pods, records, waiting, denied, gaps } = judged;
  if (object !== undefined || pods.length > 0 || denied.length > 0) return true;
  if (waiting.length > 0 && records.length === 0) return true;
  if (isDeleted(judged)) return false;
  return naming === 'lasting' || gaps.some(({ isBlocking }) => isBlocking);
}

function findEntered(pods: readonly Pod[]): ReadonlySet<string> {
  const entered = new Set<string>();
  for (const { spec } of pods) {
    const sharesProcesses = spec?.shareProcessNamespace === true || spec?.hostPID === true;
    for (const [container, programs] of hookCommands(spec))
      if (sharesProcesses || programs.length > 0) entered.add(container);
  }
  return entered;
}

function toTitle(namespace: string, traces: WorkloadTraces): string {
  const { kind, name } = traces.workload;
  const [container, image] = traces.containers[0] ?? [];
  if (name === '') return `Jobs and pods in ${namespace} with the image ${image} in container ${container}`;
  return `${kind} ${namespace}/${name}`;
}

function isRunning({ status }: Pod): boolean {
  return status?.phase === 'Running';
}

function toMs(timestamp: string | undefined): number {
  return Date.parse(timestamp ?? '') || 0;
}
