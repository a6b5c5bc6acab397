// Suggests one exception for all namespaces, if several namespaces need the same shell commands.
import type { Message } from '../../base/line.ts';
import type { Advice } from '../../advice/adviser.ts';
import { ALL_NAMESPACES_COST, findSharedEntries } from '../../advice/shared-entries.ts';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { settingsCommand } from './violation-remedies.ts';

export function adviseOnAllNamespaces(
  steps: readonly Advice[],
  { metadata, spec }: ClusterWorkloadPolicy,
): Message[] {
  const own = steps.filter(({ policy }) => managerOf(policy) === metadata.name && !isTrial(policy));
  const commands = findSharedEntries(own, spec.exceptions).map(({ policy, container, settings, image }) => {
    const scope = { image, isEverywhere: true };
    return settingsCommand(policy, container, settings, scope);
  });
  const text = `Several namespaces need the same shell commands. To allow them in all namespaces, including future ones, run the following command. The risk is that ${ALL_NAMESPACES_COST}:`;
  return commands.length === 0 ? [] : [{ text, commands }];
}
