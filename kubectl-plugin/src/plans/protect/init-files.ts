// Decides whether the cluster supports `initFiles: Allow`, which allows the files that init containers left on an
// emptyDir. It also builds the advice on adding that setting to an existing policy.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { isFinished, labelsOf, recordOf } from '../../base/kube-types.ts';
import type { Note } from '../../base/terminal.ts';
import { findComponents } from '../../cluster/components.ts';
import { ignoreForbidden, POLICIES } from '../../cluster/objects.ts';
import { formatCompactParagraphs } from '../../output/paragraphs.ts';
import { remedyCommand } from '../../views/advice/violation-remedies.ts';
import { clusterScope, hasImageFiles, IMAGE_SETTINGS } from './namespace-policy.ts';
import { pluginPrefix } from '../../base/programs.ts';

export const INIT_FILES = { initFiles: 'Allow' } as const;
export const INIT_FILES_EFFECT =
  'The policy treats files that init containers left on an emptyDir like files of the image.';

/** The label that holds the version of an agent or controller pod. The chart of every release sets it. */
const VERSION_LABEL = 'app.kubernetes.io/version';
const EARLIER_VERSION = /^0\.[1-5]\./;

/** The reason why the cluster would reject `initFiles`, worded to follow "because". Undefined if none was found. */
export type InitFilesObstacle = string | undefined;

/**
 * Checks whether the installed version is too old for `initFiles`, and returns the reason if so. Both the CRD and the
 * pods are checked, because an old controller or agent can still run after the CRD was upgraded.
 */
export async function findInitFilesObstacle(client: ApiClient): Promise<InitFilesObstacle> {
  const [settings, components] = await Promise.all([
    readServedSettings(client),
    findComponents(client).catch(ignoreForbidden),
  ]);
  if (settings !== undefined && !settings.includes('initFiles'))
    return 'the installed CustomResourceDefinitions are too old for that setting';
  for (const pod of [...(components?.controller ?? []), ...(components?.agent ?? [])]) {
    const version = labelsOf(pod).get(VERSION_LABEL) ?? '';
    if (EARLIER_VERSION.test(version) && !isFinished(pod))
      return `pod ${pod.metadata.name} runs version ${version}, which is too old for that setting`;
  }
  return undefined;
}

/**
 * Returns the names of the settings under `executables` that the installed CRD knows, or undefined if that is unknown.
 * It reads the OpenAPI document, because by default every authenticated user may read that, unlike the CRD. A proxy may
 * block the document.
 */
async function readServedSettings(client: ApiClient): Promise<readonly string[] | undefined> {
  let document: unknown;
  try {
    document = await client.request({ path: `/openapi/v3/apis/${API_VERSION}` });
  } catch (error) {
    if (error instanceof ApiError) return undefined;
    throw error;
  }
  const schemas = recordOf(recordOf(recordOf(document)['components'])['schemas']);
  let schema = Object.entries(schemas).find(([name]) => name.endsWith(`.${POLICIES.kind}`))?.[1];
  if (schema === undefined) return undefined;
  for (const field of ['spec', 'defaultRules', 'executables']) schema = propertiesOf(schema)[field];
  return Object.keys(propertiesOf(schema));
}

function propertiesOf(schema: unknown) {
  return recordOf(recordOf(schema)['properties']);
}

/**
 * Returns the rules for a policy that `protect` creates. `initFiles: Allow` is left out if `obstacle` gives a reason
 * why the cluster would reject it.
 */
export function toNewSettings(obstacle: InitFilesObstacle): Settings {
  return obstacle === undefined ? { ...IMAGE_SETTINGS, ...INIT_FILES } : IMAGE_SETTINGS;
}

/** Returns a sentence for the user on which files a policy created or converted by `protect` allows. */
export function describeImageSettings(settings: Settings | undefined): string {
  return settings?.initFiles === 'Allow'
    ? 'In every pod, the policy allows the unchanged files of the images, the files on read-only volumes, and the files that init containers left on an emptyDir.'
    : 'In every pod, the policy allows the unchanged files of the images and the files on read-only volumes.';
}

/** Returns the command that adds `initFiles: Allow` to a policy's default rules, or to its cluster policy. */
export function initFilesCommand(policy: WorkloadPolicy): string {
  const manager = managerOf(policy);
  if (manager === undefined) return remedyCommand(policy, OTHER_CONTAINERS, INIT_FILES);
  return `${pluginPrefix()} protect ${clusterScope(manager)} --init-files`;
}

/** Returns the warning that a new policy is created without `initFiles: Allow` because the installation is too old. */
export function describeObstacle(obstacle: string): Note {
  return {
    warning:
      `the policy lacks initFiles: Allow, because ${obstacle}. A program that an init container left on a ` +
      'writable volume is a violation. After the upgrade, run this command again to see how to add the setting',
  };
}

/** Suggests `initFiles: Allow` for the policies that allow the files of the image and do not set `initFiles` yet. */
export function suggestInitFiles(policies: readonly WorkloadPolicy[]): Note[] {
  const lacking = policies.filter(
    ({ spec: { defaultRules } }) =>
      hasImageFiles(defaultRules) && defaultRules?.executables.initFiles === undefined,
  );
  if (lacking.length === 0) return [];
  const text = 'To also allow the files that init containers left on an emptyDir, as a new policy does:';
  return formatCompactParagraphs([{ text, commands: [...new Set(lacking.map(initFilesCommand))] }]);
}
