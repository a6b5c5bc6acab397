// Builds the notes that say how acknowledging violations affects their alerts. The caller must escape unprintable
// characters before printing.
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import {
  findAcknowledgementEffect,
  findUnseenPart,
  type UnseenPart,
} from '@runtime-enforcer/api/status/violations/violation-alerts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { describeEnd, toTimestamp } from '../../base/duration.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Note } from '../../base/terminal.ts';
import { policyOf, policyStatusOf } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { adviseOnRecording } from '../advice/next-steps.ts';
import { adviseNow } from '../../advice/present-advice.ts';

const UNSEEN: Readonly<Record<UnseenPart, string>> = {
  program: 'the violation does not name the program',
  arguments: 'the recorded arguments were cut off',
  shellText: 'the shell command was not recorded',
  code: 'the arguments of the interpreter were not recorded',
  command: 'the command that the program starts was not recorded',
};

export function describeAcknowledgementEffect(
  policy: KubeObject,
  records: readonly ViolationRecord[],
  nowMs: number,
): Note[] {
  const { silenced, untilMs, remaining } = findAcknowledgementEffect(policyStatusOf(policy), records, nowMs);
  const notes: Note[] = [];
  for (const [part, own] of Map.groupBy(records, findUnseenPart)) {
    if (part === undefined) continue;
    notes.push(
      `The alert on ${listPrograms(own)} will fire again the next time this violation occurs. Because ${UNSEEN[part]}, a repeat could be a different shell command than the one you acknowledged.`,
    );
    if (part === 'shellText' || part === 'command') notes.push(...describeTextRecording(policy, own));
  }
  if (silenced.length > 0) {
    const end = describeEnd(toTimestamp(new Date(untilMs)), nowMs);
    const which = silenced.some((each) => each.arguments !== undefined) ? ' with the same arguments' : '';
    notes.push({
      warning: `repeats of ${listPrograms(silenced)}${which} will raise no alert until ${end}. If the repeats stop for an hour, the next repeat raises the alert again`,
      details: ['The alert is reported as resolved, although the attempts may continue.'],
    });
  }
  if (remaining.length > 0) {
    const { name, namespace = '' } = policy.metadata;
    const ids = remaining.map(({ id }) => id).join(' ');
    notes.push({
      text: `The alert on ${listPrograms(remaining)} keeps firing because of ${counted(remaining.length, 'other violation')} (ID ${ids}). To list the violations:`,
      commands: [plugin`violations --policy ${name} -n ${namespace} -o wide`],
    });
  }
  return notes;
}

function describeTextRecording(policy: KubeObject, records: readonly ViolationRecord[]): Note[] {
  try {
    return adviseOnRecording(adviseNow(policyOf(policy), [], records), 'policy ack');
  } catch (error) {
    // The plugin cannot parse the policy, for example because a newer version wrote it. Print no note about recording
    // arguments, instead of failing, so that the violations can still be acknowledged.
    if (error instanceof PluginError) return [];
    throw error;
  }
}

function listPrograms(records: readonly ViolationRecord[]): string {
  return [...new Set(records.map(({ executablePath }) => executablePath || 'further programs'))].join(', ');
}
