// Keeps a workload's shell commands allowed if its only container gets another name.
//
// If a workload's pod template has one container, the exception for its shell commands names no container. An injected
// sidecar or an ephemeral container of that workload may then run those shell commands too. Every other rule, such as
// an allowed path, stays in an exception that names the container.
import {
  containsScope,
  isSameScope,
  settingsIn,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasNoSettings, type Settings, splitSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { Pod } from '../base/kube-types.ts';
import { containerNames } from '../cluster/workloads.ts';

/** The workloads of the exception's namespace. */
interface Workloads {
  workload(ref: WorkloadReference): { readonly template: Pod | undefined };
}

/** Returns the shell commands that an exception lets the application run. */
export function shellCommandsIn({ executables = {} }: PolicyException): Settings {
  const { allowedShellCommands = [], allowedCommands = [] } = executables;
  const commands = allowedCommands.filter(({ startedBy }) => startedBy === 'Anyone');
  return splitSettings({ allowedShellCommands, allowedCommands: commands }).rest;
}

/**
 * Returns the exceptions to write for a requested exception. If the request is for the only container of a workload,
 * its shell commands go into an exception that names no container.
 * @param stored the policy's present exceptions, each with its namespace
 */
export function detachShellCommands(
  requested: PolicyException,
  stored: readonly PolicyException[],
  workloads: Workloads,
): PolicyException[] {
  const { container: _name, ...ofWorkload } = requested;
  const { common: commands, rest } = splitSettings(settingsIn(requested), shellCommandsIn(requested));
  if (hasNoSettings(commands) || !isForOnlyContainer(requested, workloads)) return [requested];
  // If a stored exception has the shell command under the container's name, the request must repeat or renew that
  // exception. A second exception would keep the shell command allowed after the first has ended.
  const isRepeated = (each: PolicyException): boolean =>
    isSameScope(each, requested) && !hasNoSettings(splitSettings(commands, each.executables).common);
  if (stored.some(isRepeated)) return [requested];
  const detached = { ...ofWorkload, executables: commands };
  return hasNoSettings(rest) ? [detached] : [detached, { ...requested, executables: rest }];
}

/**
 * Completes a request to remove shell commands from a container. Returns the same request for each workload that has
 * only that container, and whose shell commands are in an exception that names no container.
 */
export function listDetachedRemovals(
  removal: PolicyException,
  stored: readonly PolicyException[],
  workloads: Workloads,
): PolicyException[] {
  const { container, ...scope } = removal;
  const executables = shellCommandsIn(removal);
  if (container === undefined || hasNoSettings(executables)) return [];
  const removals: PolicyException[] = [];
  for (const exception of stored) {
    if (exception.container !== undefined || !containsScope(scope, exception)) continue;
    if (!isForOnlyContainer({ ...exception, container }, workloads)) continue;
    if (!removals.some((each) => isSameScope(each, exception))) removals.push({ ...exception, executables });
  }
  return removals;
}

function isForOnlyContainer(
  { namespace, workload, image, container }: PolicyException,
  workloads: Workloads,
): boolean {
  if (namespace === undefined || workload === undefined || image !== undefined) return false;
  const names = containerNames(workloads.workload(workload).template);
  return names.length === 1 && names[0] === container;
}
