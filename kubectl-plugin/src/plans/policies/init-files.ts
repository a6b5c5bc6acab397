// Describes `initFiles: Allow`, which allows the files that init containers left on an emptyDir, and builds the advice
// on adding that setting to an existing policy.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type Command, plugin } from '../../base/command.ts';
import { distinct, withCommand } from '../../base/prose.ts';
import type { Note } from '../../base/terminal.ts';
import { remedyCommand } from '../../views/advice/violation-remedies.ts';
import { clusterWords, hasImageFiles, IMAGE_SETTINGS } from './namespace-policy.ts';

export const INIT_FILES = { initFiles: 'Allow' } as const;
export const INIT_FILES_EFFECT =
  'The policy treats files that init containers left on an emptyDir like files of the image.';

/** The rules of a policy that `protect` creates. */
export const NEW_SETTINGS: Settings = { ...IMAGE_SETTINGS, ...INIT_FILES };

/** Returns a sentence for the user on which files a policy created or converted by `protect` allows. */
export function describeImageSettings(settings: Settings | undefined): string {
  return settings?.initFiles === 'Allow'
    ? 'In every pod, the policy allows the unchanged files of the images, the files on read-only volumes, and the files that init containers left on an emptyDir.'
    : 'In every pod, the policy allows the unchanged files of the images and the files on read-only volumes.';
}

/** Returns the command that adds `initFiles: Allow` to a policy's default rules, or to its cluster policy. */
export function initFilesCommand(policy: WorkloadPolicy): Command {
  const manager = managerOf(policy);
  if (manager === undefined) return remedyCommand(policy, OTHER_CONTAINERS, INIT_FILES);
  return plugin`protect ${clusterWords(manager)} --init-files`;
}

/** Suggests `initFiles: Allow` for the policies that allow the files of the image and do not set `initFiles` yet. */
export function suggestInitFiles(policies: readonly WorkloadPolicy[]): Note[] {
  const lacking = policies.filter(
    ({ spec: { defaultRules } }) =>
      hasImageFiles(defaultRules) && defaultRules?.executables.initFiles === undefined,
  );
  if (lacking.length === 0) return [];
  const text = 'To also allow the files that init containers left on an emptyDir, as a new policy does:';
  const commands = distinct(lacking.map(initFilesCommand));
  return [commands.length === 1 ? withCommand(text, commands[0]) : { text, commands }];
}
