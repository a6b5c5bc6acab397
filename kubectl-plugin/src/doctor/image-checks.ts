import { kubectl, npm } from '../base/command.ts';
import type { Pod } from '../base/kube-types.ts';
import { counted } from '../output/named.ts';
import { type ClusterFacts, type Finding, itemsOf, statusesOf } from './facts.ts';
import { withChartRepair } from './chart-repair.ts';
import { groupsOf } from '../base/groups.ts';

export const PUSH_COMMAND = npm`run images -- --push REGISTRY/PATH`;
/** The values file that selects the images which `npm run images` has pushed. */
export const PUSHED_VALUES = 'images/dist/values.yaml';
const PULL_FAILURES = new Set([
  'ErrImagePull',
  'ImagePullBackOff',
  'ErrImageNeverPull',
  'InvalidImageName',
  'ImageInspectError',
]);

interface PullFailure {
  readonly pod: Pod;
  readonly image: string;
  readonly message: string;
}

/** Returns the images of a pod that the kubelet cannot pull, each once. The agent and the gate share an image. */
export function findPullFailures(pod: Pod): PullFailure[] {
  const failures = statusesOf(pod).flatMap(({ image, state }) => {
    const { reason = '', message = reason } = state?.waiting ?? {};
    return PULL_FAILURES.has(reason) ? [{ pod, image, message }] : [];
  });
  return groupsOf(failures, ({ image }) => image).map(([first]) => first);
}

export function describePullFailure({ image, message }: PullFailure): string {
  return isLocal(image)
    ? `The image ${image} is not on the node, and no registry serves that name. Push the image to a registry, or load it with the command that "npm run images" prints.`
    : `The image ${image} cannot be pulled (${message}).`;
}

/** Reports the images that cannot be pulled for pending pods of Runtime Enforcer. */
export function checkImages(facts: ClusterFacts): readonly Finding[] {
  const failures = itemsOf(facts.pendingPods).flatMap(findPullFailures);
  return groupsOf(failures, ({ image }) => image).map((group): Finding => {
    const [failure] = group;
    const { namespace = '', name } = failure.pod.metadata;
    const subject =
      group.length === 1 ? `Pod ${namespace}/${name}` : `${counted(group.length, 'pod')} in ${namespace}`;
    const base = { check: 'images', severity: 'error', subject } as const;
    const message = describePullFailure(failure);
    if (isLocal(failure.image)) {
      const cause = withChartRepair(facts, message, { option: '-f', text: PUSHED_VALUES });
      return { ...base, ...cause, repair: PUSH_COMMAND.and(cause.repair) };
    }
    return {
      ...base,
      message: `${message} Check the image's name in the chart's values, and set imagePullSecrets if the registry requires a login.`,
      repair: kubectl`describe pod ${name} -n ${namespace}`,
    };
  });
}

/**
 * Returns whether an image name starts with `localhost/`, as the chart's defaults do. No registry serves such a name,
 * unlike `localhost:5000/…`.
 */
function isLocal(image: string): boolean {
  return image.startsWith('localhost/');
}
