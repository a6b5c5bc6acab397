// The metrics that count the exceptions of each policy, and say when the temporary ones end.

import { countEach } from '@runtime-enforcer/api/base/counts';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import {
  changesRulesAtEnd,
  type ExceptedPolicySpec,
  isEndAnnounced,
} from '@runtime-enforcer/api/policy/exceptions/exception-ends';
import { describeScope, exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { Authorships } from '@runtime-enforcer/api/policy/exceptions/authorship';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { withOnlyRequestedPauses } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { Gauge, type Registry } from '@prometheus-io/client';
import type { PauseHistory } from '../../exceptions/pause-history.ts';

const MS_PER_SECOND = 1_000;
/**
 * The most temporary exceptions whose end time is exported as a metric, for each policy and namespace. If there are
 * more, the ones that end first are exported.
 */
const MAX_ENDS = 20;

/**
 * Supplies the policies whose exceptions are exported. Both functions return nothing unless this process is the leader.
 */
export interface ExceptionSources {
  /** Returns the valid policies of the namespaces that have pods. */
  readonly policies: () => Iterable<WorkloadPolicy>;
  readonly clusterPolicies: () => readonly ClusterWorkloadPolicy[];
}

/**
 * The exceptions of one policy that are in force for one namespace, or for all namespaces if `namespace` is undefined.
 */
interface ExceptionGroup {
  readonly namespace: string | undefined;
  readonly policyName: string;
  readonly spec: ExceptedPolicySpec;
  readonly exceptions: readonly PolicyException[];
}

interface EndingGroup extends ExceptionGroup {
  readonly grants: Authorships;
}

export function observeExceptions(registry: Registry, sources: ExceptionSources): void {
  new Gauge({
    name: 'runtime_enforcer_exceptions',
    help: 'The number of exceptions that are in force for a policy or a cluster policy. The label kind is "opening" for temporary monitor mode, and otherwise "exception". The namespace is empty for an exception that applies to all namespaces.',
    labelNames: ['k8s_namespace_name', 'policy_name', 'kind'],
    registers: [registry],
    collect() {
      this.reset();
      for (const { namespace = '', policyName, exceptions } of writtenGroups(sources, Date.now())) {
        for (const [kind, count] of countEach(exceptions.map(kindOf)))
          this.inc({ k8s_namespace_name: namespace, policy_name: policyName, kind }, count);
      }
    },
  });
  new Gauge({
    name: 'runtime_enforcer_exception_end_timestamp_seconds',
    help: `The times at which the next ${MAX_ENDS} exceptions of a policy end, in seconds since 1970. An end that changes nothing is left out. An exception of a cluster policy appears under the policy's copy in its namespace, or once with an empty namespace if it applies to all namespaces. The label announced is false for temporary monitor mode and for exceptions that last at most a day, whose ends raise no alert.`,
    labelNames: ['k8s_namespace_name', 'policy_name', 'covers', 'kind', 'announced'],
    registers: [registry],
    collect() {
      this.reset();
      for (const { namespace, policyName, spec, exceptions, grants } of endingGroups(sources, Date.now())) {
        const next = exceptions
          .toSorted((one, other) => endSeconds(one) - endSeconds(other))
          .slice(0, MAX_ENDS)
          .filter((exception) => changesRulesAtEnd(exception, spec));
        // Several exceptions can have the same metric labels, and each one then overwrites the value of the previous
        // one. The loop runs from the latest end time to the earliest, so that the metric shows the earliest.
        for (const exception of next.toReversed()) {
          const labels = {
            k8s_namespace_name: namespace ?? '',
            policy_name: policyName,
            covers: describeScope(namespace === undefined ? exception : { ...exception, namespace }),
            kind: kindOf(exception),
            announced: String(isEndAnnounced(exception, spec, grants.of(exception, namespace).since)),
          };
          this.set(labels, endSeconds(exception));
        }
      }
    },
  });
}

/** @param history returns undefined unless this process is the leader */
export function observePauses(
  registry: Registry,
  history: () => PauseHistory | undefined,
  maxPauseMs: number,
): void {
  new Gauge({
    name: 'runtime_enforcer_pause_limit_timestamp_seconds',
    help: 'For each workload or namespace in temporary monitor mode, the time at which its consecutive pauses reach the chart value rbac.maxPause, in seconds since 1970. The namespace is empty if the whole cluster is paused.',
    labelNames: ['k8s_namespace_name', 'covers'],
    registers: [registry],
    collect() {
      this.reset();
      for (const { scope, sinceMs } of history()?.listPausedScopes(Date.now()) ?? []) {
        const labels = { k8s_namespace_name: scope.namespace ?? '', covers: describeScope(scope) };
        this.set(labels, (sinceMs + maxPauseMs) / MS_PER_SECOND);
      }
    },
  });
}

/**
 * Yields the exceptions that are in force, in one group for each policy. A cluster policy has one group for each
 * namespace that its exceptions name, and one for the exceptions that name no namespace. The copies of cluster policies
 * in namespaces are skipped, because they would count the same exceptions again.
 */
function* writtenGroups(
  { policies, clusterPolicies }: ExceptionSources,
  nowMs: number,
): Generator<ExceptionGroup> {
  for (const policy of policies()) {
    const manager = managerOf(policy);
    const { metadata, spec } = manager === undefined ? policy : withOnlyRequestedPauses(policy);
    yield {
      namespace: metadata.namespace,
      policyName: manager ?? metadata.name,
      spec,
      exceptions: activeIn(spec, nowMs),
    };
  }
  for (const { metadata, spec } of clusterPolicies()) {
    for (const [namespace, exceptions] of Map.groupBy(activeIn(spec, nowMs), (each) => each.namespace))
      yield { namespace, policyName: metadata.name, spec, exceptions };
  }
}

/**
 * Yields the exceptions that are in force and have an end time. An exception for all namespaces is yielded once for its
 * cluster policy, instead of once for the copy in each namespace.
 */
function* endingGroups(
  { policies, clusterPolicies }: ExceptionSources,
  nowMs: number,
): Generator<EndingGroup> {
  const endingIn = (spec: ExceptedPolicySpec) =>
    activeIn(spec, nowMs).filter(({ until }) => until !== undefined);
  const sharedKeys = new Map<string, ReadonlySet<string>>();
  const clusterGrants = new Map<string, Authorships>();
  for (const policy of clusterPolicies()) {
    const { metadata, spec } = policy;
    const grants = new Authorships(policy);
    clusterGrants.set(metadata.name, grants);
    const exceptions = endingIn(spec).filter(({ namespace }) => namespace === undefined);
    sharedKeys.set(metadata.name, new Set(exceptions.map(exceptionKey)));
    yield { namespace: undefined, policyName: metadata.name, spec, exceptions, grants };
  }
  for (const policy of policies()) {
    const { metadata, spec } = policy;
    const manager = managerOf(policy);
    const shared = manager === undefined ? new Set<string>() : sharedKeys.get(manager);
    // A trial's copy is skipped. So is the copy of a cluster policy that is not in the cache, for which `shared` is
    // undefined. That happens if a new leader reads the copy before the cluster policy itself.
    if (isTrial(policy) || shared === undefined) continue;
    const exceptions = endingIn(spec).filter((each) => shared.size === 0 || !shared.has(exceptionKey(each)));
    const grants = clusterGrants.get(manager ?? '') ?? new Authorships(policy);
    yield { namespace: metadata.namespace, policyName: metadata.name, spec, exceptions, grants };
  }
}

function activeIn({ exceptions = [] }: ExceptedPolicySpec, nowMs: number): PolicyException[] {
  return exceptions.filter((exception) => !hasEnded(exception, nowMs));
}

function kindOf(exception: PolicyException): 'opening' | 'exception' {
  return isTemporaryMonitor(exception) ? 'opening' : 'exception';
}

function endSeconds({ until = '' }: PolicyException): number {
  return Date.parse(until) / MS_PER_SECOND;
}
