/**
 * Many workloads share one policy, and most edits are an exception for one of them. The status keeps a summary of the
 * version that it describes, so that it still speaks for the containers that the next edit leaves alone.
 */
import { isDeepStrictEqual } from 'node:util';
import { exceptionKey, exceptionsFor, type ExceptionSubject, fingerprint } from '../policy/exceptions.ts';
import { policyDigest } from '../policy/policy-digest.ts';
import type { PolicyException } from '../resources/policy-exception.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../resources/workload-policy.ts';
import { MAX_OBSERVED_EXCEPTIONS, type ObservedRules } from '../resources/workload-policy-status.ts';

type Summary = Omit<ObservedRules, 'generation'>;
type ObservedException = Summary['exceptions'][number];

const summaries = new WeakMap<WorkloadPolicySpec, Summary>();

/** Undefined if the policy has too many exceptions for a status. */
export function toObservedRules(spec: WorkloadPolicySpec, generation: number): ObservedRules | undefined {
  if ((spec.exceptions?.length ?? 0) > MAX_OBSERVED_EXCEPTIONS) return undefined;
  return { generation, ...summarize(spec) };
}

/** Whether the status describes the previous version of a policy, and these containers have the same rules in both. */
export function isUntouchedByEdit(
  { metadata, spec, status }: WorkloadPolicy,
  subjects: readonly ExceptionSubject[],
): boolean {
  const observed = status?.observedRules;
  if (observed === undefined || metadata.generation === undefined || subjects.length === 0) return false;
  // After two edits, a node may have the version between them. A temporary exception changes no generation.
  const edits = metadata.generation - observed.generation;
  if (edits !== 0 && edits !== 1) return false;
  const current = summarize(spec);
  if (current.digest !== observed.digest) return false;
  return subjects.every((subject) =>
    isDeepStrictEqual(
      exceptionsFor({ ...spec, exceptions: observed.exceptions }, subject),
      exceptionsFor({ ...spec, exceptions: current.exceptions }, subject),
    ),
  );
}

function summarize(spec: WorkloadPolicySpec): Summary {
  let summary = summaries.get(spec);
  if (summary === undefined) {
    const { exceptions = [], ...rules } = spec;
    const digest = fingerprint([rules.mode, rules.binding, policyDigest(rules)]);
    summary = { digest, exceptions: exceptions.map(toObservedException) };
    summaries.set(spec, summary);
  }
  return summary;
}

function toObservedException(exception: PolicyException): ObservedException {
  const { workload, image, container } = exception;
  const observed: { -readonly [Field in keyof ObservedException]: ObservedException[Field] } = {
    digest: exceptionKey(exception),
  };
  if (workload !== undefined) observed.workload = workload;
  if (image !== undefined) observed.image = image;
  if (container !== undefined) observed.container = container;
  return observed;
}
