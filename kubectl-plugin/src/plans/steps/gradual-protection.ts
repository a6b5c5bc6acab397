// Decides what one run of `protect --ready-after` changes. A workload that is not ready gets an exception that keeps it
// in monitor mode, and loses that exception once it is ready.
import { describeScope, type ExceptionScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  addUntilReady,
  endUntilReady,
  isUntilReady,
  scopeKey,
} from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { MAX_EXCEPTIONS, type PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { lastingExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Prose } from '../../base/prose.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Note } from '../../base/terminal.ts';
import { counted } from '../../output/named.ts';
import { adviseOnRoom, type ExceptionEdit } from '../../rules/policy-exceptions.ts';
import { exceptionsOf, listInjected } from '../../forecast/observed-workloads.ts';
import type { WorkloadCheck } from '../../forecast/workload-readiness.ts';
import type { Write } from '../plan.ts';

/** The value of `--ready-after`. */
export interface ReadyAfter {
  readonly text: string;
  readonly ms: number;
}

export interface GradualRun {
  readonly added: readonly ExceptionScope[];
  /**
   * The exceptions to remove, because their containers no longer need to stay in monitor mode. Each is given by its
   * {@link scopeKey}, a string that identifies the containers that it covers.
   */
  readonly ended: ReadonlySet<string>;
}

/** The workloads that stay in monitor mode after `protect --ready-after`, with the exceptions that keep them there. */
export type StillMonitored = ReadonlyMap<WorkloadCheck, readonly PolicyException[]>;

/**
 * Decides which exceptions `protect --ready-after` adds and removes. These exceptions keep the workloads that are not
 * ready in monitor mode.
 * @param switched the namespaces that this command switches to protect mode. Only they get new exceptions, because a
 *   violation must not move an already protected workload back to monitor mode.
 */
export function planGradualRun(judged: readonly WorkloadCheck[], switched: ReadonlySet<string>): GradualRun {
  const added: ExceptionScope[] = [];
  const released = new Set<string>();
  const needed = new Set<string>();
  const sidecars = findReadySidecars(judged);
  for (const { namespace, verdict, scopes, waiting, denied, observation } of judged) {
    const keyOf = (exception: PolicyException): string => scopeKey({ ...exception, namespace });
    if (verdict === 'ready') {
      for (const exception of waiting) released.add(keyOf(exception));
      continue;
    }
    // An exception for the image of an injected sidecar, such as a mesh proxy, keeps that sidecar in monitor mode in
    // every workload of the namespace. If a ready workload has the sidecar, such an exception is therefore avoided. It
    // is still needed if the sidecar itself ran something that would be denied, or if violations may have been lost.
    const isNeeded = (scope: ExceptionScope): boolean =>
      !sidecars.has(keyOf(scope)) ||
      observation.gap !== undefined ||
      denied.some(({ exec }) => exec.containerName === scope.container);
    if (switched.has(namespace)) added.push(...scopes.filter(isNeeded));
    // If the workload has an exception for all its containers (`own`), it does not need one for its image too. Let the
    // exception for the image end, so that it does not keep Jobs with the same image in monitor mode.
    const own = waiting.filter(({ image, container }) => image === undefined && container === undefined);
    for (const exception of own.length > 0 ? own : waiting.filter(isNeeded)) needed.add(keyOf(exception));
  }
  return { added, ended: released.difference(needed) };
}

/**
 * Returns a key for each sidecar that was injected into a workload which is ready for protect mode. The key consists of
 * the namespace, the image and the container name.
 */
function findReadySidecars(judged: readonly WorkloadCheck[]): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const workload of judged.filter(({ verdict }) => verdict === 'ready')) {
    for (const [container, image] of listInjected(workload))
      keys.add(scopeKey({ namespace: workload.namespace, image, container }));
  }
  return keys;
}

/**
 * Returns whether `exceptions` is not empty and covers only sidecars, so that the application stays protected. An
 * exception counts if it names an image and a container other than the first, which is taken to be the application.
 */
function coverOnlySidecars(
  { object, allPods }: WorkloadCheck,
  exceptions: readonly PolicyException[],
): boolean {
  const main = (object?.template ?? allPods[0])?.spec?.containers[0]?.name;
  if (main === undefined || exceptions.length === 0) return false;
  return exceptions.every(({ image, container = main }) => image !== undefined && container !== main);
}

