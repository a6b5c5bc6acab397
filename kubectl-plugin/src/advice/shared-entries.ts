// Finds the shell commands that one image needs in several namespaces, for example when each pull request gets its own
// namespace. Exceptions for the existing namespaces would not cover the next namespace. So the plugin suggests a single
// exception that applies to the image in all namespaces.
import { scopeKey } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { repositoryOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import { clusterException, type PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { joinSettings, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import type { Advice } from './adviser.ts';

export const ALL_NAMESPACES_COST =
  'everybody who can create a pod with that image and container name, in any namespace, can run these shell commands';

export interface SharedEntries {
  /** The cluster policy's copy in one of the namespaces. */
  readonly policy: WorkloadPolicy;
  readonly image: string;
  readonly container: string;
  readonly settings: Settings;
}

/**
 * Returns the shell commands that are worth allowing for an image in all namespaces. A command qualifies if the image
 * needs it in at least two namespaces, or if a permanent exception already allows it in another namespace. An exception
 * for a workload does not name an image, so workloads of the same name are assumed to run the same image. Commands of a
 * workload with signs of an attack are left out. The result is only shown as a suggestion, and never applied
 * automatically.
 * @param steps the results of `advise` for violations of one cluster policy
 * @param exceptions the exceptions of that cluster policy
 */
export function findSharedEntries(
  steps: readonly Advice[],
  exceptions: readonly PolicyException[],
): SharedEntries[] {
  const granted = Map.groupBy(
    exceptions.filter(({ until }) => until === undefined),
    ({ namespace: _any, ...scope }) => scopeKey(scope),
  );
  const isGranted = ({ scope, container, settings }: Need): boolean =>
    [{ ...scope, container }, { ...scope }]
      .flatMap((each) => granted.get(scopeKey(each)) ?? [])
      .some(
        ({ executables }) =>
          settings.allowedShellCommands?.every((entry) =>
            executables?.allowedShellCommands?.includes(entry),
          ) === true,
      );
  const keyOf = ({ image, container }: Need): string => `${container} ${image}`;
  const byEntry = Map.groupBy(steps.flatMap(toNeed), (need) => keyOf(need) + JSON.stringify(need.settings));
  const shared = new Map<string, SharedEntries>();
  for (const equal of byEntry.values()) {
    const [need] = equal;
    const namespaces = new Set(equal.map(({ policy }) => policy.metadata.namespace));
    if (need === undefined || (namespaces.size === 1 && !equal.some(isGranted))) continue;
    shared.set(keyOf(need), {
      ...need,
      settings: joinSettings(shared.get(keyOf(need))?.settings ?? {}, need.settings),
    });
  }
  // A tenant can write any string as an image, so images that are not valid in an exception are dropped.
  return [...shared.values()].filter(({ image }) => parseWith(clusterException, { image }).ok);
}

type Need = SharedEntries & Pick<Advice, 'scope'>;

function toNeed({ policy, exec, scope, options }: Advice): Need[] {
  const image = repositoryOfRecord(exec);
  const option = options.find(({ kind, doubts = [] }) => kind === 'text' && !doubts.includes('intrusion'));
  if (image === undefined || option === undefined) return [];
  return [{ policy, image, scope, container: exec.containerName, settings: option.settings }];
}
