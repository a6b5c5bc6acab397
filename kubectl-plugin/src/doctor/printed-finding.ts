// Turns a finding of `doctor` into text. The checks do not use this file, so none depends on another one's wording.
import { Printer } from '../base/line.ts';
import { isProse, type Prose, prose } from '../base/prose.ts';
import { listCommands } from '../plans/steps/step.ts';
import { describeInNewPod, toEvidenceStep } from '../plans/steps/suggestion.ts';
import type { Cause, Finding, PodReplacement, Subject } from './facts.ts';

/** A finding as `doctor` prints it, also in JSON and YAML. */
export interface PrintedFinding extends Pick<Finding, 'check' | 'severity'> {
  readonly subject: string;
  readonly message: string;
  readonly repair?: string | undefined;
}

export function toPrintedFinding(finding: Finding, printer = new Printer()): PrintedFinding {
  const { message, repair } = finding;
  const cause =
    repair && 'replacement' in repair ? adviseOnReplacement(message, repair) : { message, repair };
  return {
    ...finding,
    subject: printer.format(formatSubject(finding.subject)),
    message: printer.format(cause.message),
    repair: cause.repair && printer.format(cause.repair),
  };
}

function formatSubject(subject: Subject): Prose {
  if (isProse(subject)) return subject;
  if (subject.kind === 'node') return `node ${subject.node}`;
  return `${subject.pod === undefined ? 'agent' : `agent ${subject.pod}`} on node ${subject.node}`;
}

/** @param reason the message up to the comma in its last sentence, which says why new pods are needed */
function adviseOnReplacement(reason: Prose, { replacement, denial }: PodReplacement): Cause {
  if (denial !== undefined) {
    return {
      message: prose`${reason}, but ${describeInNewPod(denial)}. Check that program before you replace the pods:`,
      repair: listCommands(toEvidenceStep(denial), denial.row)[0],
    };
  }
  const { command, outage } = replacement;
  const message =
    outage === undefined
      ? prose`${reason}, so replace the pods:`
      : prose`${reason}, but if you replace the pods, ${outage}. When you can accept that outage, run:`;
  return { message, repair: command.short() };
}