/**
 * Returns the edit that adds and ends the monitor mode exceptions of one run of `protect --ready-after`. The edit
 * throws a PluginError if the policy would get too many exceptions.
 * @param namespace the namespace of the policy, or undefined for a cluster policy
 */
export function toGradualEdit({ added, ended }: GradualRun, namespace?: string): ExceptionEdit {
  const own = added.filter((each) => namespace === undefined || each.namespace === namespace);
  return (exceptions) => {
    const edited = addUntilReady(
      endUntilReady(exceptions, (each) => ended.has(scopeKey(each))),
      own,
    );
    const count = lastingExceptions(edited).length;
    if (count <= MAX_EXCEPTIONS) return edited;
    throw toGradualRefusal(
      `the policy would have ${count} exceptions, and can hold ${MAX_EXCEPTIONS}`,
      adviseOnRoom(namespace),
    );
  };
}

/**
 * Finds the workloads that stay in monitor mode after `protect --ready-after`, with the exceptions that cause it.
 * @param policies the policy of each namespace, as it will be after the command
 */
export function findStillMonitored(
  judged: readonly WorkloadCheck[],
  policies: readonly WorkloadPolicy[],
): StillMonitored {
  const specs = new Map(policies.map(({ metadata, spec }) => [metadata.namespace, spec]));
  const waiting = new Map<WorkloadCheck, readonly PolicyException[]>();
  for (const workload of judged) {
    const spec = specs.get(workload.namespace);
    const exceptions = spec === undefined ? [] : exceptionsOf(spec, workload).filter(isUntilReady);
    if (exceptions.length > 0) waiting.set(workload, exceptions);
  }
  return waiting;
}

/**
 * Warns of the exceptions that keep a whole image in monitor mode, and names the ready workloads that they also cover.
 */
export function describeImageExceptions(waiting: StillMonitored): Note[] {
  const readyByScope = new Map<string, string[]>();
  for (const [{ namespace, title, verdict }, exceptions] of waiting) {
    for (const exception of exceptions.filter(({ image }) => image !== undefined)) {
      const scope = describeScope({ ...exception, namespace });
      const ready = readyByScope.get(scope) ?? [];
      if (verdict === 'ready') ready.push(title);
      readyByScope.set(scope, ready);
    }
  }
  if (readyByScope.size === 0) return [];
  const details = Array.from(readyByScope, ([scope, ready]) =>
    ready.length === 0
      ? `  ${scope}`
      : `  ${scope}; this also applies to ${ready.join(', ')}, although ready for protect mode`,
  );
  const warning =
    'Jobs and generated Deployments get a new name each time, so their exceptions name an image instead. These containers stay in monitor mode, also in workloads that are created later:';
  if (readyByScope.values().some((ready) => ready.length > 0))
    details.push(
      '  In a ready workload, such a container is protected once all other workloads with the same image are ready too.',
    );
  return [{ warning, details }];
}

export function reportGradualRun(judged: readonly WorkloadCheck[], waiting: StillMonitored): Write {
  let switched = 0;
  let withSidecars = 0;
  for (const workload of judged.filter(({ verdict }) => verdict === 'ready')) {
    const exceptions = waiting.get(workload);
    if (exceptions === undefined) {
      switched++;
    } else if (coverOnlySidecars(workload, exceptions)) {
      withSidecars++;
      if (!coverOnlySidecars(workload, workload.waiting)) switched++;
    }
  }
  const ready = counted(switched, 'workload');
  const facts = ['No pod is restarted. A workload that is created later is protected at once.'];
  if (waiting.size > 0)
    facts.push(
      'In a workload that stays in monitor mode, the policy denies nothing. Alerts about its violations have the label mode=monitor, so they page nobody if you route alerts as the manual suggests.',
    );
  if (withSidecars > 0)
    facts.push(
      `In ${counted(withSidecars, 'other workload')}, the main container is protected, and a sidecar stays in monitor mode.`,
    );
  const rest = waiting.size === 0 ? 'none' : String(waiting.size - withSidecars);
  return {
    done: [`Switched ${ready} to protect mode, and left ${rest} in monitor mode.`, ...facts],
    would: [`Would switch ${ready} to protect mode, and leave ${rest} in monitor mode.`, ...facts],
  };
}

export function toGradualRefusal(cause: string, remedy: Prose): PluginError {
  return new PluginError(`--ready-after changed nothing, because ${cause}`, remedy);
}
