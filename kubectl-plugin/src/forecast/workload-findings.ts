// Finds the files that the workloads of a namespace run and that a policy does not allow. The sources are the pod
// specs, the recorded violations and the proposals.
import { isIntendedDenial } from '../advice/doubts.ts';
import { findLearnedStarts } from '../evidence/shell-starts.ts';
import { execsOfProposal } from '@runtime-enforcer/api/learning/simulation';
import { type ExecutablePath, parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { AFTER_ALL_ENDS, rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { decideRecorded, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { isConditionReason, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { WorkloadContainer } from '../evidence/narrow-scope.ts';
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { labelsOf, type Pod } from '../base/kube-types.ts';
import { findInitFilling, type InitFilling, kernelPaths, mountOf } from '../model/pod-volumes.ts';
import { findSpecStarts } from '../model/spec-starts.ts';
import type { Namespace } from '../model/namespace.ts';
import type { Workload } from '../model/workload.ts';

type PlacedExec = RecordedExec & WorkloadContainer & { readonly podName: string };

/** An exec that violates the policy or may violate it, together with the source from which it is known. */
export type Finding = { readonly exec: PlacedExec } & (
  | {
      readonly source: 'spec';
      readonly volume: string;
      readonly filling: InitFilling | undefined;
      /**
       * A second path that the kernel may see for the same file, because a directory may be a symbolic link. For
       * `/bin/id`, it is `/usr/bin/id`.
       */
      readonly twin: ExecutablePath | undefined;
    }
  /** The pod spec runs something on the host, for example with nsenter, so the exact file is not known. */
  | { readonly source: 'host' }
  | { readonly source: 'violation' }
  | { readonly source: 'learning'; readonly proposal: string }
);

/** The objects of one namespace in which to look for execs that `policy` does not allow. */
export interface FindingSources {
  readonly namespace: Namespace;
  readonly policy: WorkloadPolicy;
  /** All policies of the namespace, including `policy`. */
  readonly policies: readonly WorkloadPolicy[];
}

type Subject = Pick<Workload, 'ref' | 'pods' | 'template'>;

/**
 * Returns, for each workload, the files that it runs although the policy does not allow them. Temporary exceptions are
 * ignored.
 *
 * Each file of a container is reported once. The preferred source is the pod spec, then a violation, then learning. A
 * file is skipped if its violation was acknowledged, or if it is denied on purpose. But such a file is still reported
 * if the pod spec starts it from a volume.
 */
export function findFindings(sources: FindingSources): ReadonlyMap<Workload, readonly Finding[]> {
  const { namespace } = sources;
  const findings = new Map<Workload, readonly Finding[]>();
  for (const workload of new Set([...namespace.activeWorkloads, ...namespace.workloads])) {
    if (workload.isExempt) continue;
    const subject = workload.isActive ? workload : { ref: workload.ref, pods: [], template: undefined };
    const pods = workload.isActive ? workload.specs : [];
    const records = workload.violations.filter((each) => !each.isAcknowledged).map(({ record }) => record);
    const settled = new Set(
      workload.violations
        .filter(({ record, isAcknowledged }) => isAcknowledged || isIntendedDenial(record))
        .map(({ record }) => pathKey(record)),
    );
    const seen = [
      ...findReported(sources.policy, records),
      ...findLearned(sources.policy, subject, workload.proposal),
    ];
    const own = withoutRepeats([
      ...pods.flatMap((pod) => findInSpec(sources, subject, pod)),
      ...seen.filter(({ exec }) => !settled.has(pathKey(exec))),
    ]);
    const placed = own.map((finding) => ({ ...finding, exec: namespace.place(finding.exec) }));
    if (placed.length > 0) findings.set(workload, placed);
  }
  return findings;
}

/**
 * Returns execs of a workload that are known from its pod spec and its proposal, rather than from violations. These are
 * the files that the policy does not allow, and the shells and wrappers that learning saw the container's programs
 * start. The code that calls this function must still check whether the policy allows those shells.
 */
export function findUnreported(
  sources: Pick<FindingSources, 'policy' | 'policies'>,
  subject: Subject,
  proposal: WorkloadPolicyProposal | undefined,
): Finding[] {
  const pods = subject.template === undefined ? subject.pods : [subject.template, ...subject.pods];
  const findings = withoutRepeats([
    ...pods.flatMap((pod) => findInSpec(sources, subject, pod)),
    ...findLearned(sources.policy, subject, proposal),
  ]);
  const pod = subject.pods[0] ?? subject.template;
  if (proposal === undefined || pod === undefined) return findings;
  for (const container of proposal.spec.rulesByContainer.keys()) {
    for (const start of findLearnedStarts(proposal, container, pod.spec)) {
      const exec = { ...start, ...placeOf(subject, pod, container) };
      findings.push({ source: 'learning', exec, proposal: proposal.metadata.name });
    }
  }
  return findings;
}

function withoutRepeats(findings: readonly Finding[]): Finding[] {
  const seen = new Set<string>();
  return findings.filter((finding) => {
    const { exec } = finding;
    if (seen.has(pathKey(exec))) return false;
    seen.add(pathKey(exec));
    if (finding.source === 'spec' && finding.twin !== undefined)
      seen.add(pathKey({ ...exec, executablePath: finding.twin }));
    return true;
  });
}

function decide({ spec }: WorkloadPolicy, exec: PlacedExec) {
  return decideRecorded(rulesForRecord(spec, exec, AFTER_ALL_ENDS), exec);
}

/** Returns the container, workload and image of an exec, which decide the exceptions that apply to it. */
function placeOf(subject: Subject, pod: Pod | undefined, containerName: string) {
  const { kind, name } = subject.ref;
  return {
    containerName,
    workloadKind: kind,
    workloadName: name,
    podName: subject.pods[0]?.metadata.name ?? '',
    image: new Map(imagesOf(pod ?? {})).get(containerName) ?? '',
  };
}

function findInSpec(
  { policy, policies }: Pick<FindingSources, 'policy' | 'policies'>,
  subject: Subject,
  pod: Pod,
): Finding[] {
  const findings: Finding[] = [];
  for (const { container, fromVolumes, usesHostFiles } of findSpecStarts(pod.spec)) {
    if (fromVolumes.length === 0 && !usesHostFiles) continue;
    const { applied } = selectAmong({ container, labels: labelsOf(pod) }, policies);
    if (!applied.some((each) => each.policy === policy)) continue;
    // The pod spec does not show a file's caller. So check each file as if it were the container's first program. Rules
    // on callers and arguments never deny a first program, so the result depends only on the file.
    const start = { ...placeOf(subject, pod, container), caller: FIRST_PROGRAM };
    for (const { path, loadedAs, mount } of fromVolumes) {
      const filling = findInitFilling(pod.spec, mount);
      const facts = { ...start, fileState: 'Volume', loadedAs, readOnlyVolume: mount.isReadOnly } as const;
      const toExec = (executablePath: string) => withFilling({ ...facts, executablePath }, filling);
      const [first, twin] = kernelPaths(path)
        .map((each) => parseExecutablePath(each))
        .flatMap((parsed) => (parsed.ok ? [parsed.value] : []))
        .filter((each) => decide(policy, toExec(each)).outcome === 'violation');
      if (first !== undefined)
        findings.push({ source: 'spec', exec: toExec(first), volume: mount.volume, filling, twin });
    }
    if (
      usesHostFiles &&
      rulesForRecord(policy.spec, start, AFTER_ALL_ENDS).executables?.foreignRoot !== 'Allow'
    )
      findings.push({ source: 'host', exec: { ...start, executablePath: '' } });
  }
  return findings;
}

/**
 * Marks an exec's file as written by an init container, if the pod spec shows that an init container fills the file's
 * volume. This guess is for files whose writer no agent has reported.
 */
function withFilling(exec: PlacedExec, filling: InitFilling | undefined): PlacedExec {
  return filling?.kind === 'left' ? { ...exec, initFile: 'Left' } : exec;
}

function findReported(policy: WorkloadPolicy, records: readonly ViolationRecord[]): Finding[] {
  return records
    .filter((record) => record.executablePath !== '' && record.loadedAs !== 'Script')
    .filter((record) => decide(policy, record).outcome === 'violation')
    .map((record) => ({
      source: 'violation',
      exec: record,
    }));
}

/**
 * Returns the files in a workload's proposal that the policy does not allow. Rules on callers and arguments are ignored
 * here; shell-exceptions.ts deals with the shells that applications start.
 */
function findLearned(
  policy: WorkloadPolicy,
  subject: Subject,
  proposal: WorkloadPolicyProposal | undefined,
): Finding[] {
  const pod = subject.pods[0] ?? subject.template;
  if (proposal === undefined || pod === undefined) return [];
  const findings: Finding[] = [];
  for (const { calls: _calls, ...learned } of execsOfProposal(proposal)) {
    const { containerName, executablePath, fileState, initFile } = learned;
    let exec: PlacedExec = { ...learned, ...placeOf(subject, pod, containerName), caller: FIRST_PROGRAM };
    // An older agent did not record whether an init container left the file, so infer that from the pod spec.
    const isUndated = fileState === 'Volume' && initFile === undefined;
    const mount = isUndated ? mountOf(pod.spec, containerName, executablePath) : undefined;
    if (mount !== undefined) exec = withFilling(exec, findInitFilling(pod.spec, mount));
    const decision = decide(policy, exec);
    if (decision.outcome !== 'violation' || isConditionReason(decision.reason)) continue;
    const observation = proposal.status?.observations.find((each) => pathKey(each) === pathKey(exec));
    if (observation?.origins.join() === 'exec') exec = { ...exec, origin: 'exec' };
    findings.push({ source: 'learning', exec, proposal: proposal.metadata.name });
  }
  return findings;
}
