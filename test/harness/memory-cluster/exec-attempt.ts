import { parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { type AttemptFacts, type ExecAttempt, toAttempt } from '@runtime-enforcer/api/policy/matcher';

/** What the kernel in memory can play: the exec or the load of a file that has a path in the container. */
export type ExecFacts = Pick<
  AttemptFacts,
  'fileState' | 'loadedAs' | 'readOnlyVolume' | 'initFile' | 'caller' | 'command' | 'descendsFromRuntime'
>;

/** Without facts, the file is an unchanged one of the image, and is started without arguments. */
export function toExecAttempt(path: string, facts: ExecFacts): ExecAttempt {
  const parsed = parseExecutablePath(path);
  if (!parsed.ok) throw new RangeError(`${JSON.stringify(path)} is not the path of an executable`);
  return toAttempt(parsed.value, { fileState: 'Image', command: [path], ...facts });
}
