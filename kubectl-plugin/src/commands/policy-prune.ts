import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { plugin } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { parseIgnored } from '../base/executable-argument.ts';
import { PluginError } from '../base/plugin-error.ts';
import { objectAt, POLICIES, policyOf } from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import { createContainerView, isOnVolume } from '../drafts/exec-analysis/container-view.ts';
import { findStarts } from '../drafts/exec-analysis/find-starts.ts';
import { listRolloutHistory, type PastContainer } from '../drafts/rollout-history.ts';
import { toImagePath } from '../image/executables.ts';
import { isAtOrBelow, resolvePath } from '../image/file-tree.ts';
import { parseImageOptions } from '../image/image-options.ts';
import { type ImageReader, withImageReader } from '../image/image-reader.ts';
import { counted } from '../output/named.ts';
import { createWriteCommand, ROLLING } from '../plans/apply-plan.ts';
import { reporting, saying } from '../plans/plan.ts';
import { editPolicy, toRemoval } from '../rules/rule-edits.ts';
import { findPolicyName } from '../cluster/policy-lookup.ts';
import { toSpecChange } from '../plans/changes.ts';

/** The directories into which applications commonly unpack or download programs while they run. */
const RUN_TIME_DIRECTORIES = ['/tmp', '/var/tmp', '/var/cache', '/run', '/home', '/root'];

/**
 * Implements `policy prune NAME`, which removes the allowed paths that exist in no image of the workloads' rollout
 * history. It keeps a path that a container may still need, such as a path on a volume.
 */
export const prunePolicy = createWriteCommand(
  ROLLING,
  async ({ terminal, connect }, [operand = ''], options) => {
    policyName(operand);
    const ignored = parseIgnored(options.texts('ignore'));
    const imageOptions = parseImageOptions(options, { sources: ['registry'] });
    const connection = await connect();
    const { title, get, update } = objectAt(connection, POLICIES, await findPolicyName(connection, operand));
    const stored = await get();
    const policy = policyOf(stored);
    const manager = managerOf(policy);
    if (manager !== undefined)
      throw new PluginError(
        `ClusterWorkloadPolicy ${quote(manager)} cannot be pruned, because this command does not change cluster policies`,
        prose`to withdraw one of its exceptions, use "policy allow" with --for 0. To list the exceptions: ${plugin`policy exceptions -A`}`,
      );
    const history = await listRolloutHistory(connection, policy);
    let summary = '';
    const print = (line: string) => (summary += `${escapeUnprintable(line)}\n`);

    const absentFiles: { containerName: string; executablePath: ExecutablePath }[] = [];
    await withImageReader(imageOptions, terminal, async (reader) => {
      for (const [container, { executables }] of policy.spec.rulesByContainer) {
        const users = history.filter((each) => each.name === container);
        const images = [...new Set(users.map(({ image }) => image))].sort();
        print(
          `Container ${container}: ${images.join(', ') || 'no pod or earlier revision has this container, so its paths are kept'}`,
        );
        if (users.length === 0) continue;
        const inEffect = { ...rulesOf(policy.spec, container)?.executables, allowed: executables.allowed };
        for (const [path, keptBecause] of await findAbsentPaths(inEffect, users, reader)) {
          const reason = ignored.some((each) => isAtOrBelow(path, each))
            ? 'it matches --ignore'
            : keptBecause;
          print(reason === undefined ? `  remove ${path}` : `  keep ${path}: ${reason}`);
          if (reason === undefined) absentFiles.push({ containerName: container, executablePath: path });
        }
      }
    });
    const edits = absentFiles.map((each) => toRemoval(each.containerName, each.executablePath));
    if (edits.length === 0) return { summary, steps: [saying(`Nothing to remove from ${title}.`)] };
    async function write(): Promise<void> {
      const known = new Set(history.map(identityOf));
      if ((await listRolloutHistory(connection, policy)).some((each) => !known.has(identityOf(each))))
        throw new PluginError(
          `a workload of ${title} changed while the images were being read, so nothing was removed`,
          'run the command again',
        );
      await update((object) => editPolicy(object, edits).object);
    }
    const paths = counted(edits.length, 'path');
    const change = toSpecChange(policy, policyOf(editPolicy(stored, edits).object).spec);
    return {
      summary,
      changes: { reader: connection.reader, policies: [{ ...change, absentFiles }] },
      question: [`Remove ${paths}?`],
      steps: [{ write, ...reporting('Removed', 'remove', `${paths} from ${title}`) }],
    };
  },
);

/**
 * Returns a key that is equal for containers with the same image and spec, such as the replicas of a Deployment. The
 * name of the service account volume is left out, because it has a random suffix in each pod.
 */
function identityOf({ image, imageId, container }: PastContainer): string {
  return JSON.stringify([image, imageId, container]).replaceAll(/kube-api-access-\w+/g, '');
}

/**
 * Returns the allowed paths that none of the containers' images contains. Each path maps to a reason to keep it anyway,
 * such as being on a volume, or to undefined if the path can be removed.
 * @throws PluginError if an image cannot be read, because that image may contain any of the paths
 */
async function findAbsentPaths(
  { allowed, drift }: Pick<ExecutableRules, 'allowed' | 'drift'>,
  users: readonly PastContainer[],
  reader: ImageReader,
): Promise<ReadonlyMap<ExecutablePath, string | undefined>> {
  const absent = new Map<ExecutablePath, string | undefined>(allowed.map((path) => [path, undefined]));
  for (const user of new Map(users.map((each) => [identityOf(each), each])).values()) {
    const images = await reader.readAll(user.image);
    if (user.imageId !== undefined && !images.some(({ id }) => id === user.imageId)) {
      const message = `container ${user.name} runs the image ${user.imageId}, but ${user.image} now refers to a different image, so the plugin cannot read the files of the running image`;
      throw new PluginError(escapeUnprintable(message), 'finish the rollout first');
    }
    const mayCreate = drift !== 'Deny' && user.container.securityContext?.readOnlyRootFilesystem !== true;
    for (const image of images) {
      const view = createContainerView(image, user);
      const started = findStarts(view).absent;
      for (const path of absent.keys()) {
        const file = toImagePath(path);
        if (resolvePath(image.root, file).node !== undefined) absent.delete(path);
        else if (isOnVolume(view, file) || isAtOrBelow(file, '/dev/shm'))
          absent.set(path, 'it is on a volume');
        else if (started.has(file)) absent.set(path, 'a command of the container starts it');
        else if (mayCreate && RUN_TIME_DIRECTORIES.some((each) => isAtOrBelow(file, each)))
          absent.set(path, 'the container may create it');
      }
    }
  }
  return absent;
}
