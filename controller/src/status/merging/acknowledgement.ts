import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  ACKNOWLEDGED_BY_ANNOTATION_PREFIX,
} from '@runtime-enforcer/api/resources/api-names';
import { toUserName } from '@runtime-enforcer/api/resources/authors';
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
}

const ID = /^\d{1,19}$/;

/** Returns the key of the annotation that names who acknowledged a violation, given the key of the request. */
export function authorAnnotation(annotation: string): string {
  return annotation.replace(ACKNOWLEDGE_ANNOTATION_PREFIX, ACKNOWLEDGED_BY_ANNOTATION_PREFIX);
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
    const request = { annotation, id: Number(id), reason: statusMessage(reason) };
    return [user ? { ...request, user: toUserName(user) } : request];
  });
}

type Lists = Pick<WorkloadPolicyStatus, 'violations' | 'acknowledgedViolations'>;

export interface Acknowledged extends Lists {
  /** The violations that this call has acknowledged. */
  readonly taken: readonly AcknowledgedViolation[];
  /** The requests whose id matches neither an active nor an acknowledged violation. */
  readonly unknown: readonly AcknowledgementRequest[];
}

/** Moves the requested violations from the active list to the acknowledged list. `now` is in RFC 3339 format. */
export function acknowledge(
  { violations, acknowledgedViolations }: Lists,
  requests: readonly AcknowledgementRequest[],
  now: string,
): Acknowledged {
  const taken: AcknowledgedViolation[] = [];
  const unknown: AcknowledgementRequest[] = [];
  const takenIds = new Set<number>();
  const before = new Set(acknowledgedViolations.map(({ violation }) => violation.id));
  for (const request of requests) {
    const violation = violations.find(({ id }) => id === request.id);
    if (violation !== undefined && !takenIds.has(request.id)) {
      const { reason, user } = request;
      const entry = { violation, reason, acknowledgedAt: now };
      taken.push(user === undefined ? entry : { ...entry, acknowledgedBy: user });
      takenIds.add(request.id);
    } else if (violation === undefined && !before.has(request.id)) {
      unknown.push(request);
    }
  }
  if (taken.length === 0) return { violations, acknowledgedViolations, taken, unknown };
  return {
    violations: violations.filter(({ id }) => !takenIds.has(id)),
    acknowledgedViolations: boundedAcknowledgements([...taken, ...acknowledgedViolations], Date.parse(now)),
    taken,
    unknown,
  };
}
