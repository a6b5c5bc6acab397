// The advice of `explain` on a denied shell command: the signs of an attack, the command that allows the shell
// command, and who may run that. The plugin can miss an attack, so nothing here calls a shell command safe.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Advice } from '../../advice/adviser.ts';
import { findOmission, type Omission } from '../../advice/bulk-allowance.ts';
import { findCoveredAttack } from '../../advice/doubts.ts';
import { listPrinted, type Option } from '../../advice/outlets.ts';
import { adviseNow } from '../../advice/present-advice.ts';
import type { Message } from '../../base/line.ts';
import { prose } from '../../base/prose.ts';
import { recordsOf } from '../../evidence/links.ts';
import { describeAttack } from '../exceptions/left-commands.ts';
import { adviseOnNeed, listAllowCommands, namePolicy } from './next-steps.ts';
import { optionCommand } from './violation-remedies.ts';

const SIGNS: Readonly<Record<Exclude<Omission, 'intrusion'>, string>> = {
  writtenFile: 'the container may have written the shell',
  writtenCaller: 'a file that the container may have written has started the shell',
  possibleInjection: 'the shell command has a pipe, a redirection or a second command',
};
const NO_SIGN =
  'The plugin cannot tell whether the application was meant to run this shell command, so check it with somebody who knows the application.';

/**
 * Returns the advice for a workload that needs a shell command which was denied and recorded. Returns undefined for
 * another exec, or if one of the policies has no rule for it.
 * @param steps the analysis of the exec under each policy that it violates
 */
export function adviseOnDeniedCommand(steps: readonly Advice[]): Message[] | undefined {
  if (steps.some(({ entry, exec }) => entry === undefined || exec.arguments === undefined)) return undefined;
  // Each policy compares the shell command with its own rules, so only one of them may recognize an injection.
  const isSuspected = steps.some(isInjection);
  const allowing = steps
    .map((step) =>
      adviseOnAllowing(step, {
        isSuspected,
        where: steps.length > 1 ? ` in ${namePolicy(step.policy)}` : '',
      }),
    )
    .filter((each) => each !== undefined);
  if (allowing.length < steps.length) return undefined;
  // The cause of a suspected injection would only repeat its sign.
  const explained = steps.filter((step) => !isInjection(step));
  const signs = [...new Set(steps.flatMap(listSigns))].map((sign) => `Sign of an attack: ${sign}.`);
  return [
    ...adviseOnNeed(explained, 'explain', []),
    ...(signs.length > 0 ? signs : [NO_SIGN]).map((text) => ({ text })),
    ...allowing.flat(),
  ];
}

/** @param where the words that name the policy, or nothing if the exec violates only one */
function adviseOnAllowing(
  step: Advice,
  { isSuspected, where }: { readonly isSuspected: boolean; readonly where: string },
): Message[] | undefined {
  const permission = { text: describePermission(step.policy) };
  const commands = listAllowCommands([step], 'explain');
  if (commands.length > 0 && !isSuspected) return [{ text: `To allow it${where}:`, commands }, permission];
  const option = findSingleRule(step);
  if (option === undefined) return undefined;
  const command = optionCommand(step, option);
  // A responder may paste every command that stands on a line of its own, and must not allow an injection that way.
  const advice = isSuspected
    ? {
        text: prose`If you know that the application itself needs it, allow it${where} with "${command.short()}"`,
      }
    : { text: `To allow only this one shell command${where}:`, commands: [command] };
  return [advice, permission];
}

/**
 * Returns the rule for one denied shell command, if the usual suggestion has none. That is so for a suspected
 * injection, and for shell commands that vary too much for a common rule.
 */
function findSingleRule(step: Advice): Option | undefined {
  const { policy, exec } = step;
  // Without the other violations, the adviser compares the shell command with nothing.
  const [alone] = adviseNow({ metadata: policy.metadata, spec: policy.spec }, [], [exec]);
  return listPrinted((isInjection(step) ? step : alone)?.options ?? [], 'left out by -A')[0];
}

function isInjection({ suspicion, entry }: Advice): boolean {
  return suspicion?.kind === 'injection' || entry?.kind === 'leftOut';
}

/** Returns the signs of an attack beyond the fact that the application has started a shell, each as a clause. */
function listSigns(step: Advice): string[] {
  const { entry, suspicion, policies } = step;
  if (suspicion?.kind === 'injection') return [suspicion.why];
  if (entry?.kind === 'leftOut') return [`the shell command may have been injected, because ${entry.why}`];
  const omission = findOmission(step, { doubts: ['denied'] });
  const signs = omission === undefined || omission === 'intrusion' ? [] : [SIGNS[omission]];
  const attack = findCoveredAttack({ ...step, all: policies.flatMap(recordsOf) });
  return attack === undefined ? signs : [...signs, describeAttack(attack)];
}

function describePermission(policy: WorkloadPolicy): string {
  const [resource, role] =
    managerOf(policy) === undefined
      ? [`the WorkloadPolicies of namespace ${policy.metadata.namespace}`, 'policy-writer']
      : ['the cluster policy', 'cluster-policy-writer'];
  return `To run that command, you need the permission to update ${resource}, which the role runtime-enforcer-${role} gives.`;
}
