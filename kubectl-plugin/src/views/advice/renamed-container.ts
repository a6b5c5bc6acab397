// Builds the advice of `explain` for a shell that is denied because an exception names the container's previous name.
import { withSettings } from '@runtime-enforcer/api/policy/effective-rules';
import { exceptionsFor, subjectOf } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { isAllowedBy } from '@runtime-enforcer/api/policy/recorded-exec';
import { hasNoSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { Advice } from '../../advice/adviser.ts';
import { rulesFor } from '../../advice/present-advice.ts';
import type { Pod } from '../../base/kube-types.ts';
import type { Message } from '../../base/line.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { describeWorkload } from '@runtime-enforcer/api/resources/workload';
import type { Workload } from '../../model/workload.ts';
import { shellCommandsIn } from '../../rules/only-container.ts';
import { remedyCommand, settingsCommand } from './violation-remedies.ts';

/**
 * Names each permanent exception that would allow a shell command if it did not name a container that the pod lacks, and
 * gives the command that moves the exception's shell commands. If the exec's shell command is unknown, every such
 * exception with shell commands counts.
 */
export function adviseOnRenamedContainer(
  { policy, exec, entry, nowMs }: Advice,
  pod: Pod,
  { template, pods }: Workload,
): Message[] {
  if (entry === undefined || exec.imageReason === 'injected') return [];
  const current = [pod, template].flatMap(containerNames);
  const messages: Message[] = [];
  for (const exception of policy.spec.exceptions ?? []) {
    const { container, workload, image, until, reason } = exception;
    if (container === undefined || until !== undefined || current.includes(container)) continue;
    const subject = { ...subjectOf(exec, nowMs), container };
    if (exceptionsFor({ ...policy.spec, exceptions: [exception] }, subject).length === 0) continue;
    const settings = shellCommandsIn(exception);
    const owner = workload ? describeWorkload(workload) : image && `the image ${image}`;
    if (owner === undefined || hasNoSettings(settings)) continue;
    if (exec.arguments !== undefined && !isAllowedBy(withSettings(rulesFor(policy, exec), settings), exec))
      continue;

    const copy = settingsCommand(policy, exec.containerName, settings, exception, reason);
    // Old pods still need the exception during a rollout, and other workloads may need an exception for an image.
    const isInUse = workload === undefined || pods.some((each) => containerNames(each).includes(container));
    const removal = remedyCommand(policy, container, settings, exception).with('--for', '0');
    messages.push({
      text: `The exception for container ${container} of ${owner} allows shell commands, but it does not apply, because the pod has no container ${container}. If that container was renamed to ${exec.containerName}, ${isInUse ? 'copy' : 'move'} the shell commands to the new name:`,
      commands: [isInUse ? copy : copy.and(removal)],
    });
  }
  return messages;
}
