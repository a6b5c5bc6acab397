import { fieldError, quote, type Parsed } from '../schema/field-error.ts';
import { objectNameError } from '../schema/kubernetes-name.ts';

/** What the name and the labels of a pod show of its workload. The kind is `Pod` if they show none. */
export interface Workload {
  readonly kind: WorkloadKind;
  readonly name: string;
  /** Kubernetes truncated the pod's name, so the workload's full name is unknown. */
  readonly truncated: boolean;
}

export type WorkloadKind = keyof typeof SHORT_KINDS;

/** Prefix of a proposal's name by the kind of its workload. */
export const SHORT_KINDS = {
  Deployment: 'deploy',
  ReplicaSet: 'rs',
  DaemonSet: 'ds',
  StatefulSet: 'sts',
  CronJob: 'cronjob',
  Job: 'job',
  Pod: 'pod',
} as const;

/** The kinds of workloads that own pods. */
export const OWNER_KINDS = [
  'Deployment',
  'ReplicaSet',
  'DaemonSet',
  'StatefulSet',
  'CronJob',
  'Job',
] as const;

export interface WorkloadReference {
  readonly kind: string;
  readonly name: string;
}

/** The workload of a pod, as `workloadOfPod` names it. */
export interface PodWorkload extends WorkloadReference {
  /** What {@link workloadFromPod} derives, if that differs. Agents up to 0.3.0 knew the pod only by this name. */
  readonly alias?: WorkloadReference;
}

/** The name of any kind, without its group. */
export const KIND_NAME = /^[A-Z][A-Za-z0-9]{0,62}$/;

/** Whether an operator defines the kind of workload, and not Kubernetes. */
export function isCustomKind(kind: string): boolean {
  return KIND_NAME.test(kind) && !Object.hasOwn(SHORT_KINDS, kind);
}

/** One of {@link OWNER_KINDS}, or a custom kind with its group, such as `Rollout.argoproj.io`. */
export const REFERENCE_KIND = new RegExp(`^(${OWNER_KINDS.join('|')}|[A-Z][A-Za-z0-9]*([.][a-z0-9-]+){2,})$`);

/** The labels that {@link workloadFromPod} reads. */
export const WORKLOAD_LABELS: ReadonlySet<string> = new Set([
  'pod-template-hash',
  'statefulset.kubernetes.io/pod-name',
  'controller-revision-hash',
  'job-name',
  'batch.kubernetes.io/job-name',
]);

/** The kinds that {@link workloadFromPod} returns. */
const DERIVED_KINDS: ReadonlySet<string> = new Set([
  'Deployment',
  'StatefulSet',
  'DaemonSet',
  'CronJob',
  'Job',
  'Pod',
]);

export const MAX_NAME_CHARACTERS = 253;

/** Marks a truncated workload name. */
const TRUNCATED_SUFFIX = '-trnc';

/** Kubernetes cuts the start of a pod's name to 58 characters, so a shorter name was not cut. */
const MIN_TRUNCATED_CHARACTERS = 57;
/** Length of the random end that Kubernetes gives to a generated pod name. */
const RANDOM_SUFFIX_CHARACTERS = 5;
/** Shortest prefix of `-<hash>-` that is recognized at the end of a truncated name. */
const MIN_HASH_CHARACTERS = 5;
/** A CronJob names its Jobs after the scheduled minute since 1970. These are 2019 to 2065, so no YYYYMMDD matches. */
const CRON_JOB_NAME = /^(.+)-(?:2[6-9]|[34]\d)\d{6}$/s;

/**
 * The workload of a pod, by its name and labels alone, which is all that a container runtime knows. Both are
 * tenant input: nothing here proves that the workload exists, and no input makes this fail. A component that can read
 * the pod calls `workloadOfPod` instead.
 */
export function workloadFromPod(podName: string, labels: ReadonlyMap<string, string>): Workload {
  return (
    deployment(podName, labels.get('pod-template-hash')) ??
    statefulSet(podName, labels.get('statefulset.kubernetes.io/pod-name')) ??
    daemonSet(podName, labels.get('controller-revision-hash')) ??
    job(labels.get('job-name') ?? labels.get('batch.kubernetes.io/job-name')) ?? {
      kind: 'Pod',
      name: podName,
      truncated: false,
    }
  );
}

/** The name of a workload's proposal, such as `deploy-web`. */
export function proposalName(workload: Workload, barePods: 'refuse' | 'accept' = 'refuse'): Parsed<string> {
  if (workload.kind === 'Pod' && barePods === 'refuse') {
    return {
      ok: false,
      errors: [
        fieldError(['kind'], {
          message: `pod ${quote(workload.name)} belongs to no workload`,
          expected: 'a Deployment, DaemonSet, StatefulSet, CronJob or Job',
          remedy: 'write the policy by hand',
        }),
      ],
    };
  }
  const name = `${SHORT_KINDS[workload.kind]}-${workload.name}`;
  const error = objectNameError(name, ['metadata', 'name']);
  return error === undefined ? { ok: true, value: name } : { ok: false, errors: [error] };
}

