import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  ACKNOWLEDGED_BY_ANNOTATION_PREFIX,
  HARMLESS_ANNOTATION_PREFIX,
} from '@runtime-enforcer/api/resources/api-names';
import { toUserName } from '@runtime-enforcer/api/resources/authors';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';
import { boundedAcknowledgements } from '@runtime-enforcer/api/status/violations/violation-status';
import type {
  AcknowledgedViolation,
  WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';

/** A request to acknowledge a violation, from an annotation of its policy. */
export interface AcknowledgementRequest {
  readonly annotation: string;
  readonly id: number;
  readonly reason: string;
  readonly user?: string;
  /** Set if the user also declares that the violation was not an attack. */
  readonly harmless?: true;
}

const ID = /^\d{1,19}$/;

/** Returns the key of the annotation that names who acknowledged a violation, given the key of the request. */
export function authorAnnotation(annotation: string): string {
  return annotation.replace(ACKNOWLEDGE_ANNOTATION_PREFIX, ACKNOWLEDGED_BY_ANNOTATION_PREFIX);
}

/** Returns the key of the annotation that declares a violation harmless, given the key of the request. */
export function harmlessAnnotation(annotation: string): string {
  return annotation.replace(ACKNOWLEDGE_ANNOTATION_PREFIX, HARMLESS_ANNOTATION_PREFIX);
}

/** Returns the requests to acknowledge violations in a policy's annotations. Keys without a numeric id are ignored. */
export function acknowledgementRequests(
  annotations: Readonly<Record<string, string>> = {},
): AcknowledgementRequest[] {
  return Object.entries(annotations).flatMap(([annotation, reason]) => {
    if (!annotation.startsWith(ACKNOWLEDGE_ANNOTATION_PREFIX)) return [];
    const id = annotation.slice(ACKNOWLEDGE_ANNOTATION_PREFIX.length);
    if (!ID.test(id)) return [];
    const user = annotations[authorAnnotation(annotation)];
    const request: Writable<AcknowledgementRequest> = {
      annotation,
      id: Number(id),
      reason: statusMessage(reason),
    };
    if (user) request.user = toUserName(user);
    if (annotations[harmlessAnnotation(annotation)] === 'true') request.harmless = true;
    return [request];
  });
}

type Lists = Pick<WorkloadPolicyStatus, 'violations' | 'acknowledgedViolations'>;

export interface Acknowledged extends Lists {
  /** The violations that this call has acknowledged. */
  readonly taken: readonly AcknowledgedViolation[];
  /** The requests whose id matches neither an active nor an acknowledged violation. */
  readonly unknown: readonly AcknowledgementRequest[];
}

/**
 * Returns the violation that a request would acknowledge, or undefined if there is nothing left to do. An acknowledged
 * violation can be acknowledged a second time only to declare it harmless.
 */
export function findRequested(lists: Lists, request: AcknowledgementRequest): ViolationRecord | undefined {
  const active = lists.violations.find(({ id }) => id === request.id);
  if (active !== undefined || request.harmless !== true) return active;
  const entry = lists.acknowledgedViolations.find(({ violation }) => violation.id === request.id);
  return entry?.harmless === true ? undefined : entry?.violation;
}

/** Moves the requested violations to the top of the acknowledged list. `now` is in RFC 3339 format. */
export function acknowledge(
  lists: Lists,
  requests: readonly AcknowledgementRequest[],
  now: string,
): Acknowledged {
  const { violations, acknowledgedViolations } = lists;
  const taken: AcknowledgedViolation[] = [];
  const unknown: AcknowledgementRequest[] = [];
  const takenIds = new Set<number>();
  const before = new Set(acknowledgedViolations.map(({ violation }) => violation.id));
  for (const request of requests) {
    const violation = findRequested(lists, request);
    if (violation !== undefined && !takenIds.has(request.id)) {
      const { reason, user, harmless } = request;
      const entry: Writable<AcknowledgedViolation> = { violation, reason, acknowledgedAt: now };
      if (user !== undefined) entry.acknowledgedBy = user;
      if (harmless) entry.harmless = true;
      taken.push(entry);
      takenIds.add(request.id);
    } else if (violation === undefined && !before.has(request.id)) {
      unknown.push(request);
    }
  }
  if (taken.length === 0) return { violations, acknowledgedViolations, taken, unknown };
  const entries = taken.map((entry) => {
    const first = acknowledgedViolations.find(({ violation }) => violation === entry.violation);
    return first === undefined ? entry : withDeclaration(first, entry);
  });
  const others = acknowledgedViolations.filter(
    ({ violation }) => !taken.some((each) => each.violation === violation),
  );
  return {
    violations: violations.filter(({ id }) => !takenIds.has(id)),
    acknowledgedViolations: boundedAcknowledgements([...entries, ...others], Date.parse(now)),
    taken,
    unknown,
  };
}

/** Marks an acknowledged violation as harmless, and keeps the author and the reason of its first acknowledgement. */
function withDeclaration(
  first: AcknowledgedViolation,
  { reason, acknowledgedBy: user, acknowledgedAt: time }: AcknowledgedViolation,
): AcknowledgedViolation {
  const declaredHarmless = user === undefined ? { reason, time } : { reason, time, user };
  return { ...first, harmless: true, declaredHarmless };
}
