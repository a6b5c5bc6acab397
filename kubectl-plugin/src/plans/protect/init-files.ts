// Whether `protect` can write `initFiles: Allow`, and how an existing policy gets that setting.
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
import { remedyCommand } from '../../views/violation-remedies.ts';
import { clusterScope, hasImageFiles, IMAGE_SETTINGS } from './namespace-policy.ts';
import { pluginPrefix } from '../../base/programs.ts';

export const INIT_FILES = { initFiles: 'Allow' } as const;
export const INIT_FILES_EFFECT =
  'The policy treats files that init containers left on an emptyDir like files of the image.';

/** The chart of every release gives its pods this label. */
const VERSION_LABEL = 'app.kubernetes.io/version';
const EARLIER_VERSION = /^0\.[1-5]\./;

/** Why the cluster would reject the setting, as a clause. Undefined if the user can see no such cause. */
export type InitFilesObstacle = string | undefined;

/** An earlier CRD rejects the setting, and so does an earlier controller or agent, which may outlast the CRD. */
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

/** Unlike the CRDs, every user may read the OpenAPI document. Undefined if a proxy withholds it, or it is not published yet. */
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

/** The settings of a policy that `protect` creates. */
export function toNewSettings(obstacle: InitFilesObstacle): Settings {
  return obstacle === undefined ? { ...IMAGE_SETTINGS, ...INIT_FILES } : IMAGE_SETTINGS;
}

/** What a new or converted policy allows, as a sentence. */
export function describeImageSettings(settings: Settings | undefined): string {
  return settings?.initFiles === 'Allow'
    ? 'In every pod, the policy allows the unchanged files of the images, the files on read-only volumes, and the files that init containers left on an emptyDir.'
    : 'In every pod, the policy allows the unchanged files of the images and the files on read-only volumes.';
}

/** The command that adds the setting to the default rules of a policy, or to its cluster policy. */
export function initFilesCommand(policy: WorkloadPolicy): string {
  const manager = managerOf(policy);
  if (manager === undefined) return remedyCommand(policy, OTHER_CONTAINERS, INIT_FILES);
  return `${pluginPrefix()} protect ${clusterScope(manager)} --init-files`;
}

/** For a new policy that cannot have the setting. */
export function describeObstacle(obstacle: string): Note {
  return {
    warning:
      `the policy lacks initFiles: Allow, because ${obstacle}. A program that an init container left on a ` +
      'writable volume is a violation. After the upgrade, run this command again to see how to add the setting',
  };
}

/** Offers the setting for the policies that allow the images, and have neither of its values. */
export function offerInitFiles(policies: readonly WorkloadPolicy[]): Note[] {
  const lacking = policies.filter(
    ({ spec: { defaultRules } }) =>
      hasImageFiles(defaultRules) && defaultRules?.executables.initFiles === undefined,
  );
  if (lacking.length === 0) return [];
  const text = 'To also allow the files that init containers left on an emptyDir, as a new policy does:';
  return formatCompactParagraphs([{ text, commands: [...new Set(lacking.map(initFilesCommand))] }]);
}