/** The inverse of {@link proposalName}. */
export function workloadOfProposal(name: string): WorkloadReference | undefined {
  const kind = OWNER_KINDS.find((each) => name.startsWith(`${SHORT_KINDS[each]}-`));
  return kind && { kind, name: name.slice(SHORT_KINDS[kind].length + 1) };
}

/**
 * Whether an exception or a filter names the workload of a pod, by its name or its alias, or that of another exception. Where only a truncated name
 * is known, as on a node without an API server, each name that begins like it fits.
 */
export function isSameWorkload(written: WorkloadReference, other: PodWorkload): boolean {
  const { kind, name } = fromExceptedWorkload(written);
  const workload: PodWorkload = fromExceptedWorkload(other);
  if (kind === workload.alias?.kind && name === workload.alias.name) return true;
  if (kind !== workload.kind) return false;
  if (name === workload.name) return true;
  return isTruncatedName(workload.name) && name.startsWith(workload.name.slice(0, -TRUNCATED_SUFFIX.length));
}

/**
 * A workload as commands write it into an exception. Release 0.3.0 rejects a policy with any other kind than
 * {@link DERIVED_KINDS}. It accepts `{kind: Pod, name: Rollout/checkout}`, and applies that to no pod.
 */
export function toExceptedWorkload({ kind, name }: WorkloadReference): WorkloadReference {
  const qualified = `${kind}/${name}`;
  if (DERIVED_KINDS.has(kind) || qualified.length > MAX_NAME_CHARACTERS) return { kind, name };
  return { kind: 'Pod', name: qualified };
}

/** Whether only the owners of a pod show that it belongs to the workload of an exception. */
export function isKnownOnlyByOwners(written: WorkloadReference): boolean {
  return !DERIVED_KINDS.has(fromExceptedWorkload(written).kind);
}

/** The inverse of {@link toExceptedWorkload}. */
export function fromExceptedWorkload(written: WorkloadReference): WorkloadReference {
  const slash = written.kind === 'Pod' ? written.name.indexOf('/') : -1;
  if (slash < 0) return written;
  return { kind: written.name.slice(0, slash), name: written.name.slice(slash + 1) };
}

/** Such as `Rollout checkout`, also for the form of {@link toExceptedWorkload}. Not escaped. */
export function describeWorkload(written: WorkloadReference): string {
  const { kind, name } = fromExceptedWorkload(written);
  return `${kind} ${name}`;
}

export function isTruncatedName(name: string): boolean {
  return name.endsWith(TRUNCATED_SUFFIX) && name.length > MIN_TRUNCATED_CHARACTERS;
}

export function toTruncatedName(start: string): string {
  return `${start}${TRUNCATED_SUFFIX}`;
}

/** The workload that the name of a Job suggests. */
export function workloadOfJob(name: string): Workload {
  const cronJob = CRON_JOB_NAME.exec(name)?.[1];
  if (cronJob === undefined) return { kind: 'Job', name, truncated: false };
  return { kind: 'CronJob', name: cronJob, truncated: false };
}

function deployment(podName: string, hash: string | undefined): Workload | undefined {
  if (hash === undefined) return undefined;
  const base = podName.slice(0, -RANDOM_SUFFIX_CHARACTERS);
  const pattern = `-${hash}-`;
  const longest = Math.min(pattern.length, base.length - 1);
  for (let length = longest; length >= MIN_HASH_CHARACTERS; length--) {
    if (!base.endsWith(pattern.slice(0, length))) continue;
    return { kind: 'Deployment', name: base.slice(0, -length), truncated: false };
  }
  return truncated('Deployment', base);
}

/** Kubernetes sets the label to the pod's name; any other value is ignored. */
function statefulSet(podName: string, label: string | undefined): Workload | undefined {
  const dash = label === podName ? label.lastIndexOf('-') : -1;
  return dash > 0 ? { kind: 'StatefulSet', name: podName.slice(0, dash), truncated: false } : undefined;
}

function daemonSet(podName: string, label: string | undefined): Workload | undefined {
  if (label === undefined) return undefined;
  const base = podName.slice(0, -RANDOM_SUFFIX_CHARACTERS);
  if (!base.endsWith('-') || base === '-') return truncated('DaemonSet', base);
  return { kind: 'DaemonSet', name: base.slice(0, -1), truncated: false };
}

function job(label: string | undefined): Workload | undefined {
  return label === undefined || label === '' ? undefined : workloadOfJob(label);
}

function truncated(kind: WorkloadKind, base: string): Workload | undefined {
  const name = base.replace(/-$/, '');
  return name === '' ? undefined : { kind, name: toTruncatedName(name), truncated: true };
}
