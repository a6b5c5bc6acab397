// Builds the `Report` objects of openreports.io that the controller writes. Each workload gets one Report, with its
// violations and its state.
import { createHash } from 'node:crypto';
import { API_VERSION, PRODUCT, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { MAX_VIOLATION_RECORDS } from '@runtime-enforcer/api/resources/limits';
import type { OwnerReference } from '@runtime-enforcer/api/resources/object-meta';
import { describeCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { isConditionReason, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';
import { withinBytes } from '@runtime-enforcer/api/status/violations/violation-status';
import type { ExplainedState } from '@runtime-enforcer/api/status/workloads/workload-state';

const HASH_CHARACTERS = 16;
const NAME_CHARACTERS = 46;
const CATEGORY = 'Runtime';
const NO_POLICY = 'no policy applies';

/**
 * The result of an entry: `fail` for a denied exec, `warn` for one that was only reported, and `pass` for a policy
 * without an active violation of the workload. `error` means that a policy is missing or cannot be enforced, and `skip`
 * that no policy restricts a container or that a policy's status is full.
 */
type Outcome = 'pass' | 'fail' | 'warn' | 'error' | 'skip';

/** An entry in the `results` of a Report. The type has only the field that this file reads back. */
interface Result {
  readonly result: Outcome;
}

/** The active violations of one policy. */
export interface ViolatedPolicy {
  /** Whether the policy's status has no room for more violations. Large records can fill it before the count does. */
  readonly isFull?: boolean;
  readonly name: string;
  readonly uid: string;
  readonly violations: readonly ViolationRecord[];
}

/** The name, the owners and the content of a `Report` of openreports.io/v1alpha1. */
export interface WorkloadReport {
  readonly name: string;
  /**
   * The policies that apply to the workload or that it violated. They own the Report, so Kubernetes deletes the Report
   * when the last of them is deleted.
   */
  readonly ownerReferences: readonly OwnerReference[];
  /** The UID of the workload's oldest pod, if it has a pod. */
  readonly podUid: string | undefined;
  readonly content: {
    readonly source: string;
    readonly scope: Readonly<Record<string, string>>;
    readonly summary: Readonly<Record<Outcome, number>>;
    readonly results: readonly object[];
  };
}

interface Finding extends ViolationRecord {
  readonly policy: ViolatedPolicy;
}

/** A workload with running pods. */
export interface RunningWorkload extends WorkloadReference, ExplainedState {
  /** The names of the policies that apply to its pods. */
  readonly policies: ReadonlySet<string>;
  /** The UID of its oldest pod. */
  readonly podUid?: string | undefined;
}

/**
 * Returns a `Report` object (openreports.io) for each workload of a namespace that has pods or active violations. The
 * pods of Runtime Enforcer itself do not count. Violations share one result in the Report if they have the same policy,
 * container, executable and action. If a rule on callers or arguments was violated, the caller must be the same too.
 * Results contain no counts and no pod names, so that a repeated violation normally does not change the Report and
 * trigger another notification.
 */
export function toWorkloadReports(
  namespace: string,
  {
    policies,
    workloads,
  }: { readonly policies: readonly ViolatedPolicy[]; readonly workloads: readonly RunningWorkload[] },
  types: readonly WorkloadType[],
): WorkloadReport[] {
  const byName = new Map(policies.map((policy) => [policy.name, policy]));
  const findings = policies
    .toSorted((one, other) => (one.name < other.name ? -1 : 1))
    .flatMap((policy) =>
      policy.violations.toSorted((one, other) => one.id - other.id).map((record) => ({ ...record, policy })),
    );
  const byWorkload = Map.groupBy(findings, (finding) => keyOf(workloadOf(finding)));
  const running = new Map(
    workloads.filter(({ state }) => state !== 'exempt').map((each) => [keyOf(each), each]),
  );
  return Array.from(new Set([...byWorkload.keys(), ...running.keys()]), (key): WorkloadReport => {
    const reference = JSON.parse(key) as WorkloadReference;
    const ownFindings = byWorkload.get(key) ?? [];
    const workload = running.get(key);
    const violated = new Set(ownFindings.map(({ policy }) => policy));
    const applied = new Set([...(workload?.policies ?? [])].sort().flatMap((each) => byName.get(each) ?? []));
    const results: Result[] = toViolationResults([namespace, key], ownFindings);
    if (workload !== undefined)
      results.push(...toStateResults([namespace, key], workload, [...applied.difference(violated)]));
    return {
      name: toReportName(reference),
      ownerReferences: Array.from(violated.union(applied), ({ name, uid }) => ({
        apiVersion: API_VERSION,
        kind: WORKLOAD_POLICY_KIND,
        name,
        uid,
      })),
      podUid: workload?.podUid,
      content: toContent(toScope(reference, namespace, types), results),
    };
  });
}

function keyOf({ kind, name }: WorkloadReference): string {
  return JSON.stringify({ kind, name });
}

/**
 * Returns the name of a workload's Report. The workload's name comes from an agent and may not be a valid object name,
 * so it is cleaned and shortened, and a hash keeps it unique.
 */
function toReportName(workload: WorkloadReference): string {
  const readable = `${workload.kind}-${workload.name}`
    .toLowerCase()
    .replaceAll(/[^a-z0-9]/g, '-')
    .replace(/^-+/, '');
  return `${(readable || 'workload').slice(0, NAME_CHARACTERS)}-${hash([keyOf(workload)])}`;
}

function toScope(
  { kind, name }: WorkloadReference,
  namespace: string,
  types: readonly WorkloadType[],
): Record<string, string> {
  const type = types.find((each) => each.kind === kind || `${each.kind}.${each.group}` === kind);
  const scope = { kind: type?.kind ?? kind, name, namespace };
  if (kind === 'Pod') return { apiVersion: 'v1', ...scope };
  if (type === undefined) return scope;
  return { apiVersion: `${type.group}/${type.version}`, ...scope };
}

/** Builds the body of a Report. The most serious results come first, so the size limit cuts off the least serious. */
function toContent(scope: Record<string, string>, results: readonly Result[]): WorkloadReport['content'] {
  const {
    error = [],
    fail = [],
    warn = [],
    skip = [],
    pass = [],
  } = Object.groupBy(results, ({ result }) => result);
  return {
    source: PRODUCT,
    scope,
    summary: {
      pass: pass.length,
      fail: fail.length,
      warn: warn.length,
      error: error.length,
      skip: skip.length,
    },
    results: withinBytes([...error, ...fail, ...warn, ...skip, ...pass]),
  };
}

/**
 * Returns the results of a Report for a workload's violations.
 * @param identity the namespace and the key of the workload, which become part of each result's ID
 */
function toViolationResults(identity: readonly string[], findings: readonly Finding[]): Result[] {
  const byResult = Map.groupBy(findings, (finding) => {
    const { policy, containerName, executablePath, action, reason, caller = '' } = finding;
    const parts = [...identity, policy.name, containerName, executablePath, action];
    if (isConditionReason(reason)) parts.push(caller);
    return hash(parts);
  });
  return Array.from(byResult).flatMap(([id, [first, ...others]]) =>
    first === undefined ? [] : [toResult(id, first, others)],
  );
}

/**
 * Returns the results of a Report that describe the workload's state, such as "without a policy", and one result for
 * each policy in `unviolated`. A workload that is not enforceable gets only the result that says so. No result reports
 * the state `unknown` ("not confirmed"), because the kernel still enforces the rules that it last loaded. Also, a
 * policy edit or an agent restart briefly causes that state, and would otherwise rewrite many Reports.
 * @param unviolated the workload's policies that have no active violation by this workload
 */
function toStateResults(
  identity: readonly string[],
  { state, note, policies }: RunningWorkload,
  unviolated: readonly ViolatedPolicy[],
) {
  const result = (outcome: Outcome, policy: string, rule: string, message: string) => ({
    source: PRODUCT,
    policy,
    rule,
    category: CATEGORY,
    result: outcome,
    message: statusMessage(message),
    properties: { resultID: hash([...identity, policy, rule]) },
  });
  if (state === 'notEnforceable') return [result('error', PRODUCT, 'NotEnforceable', note)];
  const results: Result[] = [];
  if (state === 'withoutPolicy') results.push(result('skip', PRODUCT, 'WithoutPolicy', note || NO_POLICY));
  if (state === 'unknown' && policies.size === 0)
    results.push(result('skip', PRODUCT, 'WithoutPolicy', NO_POLICY));
  for (const { name, violations, isFull = false } of unviolated) {
    if (isFull || violations.length >= MAX_VIOLATION_RECORDS)
      results.push(
        result('skip', name, 'Executables', 'the status of the policy is full, and may omit violations'),
      );
    else results.push(result('pass', name, 'Executables', 'no active violations'));
  }
  return results;
}

function workloadOf({ workloadKind: kind, workloadName: name, podName }: ViolationRecord) {
  return kind && name ? { kind, name } : { kind: 'Pod', name: podName };
}

function toResult(resultID: string, first: Finding, others: readonly Finding[]) {
  const { policy, containerName, executablePath, action, reason = 'Unlisted', caller } = first;
  const isDenied = action === 'protect';
  const users = new Set([first, ...others].flatMap(({ matchedUsers = [] }) => matchedUsers));
  const properties: Record<string, string> = {
    resultID,
    container: containerName,
    executable: statusMessage(executablePath),
  };
  if (caller !== undefined) properties['caller'] = statusMessage(caller);
  if (users.size > 0) properties['matchedUsers'] = statusMessage([...users].sort().join(', '));
  return {
    source: PRODUCT,
    policy: policy.name,
    rule: reason,
    category: CATEGORY,
    result: isDenied ? ('fail' as const) : ('warn' as const),
    severity: isDenied ? 'high' : 'medium',
    message: statusMessage(
      `${executablePath || 'an executable'} ${isDenied ? 'was denied' : 'is not allowed'} in container ${containerName}${caller === undefined ? '' : `, started by ${describeCaller(caller)}`}`,
    ),
    timestamp: { seconds: Math.floor(Date.parse(first.firstObservedTimestamp) / 1_000), nanos: 0 },
    properties,
  };
}

function hash(parts: readonly string[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, HASH_CHARACTERS);
}
