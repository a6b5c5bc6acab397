import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import { MAX_MESSAGE_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { PluginError, UsageError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { getObject, type ObjectRef, objectAt, POLICIES, policyStatusOf } from '../../cluster/objects.ts';
import { describePolicy } from '../../cluster/policy-lookup.ts';
import { describeAcknowledgementEffect } from '../../views/violations/acknowledgement-effect.ts';
import { type Plan, saying, type PlanStep } from '../plan.ts';
import { createControllerTimeout } from '../waits.ts';

/** The violations of one policy that are to be acknowledged. */
export interface Acknowledgement {
  readonly policy: KubeObject;
  readonly place: ObjectRef;
  readonly records: readonly ViolationRecord[];
}

/** Selects active violations by their ids or by a filter. Throws a PluginError for an unknown id. */
export function selectViolations(
  policy: KubeObject,
  wanted: readonly number[] | ((record: ViolationRecord) => boolean),
): Acknowledgement {
  const place = { namespace: policy.metadata.namespace ?? '', name: policy.metadata.name };
  const { violations } = policyStatusOf(policy);
  const findViolation = (id: number): ViolationRecord => {
    const violation = violations.find((each) => each.id === id);
    if (violation !== undefined) return violation;
    const remedy = prose`to list the violations with their ids: ${plugin`violations --policy ${place.name} -n ${place.namespace}`}`;
    throw new PluginError(`violation id ${id} not found in status.violations`, remedy);
  };
  const records = typeof wanted === 'function' ? violations.filter(wanted) : wanted.map(findViolation);
  return { policy, place, records };
}

/**
 * Returns a plan to acknowledge violations, by setting annotations on their policies that the controller then acts on.
 * @throws UsageError if the reason is empty, too long or contains control characters
 */
export function planAcknowledgements(
  connection: Connection,
  targets: readonly Acknowledgement[],
  given: string,
  now: Date,
): Plan {
  const reason = parseReason(given);
  const waits = targets.map(({ policy, place, records }) => ({
    async check() {
      const { violations } = policyStatusOf(await getObject(connection.client, POLICIES, place));
      if (!violations.some(({ id }) => records.some((each) => each.id === id))) return { done: [] };
      const pending = `the controller has not acknowledged the violations of ${describePolicy(policy)} yet`;
      return { pending, timeout: createControllerTimeout(pending) };
    },
  }));
  const writes = targets.map((target) => annotate(connection, target, reason));
  const notes = targets.flatMap(({ policy, records }) =>
    describeAcknowledgementEffect(policy, records, now.getTime()),
  );
  return {
    notes,
    steps: [...writes, { would: ['Dry-run completed; no changes were persisted.'] }, ...waits],
  };
}

function annotate(
  connection: Connection,
  { policy: current, place, records }: Acknowledgement,
  reason: string,
): PlanStep {
  const { update } = objectAt({ ...connection, ...place }, POLICIES, place.name);
  const title = describePolicy(current);
  const keyOf = ({ id }: ViolationRecord) => `${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}`;
  const change = (policy: KubeObject): KubeObject | undefined => {
    const { metadata } = policy;
    const { annotations = {} } = metadata;
    if (records.every((record) => annotations[keyOf(record)] === reason)) return undefined;
    const added = Object.fromEntries(records.map((record) => [keyOf(record), reason]));
    return { ...policy, metadata: { ...metadata, annotations: { ...annotations, ...added } } };
  };
  if (change(current) === undefined) return saying(`No changes required for ${title}.`);
  const what = `violation${records.length > 1 ? 's' : ''} ${records.map(({ id }) => id).join(', ')} for ${title}`;
  const details = records.flatMap((record) => [
    `annotation: ${keyOf(record)}: ${reason}`,
    `executable: ${record.executablePath}, container: ${record.containerName}, pod: ${record.podName}`,
  ]);
  return {
    write: async () => await update(change),
    done: [`Successfully acknowledged ${what}.`],
    would: [`Would acknowledge ${what}.`, ...details],
  };
}

function parseReason(given: string): string {
  const reason = given.trim();
  if (reason === '')
    throw new UsageError('a reason is required to acknowledge a violation', 'pass --reason TEXT');
  if (Array.from(reason.slice(0, 2 * MAX_MESSAGE_CHARACTERS + 1)).length > MAX_MESSAGE_CHARACTERS) {
    throw new UsageError(`the reason is longer than ${MAX_MESSAGE_CHARACTERS} characters`, 'shorten it');
  }
  if (escapeUnprintable(reason) !== reason) {
    throw new UsageError(
      `the reason ${quote(reason)} contains control or invisible characters`,
      'write one line of text',
    );
  }
  return reason;
}
