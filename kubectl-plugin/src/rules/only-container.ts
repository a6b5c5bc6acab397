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
 * Completes a request to remove shell commands from a container, if they are in an exception that names a workload with
 * that container, but no container.
 * @returns `removals`, the same request for each such exception, and `kept`, the exceptions that keep the removed shell
 *   commands allowed for the workload's other containers, which may have come to need them
 */
export function listDetachedRemovals(
  removal: PolicyException,
  stored: readonly PolicyException[],
  workloads: Workloads,
): { readonly removals: readonly PolicyException[]; readonly kept: readonly PolicyException[] } {
  const { container, ...scope } = removal;
  const executables = shellCommandsIn(removal);
  const removals: PolicyException[] = [];
  const kept: PolicyException[] = [];
  for (const exception of stored) {
    if (container === undefined || exception.container !== undefined || !containsScope(scope, exception))
      continue;
    const names = listContainers(exception, workloads);
    const { common } = splitSettings(executables, exception.executables);
    if (!names.includes(container) || hasNoSettings(common)) continue;
    if (!removals.some((each) => isSameScope(each, exception))) removals.push({ ...exception, executables });
    const { mode: _mode, ...terms } = exception;
    for (const name of names)
      if (name !== container) kept.push({ ...terms, container: name, executables: common });
  }
  return { removals, kept };
}

function isForOnlyContainer(exception: PolicyException, workloads: Workloads): boolean {
  const names = listContainers(exception, workloads);
  return names.length === 1 && names[0] === exception.container;
}

/** Returns the containers in the pod template of an exception's workload, or none if it is not for one workload. */
function listContainers(
  { namespace, workload, image }: PolicyException,
  workloads: Workloads,
): readonly string[] {
  if (namespace === undefined || workload === undefined || image !== undefined) return [];
  return containerNames(workloads.workload(workload).template);
}
