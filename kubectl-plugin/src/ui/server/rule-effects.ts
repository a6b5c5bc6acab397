// Explains the settings of a container's rules, such as `drift: Deny`, in words. Many policies list no path and consist
// only of such settings.
import type { ContainerRules } from '@runtime-enforcer/api/resources/container-rules';
import {
  isEnabled,
  type Settings,
  SWITCH_NAMES,
  SWITCHES,
  type SwitchName,
} from '@runtime-enforcer/api/resources/rule-settings';

/**
 * The text that the browser page shows for each on/off field of a container's rules, if that field is on. For example,
 * the text for `drift` explains `drift: Deny`.
 */
const EFFECTS: Readonly<Record<SwitchName, string>> = {
  otherMountNamespaces: SWITCHES.otherMountNamespaces.opens,
  foreignRoot: SWITCHES.foreignRoot.opens,
  imageFiles: 'unchanged files of the image may run, unless another rule forbids them',
  readOnlyVolumes: SWITCHES.readOnlyVolumes.opens,
  initFiles: SWITCHES.initFiles.opens,
  drift: 'running a file that was changed or created in the container is a violation',
  libraries: 'loading a library that is not from the image is a violation',
  memoryFiles:
    'loading code from a file that exists only in memory is a violation, even through a shared mapping',
  unlistedCommands: 'probes, hooks and kubectl exec may start only listed commands',
  violationArguments: 'violations include the arguments of the program',
  shells: 'a shell that the application starts is a violation',
};

const ALLOWING = [
  'imageFiles',
  'allowed',
  'allowedPatterns',
  'allowedInScripts',
  'allowedCommands',
  'foreignRoot',
] as const;

/**
 * Explains the on/off fields of a container's rules in words. It covers each field that is explicitly on, such as
 * `drift: Deny`, and each restriction that is explicitly off, such as `drift: Allow`.
 */
export function describeSwitches(settings: Settings): string[] {
  const clauses: string[] = [];
  for (const name of SWITCH_NAMES) {
    const { on, off, effect, opens } = SWITCHES[name];
    if (settings[name] === on) clauses.push(EFFECTS[name]);
    else if (settings[name] === off && effect === 'restricts') clauses.push(opens);
  }
  return clauses;
}

/**
 * Explains the settings of a container like {@link describeSwitches}. Also says if the policy's default rules apply in
 * addition, or that the rules allow no executable if none of the fields in `ALLOWING` is enabled.
 */
export function describeEffects({ executables, extendsDefault }: ContainerRules): string[] {
  const clauses = describeSwitches(executables);
  if (extendsDefault === true) return ['the default rules apply too', ...clauses];
  if (ALLOWING.some((name) => isEnabled(executables, name))) return clauses;
  return ['these rules allow no executable', ...clauses];
}
