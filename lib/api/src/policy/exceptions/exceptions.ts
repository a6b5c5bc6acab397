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

/**
 * The facts that decide which exceptions apply to a container. If the workload or the image is unknown, exceptions that
 * name one do not apply.
 */
export interface ExceptionSubject {
  readonly container: string;
  readonly workload?: PodWorkload | undefined;
  /** The container's image, as it is written in the pod's spec. */
  readonly image?: string | undefined;
  /** The current time in milliseconds since 1970. If it is absent, no exception with an end time applies. */
  readonly nowMs?: number | undefined;
}

/** The fields of an exception that select the containers to which it applies. */
export type ExceptionScope = Pick<PolicyException, 'namespace' | 'workload' | 'image' | 'container'>;

type ExceptedSpec = Pick<
  WorkloadPolicySpec,
  'rulesByContainer' | 'defaultRules' | 'unlistedContainers' | 'exceptions'
>;

/**
 * Returns the exceptions that apply to a container, in order. The result is empty if the policy has no rules for the
 * container and lets it run anything.
 */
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

/**
 * Returns a container's rules with the exceptions applied. The exceptions' lists, such as `allowed`, are added to those
 * of the container. If several exceptions set the mode or a field such as `drift`, the last exception wins.
 */
export function* applyExceptions(
  base: ContainerRules | undefined,
  exceptions: readonly PolicyException[],
): Steps<ContainerRules> {
  // Join all lists in one pass. Joining them one exception at a time would take quadratic time.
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

/** Returns the facts that decide which exceptions apply to the container in which a violation occurred. */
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

/** Returns a short hash of a JSON value. Equal values get the same hash, whatever the order of their fields. */
export function fingerprint(value: unknown): string {
  const text = JSON.stringify(value, (_, each: unknown) =>
    typeof each === 'object' && each !== null && !Array.isArray(each)
      ? Object.fromEntries(Object.entries(each).sort(([one], [other]) => (one < other ? -1 : 1)))
      : each,
  );
  return hash('sha256', text, 'base64url').slice(0, 22);
}

const keys = new WeakMap<PolicyException, string>();

/**
 * Returns a hash that identifies an exception by its content. The hash stays the same when the API server fills in the
 * default for `otherMountNamespaces`.
 */
export function exceptionKey(exception: PolicyException): string {
  const { executables, ...fields } = exception;
  const key =
    keys.get(exception) ??
    fingerprint({ ...fields, executables: { otherMountNamespaces: 'deny', ...executables } });
  keys.set(exception, key);
  return key;
}

/**
 * Computes the {@link exceptionKey} of each exception, and pauses regularly so that other work can run. The keys are
 * cached, so later calls of `exceptionKey` return at once.
 */
export function* listExceptionKeys(exceptions: readonly PolicyException[]): Steps<string[]> {
  const listed: string[] = [];
  for (const exception of exceptions) {
    yield;
    listed.push(exceptionKey(exception));
  }
  return listed;
}

/**
 * Describes the containers to which an exception applies, such as "every container in namespace shop". Unprintable
 * characters are not escaped.
 */
export function describeScope({ namespace, workload, image, container }: ExceptionScope): string {
  const named =
    container === undefined ? 'every container' : `${workload ? '' : 'every '}container ${container}`;
  const words = [named];
  if (workload !== undefined) words.push(`of ${describeWorkload(workload)}`);
  if (image !== undefined) words.push(`with the image ${image}`);
  words.push(namespace === undefined ? 'in all namespaces' : `in namespace ${namespace}`);
  return words.join(' ');
}
