import { hash } from 'node:crypto';
import type { Steps } from '../../base/steps.ts';
import { extendRules, type ContainerRules } from '../../resources/container-rules.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import type { WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { workloadOfRecord } from '../../resources/pod-workload.ts';
import { describeWorkload, isSameWorkload, type PodWorkload } from '../../resources/workload.ts';
import { repositoryOf } from '../../schema/image-reference.ts';
import { isRestricted } from '../binding.ts';
import { joinInSteps, withoutServerDefault } from '../../resources/rule-settings.ts';

/** A container as exceptions see it. What is not known fits no exception that names it. */
export interface ExceptionSubject {
  readonly container: string;
  readonly workload?: PodWorkload | undefined;
  /** As the pod's spec names it. */
  readonly image?: string | undefined;
  /** Without it, no exception with an end counts. */
  readonly nowMs?: number | undefined;
}

/** Whom an exception covers. */
export type ExceptionScope = Pick<PolicyException, 'namespace' | 'workload' | 'image' | 'container'>;

type ExceptedSpec = Pick<
  WorkloadPolicySpec,
  'rulesByContainer' | 'defaultRules' | 'unlistedContainers' | 'exceptions'
>;

/** The exceptions that apply to a container, in order. They never restrict one that the policy leaves free. */
export function exceptionsFor(spec: ExceptedSpec, subject: ExceptionSubject): readonly PolicyException[] {
  if (spec.exceptions === undefined || !isRestricted(spec, subject.container)) return [];
  const repository = subject.image ? repositoryOf(subject.image) : undefined;
  return spec.exceptions.filter(
    ({ container = subject.container, workload, image, until }) =>
      container === subject.container &&
      (workload === undefined ||
        (subject.workload !== undefined && isSameWorkload(workload, subject.workload))) &&
      (image === undefined || repositoryOf(image) === repository) &&
      (until === undefined || (subject.nowMs ?? Infinity) < Date.parse(until)),
  );
}

/** Applies exceptions one after the other: lists are joined, and the mode and the switches are replaced. */
export function* applyExceptions(
  base: ContainerRules | undefined,
  exceptions: readonly PolicyException[],
): Steps<ContainerRules> {
  // Each list is joined once, so that the time does not grow with the square of the number of exceptions.
  const executables = yield* joinInSteps(exceptions.map((each) => withoutServerDefault(each.executables)));
  const mode = exceptions.findLast((each) => each.mode !== undefined)?.mode;
  return extendRules(base, mode === undefined ? { executables } : { executables, mode });
}

/** What a violation records of its container. */
export type RecordedContainer = Pick<
  ViolationRecord,
  'containerName' | 'workloadKind' | 'workloadName' | 'image'
> &
  Partial<Pick<ViolationRecord, 'podName'>>;

/** The container of a violation, as far as its record describes it. */
export function subjectOf(record: RecordedContainer, nowMs: number): ExceptionSubject {
  return { container: record.containerName, workload: workloadOfRecord(record), image: record.image, nowMs };
}

export function hasEnded({ until }: PolicyException, nowMs: number): boolean {
  return until !== undefined && Date.parse(until) <= nowMs;
}

/** When the next exception ends, in milliseconds since 1970; infinity if none will. */
export function nextEnd(exceptions: readonly PolicyException[] | undefined, nowMs: number): number {
  return Math.min(
    ...(exceptions ?? []).map(({ until = '' }) => Date.parse(until)).filter((endMs) => endMs > nowMs),
  );
}

/** Equal for equal values, in whichever order their fields were written. */
export function fingerprint(value: unknown): string {
  const text = JSON.stringify(value, (_, each: unknown) =>
    typeof each === 'object' && each !== null && !Array.isArray(each)
      ? Object.fromEntries(Object.entries(each).sort(([one], [other]) => (one < other ? -1 : 1)))
      : each,
  );
  return hash('sha256', text, 'base64url').slice(0, 22);
}

const keys = new WeakMap<PolicyException, string>();

/** Identifies an exception before and after the API server has written the default of its settings. */
export function exceptionKey(exception: PolicyException): string {
  const { executables, ...fields } = exception;
  const key =
    keys.get(exception) ??
    fingerprint({ ...fields, executables: { otherMountNamespaces: 'deny', ...executables } });
  keys.set(exception, key);
  return key;
}

/** The {@link exceptionKey} of each exception. Later calls for the same objects take no time. */
export function* listExceptionKeys(exceptions: readonly PolicyException[]): Steps<string[]> {
  const listed: string[] = [];
  for (const exception of exceptions) {
    yield;
    listed.push(exceptionKey(exception));
  }
  return listed;
}

/** Whom an exception covers, as a noun phrase. Not escaped. */
export function describeScope({ namespace, workload, image, container }: ExceptionScope): string {
  const named =
    container === undefined ? 'every container' : `${workload ? '' : 'every '}container ${container}`;
  const words = [named];
  if (workload !== undefined) words.push(`of ${describeWorkload(workload)}`);
  if (image !== undefined) words.push(`with the image ${image}`);
  words.push(namespace === undefined ? 'in all namespaces' : `in namespace ${namespace}`);
  return words.join(' ');
}
