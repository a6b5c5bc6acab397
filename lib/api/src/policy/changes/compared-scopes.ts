/**
 * Exceptions give a policy other rules for some pods and for some time. To compare two versions of a policy, it is enough
 * to resolve their rules for the scopes and at the times that this module lists.
 */
import type { PolicyException } from '../../resources/policy-exception.ts';
import { SWITCH_NAMES, withoutServerDefault } from '../../resources/rule-settings.ts';
import { exceptionKey, fingerprint } from '../exceptions/exceptions.ts';
import { type WorkloadReference, fromExceptedWorkload } from '../../resources/workload.ts';

/** The pods of a workload, the containers with an image, or those that are both. With neither: all others. */
export interface PodScope {
  readonly workload?: WorkloadReference | undefined;
  readonly image?: string | undefined;
}

/** A time in which no exception ends. Both times are RFC 3339. */
export interface Period {
  /** A time within the period. */
  readonly atMs: number;
  /** Undefined for the period that includes the present. */
  readonly from: string | undefined;
  /** Undefined for the last period. */
  readonly until: string | undefined;
}

/** The exceptions of both lists between their common start and their common end. So a new order counts as a change. */
export function findChangedExceptions(
  before: readonly PolicyException[],
  after: readonly PolicyException[],
): PolicyException[] {
  const [beforeKeys, afterKeys] = [before.map(exceptionKey), after.map(exceptionKey)];
  const shortest = Math.min(before.length, after.length);
  let start = 0;
  while (start < shortest && beforeKeys[start] === afterKeys[start]) start++;
  let end = 0;
  while (start + end < shortest && beforeKeys.at(-1 - end) === afterKeys.at(-1 - end)) end++;
  return [...before.slice(start, before.length - end), ...after.slice(start, after.length - end)];
}

/** Whether an exception replaces the mode or a switch. Only then does its place in the order matter. */
export function isOverriding({ mode, executables }: PolicyException): boolean {
  const settings = withoutServerDefault(executables);
  return mode !== undefined || SWITCH_NAMES.some((name) => settings[name] !== undefined);
}

/**
 * The scopes, other than that of all pods, in which the changed exceptions can make a difference. Each comes once.
 * @param all the exceptions of both versions
 */
export function* listScopes(
  changed: readonly PolicyException[],
  all: readonly PolicyException[],
): Generator<PodScope> {
  const seen = new Set([fingerprint({})]);
  for (const { workload, image } of listCandidates(changed, all.filter(isOverriding))) {
    const key = fingerprint({ workload, image });
    if (!seen.has(key)) yield { workload: workload && fromExceptedWorkload(workload), image };
    seen.add(key);
  }
}

function* listCandidates(
  changed: readonly PolicyException[],
  overriding: readonly PolicyException[],
): Generator<PodScope> {
  for (const { workload, image } of changed) yield { workload, image };
  // Where two exceptions meet, the later one wins.
  const others = new Map(overriding.map((each) => [fingerprint([each.workload, each.image]), each]));
  for (const one of changed.filter(isOverriding)) {
    for (const other of others.values()) {
      const scope = { workload: one.workload ?? other.workload, image: one.image ?? other.image };
      if (scope.workload !== one.workload || scope.image !== one.image) yield scope;
    }
  }
}

/** Divides the time from now on at the ends of these exceptions. */
export function listPeriods(exceptions: readonly PolicyException[], nowMs: number): Period[] {
  const ends = new Map<number, string>();
  for (const { until } of exceptions)
    if (until !== undefined && Date.parse(until) > nowMs) ends.set(Date.parse(until), until);
  const starts = [nowMs, ...[...ends.keys()].sort((one, other) => one - other)];
  return starts.map((atMs, index) => ({
    atMs,
    from: ends.get(atMs),
    until: ends.get(starts[index + 1] ?? NaN),
  }));
}

/** Such as ` of Deployment web with the image nginx`, to follow "container". Empty for all pods. Not escaped. */
export function describePodScope({ workload, image }: PodScope): string {
  const ofWorkload = workload === undefined ? '' : ` of ${workload.kind} ${workload.name}`;
  return image === undefined ? ofWorkload : `${ofWorkload} with the image ${image}`;
}
