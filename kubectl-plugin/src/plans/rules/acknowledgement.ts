import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  HARMLESS_ANNOTATION_PREFIX,
} from '@runtime-enforcer/api/resources/api-names';
import { MAX_MESSAGE_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listRemainingSuspects } from '../../advice/suspected-attacks.ts';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { PluginError, UsageError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  getObject,
  type ObjectRef,
  objectAt,
  POLICIES,
  policyOrOutlineOf,
  policyStatusOf,
} from '../../cluster/objects.ts';
import { describePolicy } from '../../cluster/policy-lookup.ts';
import { describeRemainingSuspects } from '../../views/exceptions/left-commands.ts';
import { describeAcknowledgementEffect } from '../../views/violations/acknowledgement-effect.ts';
import { type Plan, saying, type PlanStep } from '../plan.ts';
import { createControllerTimeout } from '../waits.ts';

/** The violations of one policy that are to be acknowledged. */
export interface Acknowledgement {
  readonly policy: KubeObject;
  readonly place: ObjectRef;
  readonly records: readonly ViolationRecord[];
  /** Whether the user also declares that these violations were not an attack. */
  readonly isHarmless: boolean;
}

const HARMLESS_EFFECT =
  'A harmless violation no longer counts against its workload, neither as a suspected attack nor in the check for readiness. Its exec is still not allowed, so protect mode denies that exec. If the exec occurs again, the suspicion returns.';

/** Returns the violations that can be acknowledged. A violation can be declared harmless after its acknowledgement too. */
export function listSelectable(
  policy: KubeObject,
  { isHarmless }: Pick<Acknowledgement, 'isHarmless'>,
): readonly ViolationRecord[] {
  const { violations, acknowledgedViolations } = policyStatusOf(policy);
  return isHarmless
    ? [...violations, ...acknowledgedViolations.map(({ violation }) => violation)]
    : violations;
}

/** Selects violations by their ids or by a filter. Throws a PluginError for an unknown id. */
export function selectViolations(
  policy: KubeObject,
  wanted: readonly number[] | ((record: ViolationRecord) => boolean),
  { isHarmless = false } = {},
): Acknowledgement {
  const place = { namespace: policy.metadata.namespace ?? '', name: policy.metadata.name };
  const violations = listSelectable(policy, { isHarmless });
  const findViolation = (id: number): ViolationRecord => {
    const violation = violations.find((each) => each.id === id);
    if (violation !== undefined) return violation;
    const remedy = prose`to list the violations with their ids: ${plugin`violations --policy ${place.name} -n ${place.namespace}`}`;
    throw new PluginError(`violation id ${id} not found in status.violations`, remedy);
  };
  const records = typeof wanted === 'function' ? violations.filter(wanted) : wanted.map(findViolation);
  return { policy, place, records, isHarmless };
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
  const waits = targets.map(({ policy, place, records, isHarmless }) => ({
    async check() {
      const status = policyStatusOf(await getObject(connection.client, POLICIES, place));
      const undeclared = isHarmless ? status.acknowledgedViolations.filter(({ harmless }) => !harmless) : [];
      const open = [...status.violations, ...undeclared.map(({ violation }) => violation)];
      if (!open.some(({ id }) => records.some((each) => each.id === id))) return { done: [] };
      const pending = `the controller has not acknowledged the violations of ${describePolicy(policy)} yet`;
      return { pending, timeout: createControllerTimeout(pending) };
    },
  }));
  const writes = targets.map((target) => annotate(connection, target, reason));
  const notes = targets.flatMap(({ policy, records }) =>
    describeAcknowledgementEffect(policy, records, now.getTime()),
  );
  if (targets.some(({ isHarmless }) => isHarmless)) notes.push(HARMLESS_EFFECT);
  for (const target of targets.filter(({ isHarmless }) => isHarmless)) {
    const policy = policyOrOutlineOf(target.policy);
    const ids = listRemainingSuspects(target.records, { policy, policies: [policy] });
    if (ids.length > 0) notes.push(describeRemainingSuspects(ids));
  }
  return {
    notes,
    steps: [...writes, { would: ['Dry-run completed; no changes were persisted.'] }, ...waits],
  };
}

function annotate(
  connection: Connection,
  { policy: current, place, records, isHarmless }: Acknowledgement,
  reason: string,
): PlanStep {
  const { update } = objectAt({ ...connection, ...place }, POLICIES, place.name);
  const title = describePolicy(current);
  const annotationsFor = ({ id }: ViolationRecord): [key: string, value: string][] => {
    const request: [string, string] = [`${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}`, reason];
    return isHarmless ? [request, [`${HARMLESS_ANNOTATION_PREFIX}${id}`, 'true']] : [request];
  };
  const wanted = records.flatMap(annotationsFor);
  const change = (policy: KubeObject): KubeObject | undefined => {
    const { metadata } = policy;
    const { annotations = {} } = metadata;
    if (wanted.every(([key, value]) => annotations[key] === value)) return undefined;
    const added = Object.fromEntries(wanted);
    return { ...policy, metadata: { ...metadata, annotations: { ...annotations, ...added } } };
  };
  if (change(current) === undefined) return saying(`No changes required for ${title}.`);
  const what = `violation${records.length > 1 ? 's' : ''} ${records.map(({ id }) => id).join(', ')}${isHarmless ? ' as harmless' : ''} for ${title}`;
  const details = records.flatMap((record) => [
    ...annotationsFor(record).map(([key, value]) => `annotation: ${key}: ${value}`),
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
