// Keeps a workload's shell commands allowed if its only container gets another name.
//
// An exception for shell commands names a workload and a container. Without the container, it would also cover injected
// sidecars. With the image in place of the container, it would stop matching when the image moves to another registry.
// So the plugin repeats the shell commands in a second exception, called "rename exception" here, which names the
// workload and the image. Either name can then change. It is an ordinary exception, and only its `reason` identifies it.
import { withdrawSettings } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { hasRoomForSignedEntries } from '@runtime-enforcer/api/policy/suggestions/signed-entries';
import {
  MAX_EXCEPTIONS,
  type PolicyException,
  policyException,
} from '@runtime-enforcer/api/resources/policy-exception';
import {
  hasNoSettings,
  joinSettings,
  type Settings,
  splitSettings,
} from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { Pod } from '../base/kube-types.ts';

type Exceptions = readonly PolicyException[];

/** The workloads of the exception's namespace. */
interface Workloads {
  workload(ref: WorkloadReference): { readonly template: Pod | undefined; readonly pods: readonly Pod[] };
}

/** Stored policies contain this text, so it must never change. */
const RENAME_REASON = 'applies if the container is renamed';

export function isRenameException({ reason, workload, image }: PolicyException): boolean {
  return reason === RENAME_REASON && workload !== undefined && image !== undefined;
}

/** Returns the shell commands that an exception lets the application run. */
export function shellCommandsIn({ executables = {} }: PolicyException): Settings {
  const { allowedShellCommands = [], allowedCommands = [] } = executables;
  const commands = allowedCommands.filter(({ startedBy }) => startedBy === 'Anyone');
  return splitSettings({ allowedShellCommands, allowedCommands: commands }).rest;
}

/** Whether an exception is permanent, and names a workload and a container but no image. */
function isOfContainer(
  exception: PolicyException,
): exception is PolicyException & { workload: WorkloadReference } {
  const { workload, container, image, until } = exception;
  return workload !== undefined && container !== undefined && image === undefined && until === undefined;
}

/**
 * Returns the rename exception for a new exception. The result is empty unless the exception has shell commands for the
 * only container in a workload's pod template, and no pod of the workload has a second container with that image.
 */
export function toRenameExceptions(exception: PolicyException, workloads: Workloads): PolicyException[] {
  const executables = shellCommandsIn(exception);
  if (!isOfContainer(exception) || exception.namespace === undefined || hasNoSettings(executables)) return [];
  const { namespace, workload, container } = exception;
  const { template = {}, pods } = workloads.workload(workload);
  const [own, second] = imagesOf(template);
  if (own === undefined || own[0] !== container || second !== undefined) return [];
  // A webhook can rewrite the image, for example to use a mirror, and an exception is compared with the pod's image.
  const running = pods.flatMap(imagesOf).find(([name]) => name === container);
  const image = repositoryOf((running ?? own)[1]);
  const isShared = (pod: Pod): boolean =>
    imagesOf(pod).filter(([, other]) => repositoryOf(other) === image).length > 1;
  // A tenant can write any text as an image, and an invalid exception would make the whole write fail.
  if (pods.some(isShared) || !parseWith(policyException, { image }).ok) return [];
  return [{ namespace, workload, image, reason: RENAME_REASON, executables }];
}

/** Whether a list with new rename exceptions still leaves room for the exceptions that workloads cannot do without. */
export function hasRoomToSpare(exceptions: Exceptions): boolean {
  return exceptions.length <= MAX_EXCEPTIONS / 2 && hasRoomForSignedEntries({ exceptions });
}

/**
 * Completes an edit of a policy's exceptions. If the edit has taken a shell command away from a workload, this removes
 * the command from the workload's rename exception too, which would otherwise still allow it.
 */
export function withdrawFromRenameExceptions(before: Exceptions, after: Exceptions): Exceptions {
  const keyOf = ({ namespace, workload }: PolicyException) =>
    JSON.stringify([namespace, workload?.kind, workload?.name]);
  const [earlier, later] = [before, after].map((all) => Map.groupBy(all.filter(isOfContainer), keyOf));
  let result = after;
  for (const rename of after.filter(isRenameException)) {
    const [had = {}, has] = [earlier, later].map((groups) =>
      joinSettings({}, ...(groups?.get(keyOf(rename)) ?? []).map(shellCommandsIn)),
    );
    const withdrawn = splitSettings(had, has).rest;
    if (!hasNoSettings(withdrawn)) result = withdrawSettings(result, withdrawn, (each) => each === rename);
  }
  return result;
}
