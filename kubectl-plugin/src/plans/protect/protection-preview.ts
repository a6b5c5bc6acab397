// Builds the warnings in the preview of `protect` about what a new or stricter policy would deny. They are based on pod
// specs, proposals and recorded violations.
import { managerOf, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { deniedExecs, type DeniedExec } from '../../forecast/denied-execs.ts';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { AFTER_ALL_ENDS, resolveRules, rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { EvidenceGaps } from '../../evidence/evidence-gaps.ts';
import { labelsOf, type Pod } from '../../base/kube-types.ts';
import { counted } from '../../output/named.ts';
import { statusErrorOf } from '../../cluster/objects.ts';
import { type VolumeMount, volumeMounts } from '../../model/pod-volumes.ts';
import { workloadOfViolation } from '../../model/workload-rows.ts';
import type { Note, Warning } from '../../base/terminal.ts';
import { warnOfDeniedCommands } from '../../views/advice/denied-commands.ts';
import { describeDisplaced } from '../../views/violations/displaced-violations.ts';
import { isChrootIntoHost } from '../../model/spec-starts.ts';
import type { Namespace } from '../../model/namespace.ts';
import { findUnlistable } from '../../advice/present-advice.ts';

/** Matches a path or an image name that ends in Node.js or a launcher of it, such as `/usr/bin/npm` or `node:22`. */
const NODE_NAME =
  /(?:^|\/)(?:node(?:js)?\d*(?:-debian\d+)?|npm|npx|yarn|pnpm|pm2(?:-runtime)?)(?:[:@][^/]*)?$/;

/** A policy as it will be after a change, with the workloads of its namespace. */
export interface PreviewTarget {
  /** The namespace before the change. */
  readonly namespace: Namespace;
  /** The policy after the change. If it has a status, that status is from before the change. */
  readonly policy: WorkloadPolicy;
}

/** Returns the policies of a namespace as they will be after the change. */
export function listPoliciesAfter({ namespace, policy }: PreviewTarget): WorkloadPolicy[] {
  return [...namespace.policies.filter(({ metadata }) => metadata.name !== policy.metadata.name), policy];
}

/**
 * Yields the general notes about applying a policy to the pods of these namespaces: about kube-system, Runtime
 * Enforcer's own pods, pods that chroot into the node, and read-only volumes that another container can write.
 */
export function* previewReach(targets: readonly PreviewTarget[]): Generator<Note> {
  const shared = new Set<string>();
  const inHost = new Set<string>();
  for (const target of targets) {
    const { name: namespace, agents, activeWorkloads } = target.namespace;
    if (namespace === 'kube-system') {
      yield {
        warning:
          'kube-system runs the network and storage of the cluster, and many of its pods run files of the host, which protect mode denies. Keep this namespace in monitor mode until every node has restarted once.',
      };
    }
    if (agents.productNamespaces?.has(namespace) === true && managerOf(target.policy) === undefined)
      yield `Runtime Enforcer's own pods in ${namespace} are exempt: the policy applies only to the other pods.`;
    const policies = listPoliciesAfter(target);
    for (const { title, specs } of activeWorkloads.filter(({ isExempt }) => !isExempt)) {
      for (const pod of specs) {
        if (isChrootIntoHost(pod.spec)) inHost.add(title);
        for (const volume of findSharedVolumes(pod, target.namespace.refOfPod(pod), target.policy, policies))
          shared.add(`${title} (volume ${volume})`);
      }
    }
  }
  if (inHost.size > 0)
    yield {
      warning:
        'some workloads mount the root directory or the /proc of the node and run chroot, as node upgraders do. Protect mode denies the programs of the node, because they are ' +
        `not from an image. Leave the namespaces of these workloads out, or keep the workloads in monitor mode with "policy monitor": ${[...inHost].join(', ')}`,
    };
  if (shared.size > 0)
    yield {
      warning: `the policy allows the files on read-only volumes, but another container of the same pod can write to such a volume. Whatever that container writes there can be run in: ${[...shared].join(', ')}`,
    };
}

/**
 * Returns the pod's volumes from which `policy` lets one container run programs, while another container can write
 * them.
 */
function findSharedVolumes(
  pod: Pod,
  workload: PodWorkload,
  policy: WorkloadPolicy,
  policies: readonly WorkloadPolicy[],
): string[] {
  const labels = labelsOf(pod);
  const images = new Map(imagesOf(pod));
  const isTrusted = ({ container }: VolumeMount): boolean => {
    const subject = { container, workload, image: images.get(container) };
    return (
      resolveRules(policy.spec, subject, AFTER_ALL_ENDS).executables?.readOnlyVolumes === 'Allow' &&
      selectAmong({ container, labels }, policies).applied.some((each) => each.policy === policy)
    );
  };
  return volumeMounts(pod.spec)
    .filter((mount) => mount.isReadOnly && mount.hasOtherWriter && isTrusted(mount))
    .map(({ volume }) => volume);
}

/** Returns the workloads that seem to run Node.js, judging by their images, their commands and what was learned. */
export function findNodeWorkloads({ activeWorkloads }: Namespace): string[] {
  const titles: string[] = [];
  for (const { title, specs, proposal } of activeWorkloads.filter(({ isExempt }) => !isExempt)) {
    const containers = specs[0]?.spec?.containers ?? [];
    const names = containers.flatMap(({ image = '', command = [] }) => [image, ...command.slice(0, 1)]);
    for (const { executablePath, callers = [] } of proposal?.status?.observations ?? [])
      names.push(executablePath, ...callers.map(({ caller }) => caller));
    if (names.some((name) => NODE_NAME.test(name))) titles.push(title);
  }
  return titles;
}

/**
 * Warns that a denied shell can crash these Node.js workloads. Node.js throws an exception if an exec fails with the
 * default error `EPERM`, whereas it passes `EACCES` to the callback of `exec()`.
 */
export function previewNodeErrors(titles: readonly string[]): Warning[] {
  if (titles.length === 0) return [];
  return [
    {
      warning:
        'when a shell is denied with the default error EPERM, Node.js throws an exception, which can end the server. With EACCES, Node.js passes the error to the callback instead. To deny with EACCES, ' +
        'set the chart value agent.denialError=EACCES. These workloads run Node.js:',
      details: titles.map((title) => `  ${title}`),
    },
  ];
}

/**
 * Warns of the execs that monitor mode has reported and that will be denied after a switch to protect mode.
 * @param changes each stored policy with its violations, paired with the spec that it will have
 */
export function previewDenials(
  changes: readonly (readonly [policy: WorkloadPolicy, next: WorkloadPolicySpec])[],
): readonly Warning[] {
  const denials = changes.flatMap(([policy, spec]) => [...describeDenials(policy, spec)]);
  const unreadable = changes.flatMap(([policy]) => statusErrorOf(policy) ?? []);
  const gaps = [
    ...unreadable.map(({ message }) => describeUnknownDenials(message)),
    ...describeDisplaced(changes.map(([policy]) => policy)).map(
      (gap) => `protect mode may deny more than is recorded: ${gap}`,
    ),
  ];
  const warnings = gaps.map((warning): Warning => ({ warning }));
  const unknown = denials.flatMap((each) => each.unknown);
  const denied = denials.flatMap((each) => each.denied);
  if (unknown.length > 0)
    warnings.push({
      warning:
        'the shell commands that these shells ran were not recorded, so it is not known whether protect mode will deny them:',
      details: unknown,
    });
  if (denied.length > 0)
    warnings.push({
      warning: 'protect mode denies these executables, which monitor mode has reported:',
      details: denied,
    });
  return [...warnings, ...warnOfDeniedCommands(changes)];
}

/**
 * Returns the warning that the plugin cannot preview the denials. `cause` says why a policy or status is unreadable.
 */
export function describeUnknownDenials(cause: string): string {
  return `it is not known what protect mode denies, because ${cause}`;
}

/**
 * Checks the violations that `policy` reported in monitor mode against its new spec `next`, and yields one result for
 * each workload. `denied` has a line for each container and executable that `next` denies. `unknown` has the lines for
 * shells whose command was not recorded, so that it is unknown whether `next` denies them.
 */
function* describeDenials(
  policy: WorkloadPolicy,
  next: WorkloadPolicySpec,
): Generator<Record<'denied' | 'unknown', string[]>> {
  const { status } = policy;
  if (status === undefined) return;
  const records = [...status.violations, ...status.acknowledgedViolations.map(({ violation }) => violation)];
  const reported = records.filter(
    (record) => rulesForRecord(policy.spec, record, AFTER_ALL_ENDS).mode === 'monitor',
  );
  const gaps = new EvidenceGaps(status, next);
  for (const [key, violations] of Map.groupBy(reported, workloadOfViolation)) {
    const { certain = [], doubtful = [] } = Object.groupBy(violations, (each) =>
      each.executablePath !== '' && gaps.isGap(each) ? 'doubtful' : 'certain',
    );
    const describe = (some: readonly ViolationRecord[]): string[] =>
      deniedExecs({
        ...policy,
        spec: next,
        status: { ...status, violations: some, acknowledgedViolations: [] },
      }).map((exec) => `  ${key.replace('/', ' ')}: ${describeDeniedExec(exec, policy.metadata.namespace)}`);
    const denied = describe(certain);
    const unlistable = denied.length > 0 ? findUnlistable({ ...policy, spec: next }, certain) : undefined;
    if (unlistable !== undefined) denied.push(`    ${unlistable}`);
    yield { denied, unknown: describe(doubtful) };
  }
}

function describeDeniedExec(
  { container, executable, occurrences, wasRunning }: DeniedExec,
  namespace: string,
): string {
  const evidence = wasRunning ? 'found running' : `seen ${counted(occurrences, 'time')}`;
  return `${executable} (container ${container}, namespace ${namespace}, ${evidence})`;
}
