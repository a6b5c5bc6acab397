// Decides which suggested changes a command may apply when the user has not named the violation, as with
// `policy allow --from-violations` and `protect --restrict --allow-learned`. Scripts run these commands, so nobody may
// ever read what they allow.
import { recordsOf } from '../evidence/links.ts';
import { mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import type { Advice } from './adviser.ts';
import { findDoubt } from './bulk-exceptions.ts';
import { listCoveredExecs } from './doubts.ts';
import type { Option } from './outlets.ts';
import { hasUnfamiliarOperator } from './possible-injections.ts';
import { rulesFor } from './present-advice.ts';
import { isStartedByWrittenFile } from './suspicion.ts';

/**
 * The reason why a violation is allowed only if the user names it.
 * - `writtenFile`: the container may have written the file.
 * - `writtenCaller`: such a file has started the program or the shell.
 * - `possibleInjection`: the shell command has an operator such as `;`. In addition, protect mode has denied the
 *   command and no listed command has the same operators, or it resembles a known command, or the record of the
 *   original command may have been lost.
 * - `intrusion`: the violation is a shell command of a workload that shows signs of an attack.
 */
export type Omission = 'writtenFile' | 'writtenCaller' | 'possibleInjection' | 'intrusion';

/** Returns why `option` must not be applied to a violation that the user has not named, or undefined if it may be. */
export function findOmission(
  step: Advice,
  { flag, doubts = [] }: Pick<Option, 'flag' | 'doubts'>,
): Omission | undefined {
  const { policy, exec, entry, suspicion, policies } = step;
  // With `--allow-drift`, the user has asked for changed files to be allowed.
  if (flag !== undefined) return undefined;
  if (mayBeDropped(exec)) return 'writtenFile';
  if (suspicion !== undefined && isStartedByWrittenFile(exec, policies.flatMap(recordsOf)))
    return 'writtenCaller';
  if (entry === undefined) return undefined;
  if (doubts.includes('intrusion')) return 'intrusion';
  if (doubts.includes('denied') && hasUnfamiliarOperator(exec, rulesFor(policy, exec).executables))
    return 'possibleInjection';
  const doubt = findDoubt(entry, step, listCoveredExecs(step));
  if (doubt === undefined) return undefined;
  return doubt === 'droppedCaller' ? 'writtenCaller' : 'possibleInjection';
}
