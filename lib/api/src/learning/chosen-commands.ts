// Lets a user choose the shell commands that a proposal allows, in place of the recorded ones. That is needed because
// learning can record an attack without recognizing it, and can mistake a rare task for an attack.
import { allowedCommand } from '../resources/allowed-command.ts';
import { GROUP } from '../resources/api-names.ts';
import type { Observation, ObservedCaller } from '../resources/workload-policy-proposal.ts';
import { isLauncher } from '../shell/known-programs.ts';
import { list, mapped, object, parseWith, text, tryParseJson } from '../schema/validators.ts';
import { MAX_SAMPLED_COMMANDS } from '../resources/limits.ts';

/** The annotation in which a proposal stores the user's choice, as a JSON list of {@link ChosenCommands}. */
export const CHOSEN_COMMANDS_ANNOTATION = `${GROUP}/chosen-commands`;

const MAX_ENTRIES = 100;

/** A user's list of the only commands with which a container's application may start a program, such as a shell. */
export interface ChosenCommands {
  readonly container: string;
  readonly path: string;
  readonly commands: readonly (readonly string[])[];
}

const chosenCommands = list(
  object(
    {
      container: text({ max: 63 }),
      path: text({ max: 4096 }),
      commands: list(
        mapped(
          (input, at, findings) => allowedCommand({ command: input }, at, findings),
          ({ command }) => command,
        ),
        { max: MAX_SAMPLED_COMMANDS },
      ),
    },
    {},
  ),
  { max: MAX_ENTRIES },
);

/** Returns the commands that a user has chosen for a proposal, or none if the annotation is missing or malformed. */
export function readChosenCommands(annotations: ReadonlyMap<string, string>): readonly ChosenCommands[] {
  const json = annotations.get(CHOSEN_COMMANDS_ANNOTATION);
  if (json === undefined) return [];
  const parsed = parseWith(chosenCommands, tryParseJson(json));
  return parsed.ok ? parsed.value : [];
}

/**
 * Whether a call counts as made by the application. That is assumed if the caller's path is known, the caller is not a
 * shell, a wrapper or a `.sh` script, and the call does not come from a probe, a hook or `kubectl exec`.
 */
export function isApplicationCall({ caller, outside }: ObservedCaller): boolean {
  return caller.startsWith('/') && outside !== true && !isLauncher(caller);
}

export function withChosenCommands(observation: Observation, chosen: readonly ChosenCommands[]): Observation {
  const { containerName, executablePath, callers } = observation;
  const own = chosen.find(({ container, path }) => container === containerName && path === executablePath);
  if (own === undefined || callers === undefined) return observation;
  const replace = ({ textVaries: _varies, ...call }: ObservedCaller) => ({
    ...call,
    commands: [...own.commands],
  });
  const { shellStarts: _recorded, ...others } = observation;
  return { ...others, callers: callers.map((call) => (isApplicationCall(call) ? replace(call) : call)) };
}
