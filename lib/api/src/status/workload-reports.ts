import { createHash } from 'node:crypto';
import { API_VERSION, PRODUCT, WORKLOAD_POLICY_KIND } from '../resources/api-names.ts';
import type { OwnerReference } from '../resources/object-meta.ts';
import { describeCaller } from '../resources/exec-origin.ts';
import { isConditionReason, type ViolationRecord } from '../resources/violation.ts';
import type { WorkloadType } from '../resources/workload-type.ts';
import { statusMessage } from './status-message.ts';
import { withinBytes } from './violation-status.ts';

const HASH_CHARACTERS = 16;
const NAME_CHARACTERS = 46;

/** The active violations of one policy. */
export interface ViolatedPolicy {
  readonly name: string;
  readonly uid: string;
  readonly violations: readonly ViolationRecord[];
}

/** The name, the owners and the content of a `Report` of openreports.io/v1alpha1. */
export interface WorkloadReport {
  readonly name: string;
  /** The policies of its results, so that it does not outlast them. */
  readonly ownerReferences: readonly OwnerReference[];
  readonly content: {
    readonly source: string;
    readonly scope: Readonly<Record<string, string>>;
    readonly summary: Readonly<Record<'pass' | 'fail' | 'warn' | 'error' | 'skip', number>>;
    readonly results: readonly object[];
  };
}

interface Finding extends ViolationRecord {
  readonly policy: ViolatedPolicy;
}

/**
 * One report for each workload of a namespace that has active violations, with one result for each policy, container,
 * executable and action, and for the caller if a condition is against it. Results have no counts and no pods, so a repeat changes nothing and causes no notification.
 */
export function toWorkloadReports(
  namespace: string,
  policies: readonly ViolatedPolicy[],
  types: readonly WorkloadType[],
): WorkloadReport[] {
  const findings = policies
    .toSorted((one, other) => (one.name < other.name ? -1 : 1))
    .flatMap((policy) =>
      policy.violations.toSorted((one, other) => one.id - other.id).map((record) => ({ ...record, policy })),
    );
  const byWorkload = Map.groupBy(findings, (finding) => JSON.stringify(workloadOf(finding)));
  return Array.from(byWorkload, ([key, group]) => {
    const { kind, name } = JSON.parse(key) as ReturnType<typeof workloadOf>;
    const byResult = Map.groupBy(
      group,
      ({ policy, containerName, executablePath, action, reason, caller = '' }) =>
        hash([
          namespace,
          key,
          policy.name,
          containerName,
          executablePath,
          action,
          ...(isConditionReason(reason) ? [caller] : []),
        ]),
    );
    const results = Array.from(byResult).flatMap(([id, [first, ...others]]) =>
      first === undefined ? [] : [toResult(id, first, others)],
    );
    const fail = results.filter(({ result }) => result === 'fail');
    const warn = results.filter(({ result }) => result === 'warn');
    const type = types.find((each) => each.kind === kind || `${each.kind}.${each.group}` === kind);
    const apiVersion = kind === 'Pod' ? 'v1' : type && `${type.group}/${type.version}`;
    // Agents report these names, so they may not be valid in the name of an object.
    const readable =
      `${kind}-${name}`
        .toLowerCase()
        .replaceAll(/[^a-z0-9]/g, '-')
        .replace(/^-+/, '') || 'workload';
    return {
      name: `${readable.slice(0, NAME_CHARACTERS)}-${hash([key])}`,
      ownerReferences: Array.from(new Set(group.map(({ policy }) => policy)), (policy) => ({
        apiVersion: API_VERSION,
        kind: WORKLOAD_POLICY_KIND,
        name: policy.name,
        uid: policy.uid,
      })),
      content: {
        source: PRODUCT,
        scope: { ...(apiVersion !== undefined && { apiVersion }), kind: type?.kind ?? kind, name, namespace },
        summary: { pass: 0, fail: fail.length, warn: warn.length, error: 0, skip: 0 },
        results: withinBytes([...fail, ...warn]),
      },
    };
  });
}

function workloadOf({ workloadKind: kind, workloadName: name, podName }: ViolationRecord) {
  return kind && name ? { kind, name } : { kind: 'Pod', name: podName };
}

function toResult(resultID: string, first: Finding, others: readonly Finding[]) {
  const { policy, containerName, executablePath, action, reason = 'Unlisted', caller } = first;
  const isDenied = action === 'protect';
  const users = new Set([first, ...others].flatMap(({ matchedUsers = [] }) => matchedUsers));
  return {
    source: PRODUCT,
    policy: policy.name,
    rule: reason,
    category: 'Runtime',
    result: isDenied ? 'fail' : 'warn',
    severity: isDenied ? 'high' : 'medium',
    message: statusMessage(
      `${executablePath || 'an executable'} ${isDenied ? 'was denied' : 'is not allowed'} in container ${containerName}${caller === undefined ? '' : `, started by ${describeCaller(caller)}`}`,
    ),
    timestamp: { seconds: Math.floor(Date.parse(first.firstObservedTimestamp) / 1_000), nanos: 0 },
    properties: {
      resultID,
      container: containerName,
      executable: statusMessage(executablePath),
      ...(caller !== undefined && { caller: statusMessage(caller) }),
      ...(users.size > 0 && { matchedUsers: statusMessage([...users].sort().join(', ')) }),
    },
  };
}

function hash(parts: readonly string[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, HASH_CHARACTERS);
}
