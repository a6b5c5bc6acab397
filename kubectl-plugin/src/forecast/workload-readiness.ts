// Checks which workloads of a namespace are ready for protect mode. This file collects the facts about each workload,
// and `checkReadiness` in lib/api makes the decision.
import { isDeclaredHarmless, isSuspectedAttack } from '../advice/suspected-attacks.ts';
import { finishSteps } from '@runtime-enforcer/api/base/steps';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { findNarrowedScopes } from '@runtime-enforcer/api/policy/changes/narrowing';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { ExceptionScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  endUntilReady,
  isUntilReady,
  toUntilReadyScopes,
} from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import {
  type EnforcementProblem,
  findEnforcementProblem,
} from '@runtime-enforcer/api/status/nodes/confirmation';
import { EvidenceGaps, type LostScope } from '../evidence/evidence-gaps.ts';
import { rulesSinceOf, type WorkloadHistory } from '../evidence/observation.ts';
import { checkReadiness, type ProtectionChange, type Readiness } from './readiness.ts';
import { clusterNowMs } from '../base/cluster-clock.ts';
import {
  type ContainerImage,
  exceptionsOf,
  familyOf,
  isDeleted,
  isOfFamily,
  listInjected,
  toTraces,
  toAbsentTraces,
  type WorkloadTraces,
} from './observed-workloads.ts';
import { type Denial, forecast, endangersNode } from './forecast.ts';
import { subjectsOf, toHistory } from './workload-history.ts';
import type { Namespace } from '../model/namespace.ts';

const NOT_COPIED: EnforcementProblem = {
  kind: 'notConfirmed',
  note: 'the controller has not copied the latest change of the cluster policy',
};

export interface ReadinessQuestion {
  /** The policy for all pods, as it will be after the switch to protect mode. */
  readonly policy: WorkloadPolicy;
  /**
   * The policy in the cluster whose violations show what `policy` will deny. That is either the present version of
   * `policy`, or its trial.
   */
  readonly witness: WorkloadPolicy | undefined;
  /**
   * The time at which the cluster policy got its present rules, in milliseconds since 1970. It is used if `witness` is
   * a copy of that cluster policy.
   */
  readonly rulesSinceMs?: number | undefined;
  /** Set if the rules change, and not only the mode. Workloads that are already protected are then checked too. */
  readonly changesRules?: boolean;
  readonly leastObservedMs?: number | undefined;
  /** The forecast for `policy`, if the caller has it already. */
  readonly denials?: readonly Denial[] | undefined;
}

export interface WorkloadCheck extends WorkloadTraces, Readiness {
  readonly namespace: string;
  /**
   * The name of the workload in messages, such as `Deployment shop/web`. The caller must escape unprintable characters
   * before printing.
   */
  readonly title: string;
  /** The exceptions that `protect --ready-after` has already added to keep this workload in monitor mode. */
  readonly waiting: readonly PolicyException[];
  /**
   * The workload, image or container that each exception must name to keep this workload in monitor mode. The list is
   * empty if the workload was deleted.
   */
  readonly scopes: readonly ExceptionScope[];
  readonly rulesSinceMs: number;
}

/** Returns the policy without the exceptions with which `--ready-after` keeps workloads in monitor mode. */
export function withoutUntilReady(policy: WorkloadPolicy): WorkloadPolicy {
  return { ...policy, spec: { ...policy.spec, exceptions: endUntilReady(policy.spec.exceptions ?? []) } };
}

/**
 * Checks whether workloads are ready for protect mode, and returns the results sorted by `title`. A workload is checked
 * only if `question.policy` would switch one of its containers to protect mode. With `question.changesRules`, a
 * container that stays in protect mode counts too.
 */
export function checkWorkloads(facts: Namespace, question: ReadinessQuestion): WorkloadCheck[] {
  return new NamespaceEvidence(facts, question).judgeAll();
}

/**
 * Whether the stored policy may allow an exec that the planned policy forbids. The status of the stored policy then
 * lacks violations that the planned policy would report.
 */
export function hasWiderRules(stored: WorkloadPolicySpec, planned: WorkloadPolicySpec): boolean {
  return finishSteps(findNarrowedScopes(stored, planned)).length > 0;
}

