// What the switches of a container do, in words. Many policies list no path, and consist only of switches.
import type { ContainerRules } from '@runtime-enforcer/api/resources/container-rules';
import {
  isEnabled,
  type Settings,
  SWITCH_NAMES,
  SWITCHES,
  type SwitchName,
} from '@runtime-enforcer/api/resources/rule-settings';

/** What each switch does while it is on. */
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

/** One clause for each switch that is written and on, and for each restriction that is switched off. */
export function describeSwitches(settings: Settings): string[] {
  const clauses: string[] = [];
  for (const name of SWITCH_NAMES) {
    const { on, off, effect, opens } = SWITCHES[name];
    if (settings[name] === on) clauses.push(EFFECTS[name]);
    else if (settings[name] === off && effect === 'restricts') clauses.push(opens);
  }
  return clauses;
}

/** As {@link describeSwitches}, for the complete entry of a container. */
export function describeEffects({ executables, extendsDefault }: ContainerRules): string[] {
  const clauses = describeSwitches(executables);
  if (extendsDefault === true) return ['the default rules apply too', ...clauses];
  if (ALLOWING.some((name) => isEnabled(executables, name))) return clauses;
  return ['these rules allow no executable', ...clauses];
}
