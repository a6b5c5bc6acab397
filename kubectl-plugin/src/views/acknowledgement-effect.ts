// What an acknowledgement does to the alerts, as notes. They are not escaped.
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import {
  findAcknowledgementEffect,
  findUnseenPart,
  type UnseenPart,
} from '@runtime-enforcer/api/status/violations/violation-alerts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describeEnd, toTimestamp } from '../base/duration.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Note } from '../base/terminal.ts';
import { policyOf, policyStatusOf } from '../cluster/objects.ts';
import { counted, shortList } from '../output/named.ts';
import { shellWord } from '../output/shell-word.ts';
import { formatParagraphs } from '../output/paragraphs.ts';
import { adviseOnRecording } from './next-steps.ts';
import { adviseNow } from './violation-remedies.ts';
import { pluginPrefix } from '../base/programs.ts';

const UNSEEN: Readonly<Record<UnseenPart, string>> = {
  program: 'the programs are unknown',
  arguments: 'the arguments were cut',
  shellText: "the shell's command is unknown",
  code: "the interpreter's arguments are unknown",
  command: 'the command that it starts is unknown',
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
      `The alert on ${listPrograms(own)} will return at the next occurrence: ${UNSEEN[part]}, so it can be another exec.`,
    );
    if (part === 'shellText' || part === 'command') notes.push(...describeTextRecording(policy, own));
  }
  if (silenced.length > 0) {
    const end = describeEnd(toTimestamp(new Date(untilMs)), nowMs);
    const which = silenced.some((each) => each.arguments !== undefined) ? ' with the same arguments' : '';
    notes.push({
      warning: `repeats of ${listPrograms(silenced)}${which} raise no alert until ${end}, or until they pause for an hour`,
      details: ['The alert is reported as resolved, although the attempts may continue.'],
    });
  }
  if (remaining.length > 0) {
    const { name, namespace = '' } = policy.metadata;
    const ids = remaining.map(({ id }) => id).join(' ');
    const words = ['violations', '--policy', name, '-n', namespace, '-o', 'wide'];
    notes.push(
      `The alert on ${listPrograms(remaining)} continues for ${counted(remaining.length, 'other violation')}: ${ids}. To list them:`,
      `  ${pluginPrefix()} ${words.map(shellWord).join(' ')}`,
    );
  }
  return notes;
}

function describeTextRecording(policy: KubeObject, records: readonly ViolationRecord[]): Note[] {
  try {
    return formatParagraphs(adviseOnRecording(adviseNow(policyOf(policy), [], records), 'policy ack'));
  } catch (error) {
    // A spec of a newer version has no remedy here, but its violations can be acknowledged.
    if (error instanceof PluginError) return [];
    throw error;
  }
}

function listPrograms(records: readonly ViolationRecord[]): string {
  return shortList([...new Set(records.map(({ executablePath }) => executablePath || 'further programs'))]);
}