class NamespaceEvidence {
  readonly #facts: Namespace;
  readonly #question: ReadinessQuestion;
  readonly #change: ProtectionChange;
  /**
   * A copy of the planned spec whose only exceptions are those that `protect --ready-after` has already added. It is
   * used to look up which of those exceptions keep a workload in monitor mode.
   */
  readonly #waiting: WorkloadPolicySpec;
  readonly #traces: readonly WorkloadTraces[];
  /** The spec that applies to all pods now, if the policy already does. */
  readonly #before: WorkloadPolicySpec | undefined;
  readonly #denials: ReadonlyMap<string, readonly Denial[]>;
  /**
   * Whether the policy that is now in the cluster may allow more than the planned rules. Its violations may then miss
   * execs that the planned rules would deny. This is not checked if `rulesSinceMs` is `Infinity`.
   */
  readonly #isWitnessBehind: boolean;
  /**
   * The workloads that no longer exist, but that the status still names in `lostEvidence`. Jobs and pods are left out.
   */
  readonly #vanished: readonly WorkloadTraces[];
  readonly #histories = new Map<WorkloadTraces, WorkloadHistory>();
  #sidecars: readonly ContainerImage[] | undefined;

  constructor(facts: Namespace, question: ReadinessQuestion) {
    const { policy, witness, rulesSinceMs = 0, leastObservedMs = 0 } = question;
    const stored = facts.policies.find(({ metadata }) => metadata.name === policy.metadata.name);
    const evidence = { policy, policies: facts.policies };
    this.#facts = facts;
    this.#question = question;
    // `protect` can convert a policy with `namespaceDefault` into one with `allPods`. The stored version then did not
    // apply to all pods, so it cannot serve as the previous spec. The converted policy is treated as a new one.
    this.#before = stored?.spec.binding.allPods === true ? stored.spec : undefined;
    this.#change = {
      rulesSinceMs: witness === undefined ? Infinity : Math.max(rulesSinceMs, rulesSinceOf(witness)),
      gaps: new EvidenceGaps(witness?.status, policy.spec, witness?.spec),
      // What the workload's own policy allows was reviewed before the promotion, so it is no sign of an attack.
      showsIntruder: (each) =>
        each.source === 'learning'
          ? each.promotedTo === undefined && isSuspectedAttack({ ...each.exec, isLearned: true }, evidence)
          : each.source === 'violation' && isSuspectedAttack(each.exec, evidence),
      leastObservedMs,
      nowMs: clusterNowMs(),
    };
    this.#waiting = { ...policy.spec, exceptions: stored?.spec.exceptions?.filter(isUntilReady) ?? [] };
    this.#traces = facts.workloads.flatMap((workload) => {
      const records = witness === undefined ? [] : workload.recordsOf(witness);
      return (workload.exists || records.length > 0) && !workload.isExempt ? toTraces(workload, records) : [];
    });
    const { denials = forecast(facts, { after: [policy] }) } = question;
    // A user who declares a violation harmless accepts that protect mode denies its exec. A container cannot start
    // without its entrypoint, though, and the review would refuse the whole run for a privileged DaemonSet.
    const isAccepted = (each: Denial): boolean =>
      (each.source === 'violation' || each.source === 'learning') &&
      each.role !== 'entrypoint' &&
      !endangersNode(each) &&
      isDeclaredHarmless(each.exec, evidence);
    this.#denials = Map.groupBy(
      denials.filter((each) => !isAccepted(each)),
      ({ workload }) => workload.key,
    );
    this.#isWitnessBehind =
      witness !== undefined && rulesSinceMs !== Infinity && hasWiderRules(witness.spec, policy.spec);
    const keys = new Set(this.#traces.map(({ key }) => key));
    this.#vanished = (witness?.status?.lostEvidence ?? [])
      .map(toAbsentTraces)
      .filter(({ key, workload }) => !keys.has(key) && workload.kind !== 'Job' && workload.kind !== 'Pod');
  }

  judgeAll(): WorkloadCheck[] {
    const judged = this.#traces.flatMap((each) => this.#judge(each) ?? []).filter(isRelevant);
    const losses = this.#change.gaps.listLostScopes().filter((loss) => !this.#hasHeir(loss));
    for (const scope of [...(this.#waiting.exceptions ?? []), ...losses]) {
      const absent = toAbsentTraces(scope);
      const isSame = (each: WorkloadTraces): boolean =>
        scope.workload === undefined ? isOfFamily(each, absent.containers) : each.key === absent.key;
      const verdict = judged.some(isSame) ? undefined : this.#judge(absent);
      if (verdict !== undefined && isRelevant(verdict)) judged.push(verdict);
    }
    return judged.sort((one, other) => compareText(one.title, other.title));
  }

  /**
   * Checks whether one workload is ready for protect mode. Returns undefined if the planned policy neither switches one
   * of its containers to protect mode, nor changes the rules (`changesRules`) while a container stays in protect mode.
   */
  #judge(traces: WorkloadTraces): WorkloadCheck | undefined {
    const { key, workload, object, allPods, containers } = traces;
    const { policy, changesRules = false } = this.#question;
    const { rulesSinceMs } = this.#change;
    const deniesIn = (spec: WorkloadPolicySpec | undefined, [container, image]: ContainerImage): boolean =>
      spec !== undefined &&
      resolveRules(spec, { container, image, workload }, AFTER_ALL_ENDS).mode === 'protect';
    const monitored = containers.filter((each) => changesRules || !deniesIn(this.#before, each));
    const affected = monitored.filter((each) => deniesIn(policy.spec, each));
    if (affected.length === 0) return undefined;

    const readiness = checkReadiness(this.#change, {
      ...this.#historyOf(traces),
      naming: traces.naming,
      images:
        allPods.length > 0 || object === undefined ? containers : [...containers, ...this.#listSidecars()],
      relatives: this.#listRelatives(traces).map((each) => this.#historyOf(each)),
      statusProblem: this.#findStatusProblem(traces),
      denials: this.#denials.get(key) ?? [],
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
        : toUntilReadyScopes({ namespace, workload, naming: traces.naming, containers: affected, isWhole }),
      rulesSinceMs,
    };
  }

  /**
   * Returns the sidecars that were injected into this namespace's workloads, as far as their pod templates are known.
   * If a workload has no pods now, its next pod may get any of these sidecars.
   */
  #listSidecars(): readonly ContainerImage[] {
    this.#sidecars ??= this.#traces.flatMap(listInjected);
    return this.#sidecars;
  }

  /**
   * Returns the workloads whose monitoring also counts for this workload, such as earlier Jobs with the same image. The
   * result is empty for a workload whose name never changes. The policy's status may also name deleted workloads whose
   * violations were lost. Their images are unknown, so those that have the same kind are included, except Jobs and
   * pods.
   */
  #listRelatives(traces: WorkloadTraces): WorkloadTraces[] {
    if (traces.naming === 'lasting') return [];
    const vanished = this.#vanished.filter(({ workload }) => workload.kind === traces.workload.kind);
    return [...familyOf(traces, this.#traces).slice(1), ...vanished];
  }

  /**
   * Takes an entry of `lostEvidence`, which records lost violations of a deleted workload. Returns whether an existing
   * workload is held responsible for that loss too, for example because it has the same container and image. If so, the
   * deleted workload need not be listed.
   */
  #hasHeir(loss: LostScope): boolean {
    const absent = toAbsentTraces(loss);
    if (this.#vanished.some(({ key }) => key === absent.key))
      return this.#traces.some(
        ({ naming, workload }) => naming !== 'lasting' && workload.kind === absent.workload.kind,
      );
    const isSame = ([container, image]: ContainerImage): boolean =>
      container === loss.container && image === loss.image;
    return loss.isOfAnyKind && this.#traces.some(({ containers }) => containers.some(isSame));
  }

  #historyOf(traces: WorkloadTraces): WorkloadHistory {
    const sources = { namespace: this.#facts, witness: this.#question.witness };
    return this.#histories.getOrInsertComputed(traces, () => toHistory(traces, sources));
  }

  #findStatusProblem(traces: WorkloadTraces): EnforcementProblem | undefined {
    const { witness } = this.#question;
    if (this.#isWitnessBehind) return NOT_COPIED;
    const facts = { node: undefined, outage: this.#facts.agents.outage, subjects: subjectsOf(traces) };
    return witness && findEnforcementProblem(facts, [witness]);
  }
}

/**
 * Returns whether a workload is shown in the list of ready and unready workloads. A workload is shown if its pod spec
 * is known, or if the policy would deny one of its execs. Other workloads can be left out, for example because they
 * were deleted.
 */
function isRelevant(judged: WorkloadCheck): boolean {
  const { naming, hasSpec, records, waiting, denied, observation, verdict } = judged;
  if (hasSpec || denied.length > 0) return true;
  if (waiting.length > 0 && records.length === 0) return true;
  if (isDeleted(judged)) return false;
  return (
    naming === 'lasting' || (observation.gap !== undefined && (verdict !== 'ready' || waiting.length > 0))
  );
}

function toTitle(namespace: string, traces: WorkloadTraces): string {
  const { kind, name } = traces.workload;
  const [container, image] = traces.containers[0] ?? [];
  if (name === '') return `Jobs and pods in ${namespace} with the image ${image} in container ${container}`;
  return `${kind} ${namespace}/${name}`;
}
