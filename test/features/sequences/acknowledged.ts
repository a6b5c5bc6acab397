// What users have acknowledged in a sequence, and which repeats the command has said that it silences.

import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import type { Violation, World } from './world.ts';

const SILENCED_PROGRAMS = /repeats of (.*?)(?: with the same arguments)? will raise no alert until \d/g;

function createAcknowledgements() {
  return { violations: new Set<Violation>(), silenced: new Set<string>() };
}

/** Remembers a `policy ack` of these violations, with its output. */
export function addAcknowledgement(world: World, violations: readonly Violation[], output: string): void {
  const known = world.state(createAcknowledgements);
  const announced = Array.from(output.matchAll(SILENCED_PROGRAMS), ([, paths = '']) =>
    paths.split(', '),
  ).flat();
  for (const violation of violations) {
    known.violations.add(violation);
    const { path, facts } = violation.exec;
    const isTextUnknown = isShell(path) && facts.command === undefined;
    if (announced.includes(path) && !isTextUnknown) known.silenced.add(toRepeatKey(violation));
  }
}

export function isAcknowledged(world: World, violation: Violation): boolean {
  return world.state(createAcknowledgements).violations.has(violation);
}

export function isSilenced(world: World, violation: Violation): boolean {
  return world.state(createAcknowledgements).silenced.has(toRepeatKey(violation));
}

/** A dropped program or an application's shell in another pod is no repeat. */
function toRepeatKey({ instance: { application, pod }, exec }: Violation): string {
  const { path, facts } = exec;
  const isOfPod = isShell(path) || (facts.fileState !== undefined && facts.fileState !== 'Image');
  return JSON.stringify([application.namespace, application.name, isOfPod && pod.name, path, facts.command]);
}
