import type { RulesByContainer } from '@runtime-enforcer/api/resources/container-rules';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { reachesInto, type PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { isBroad, suggestPatterns } from '@runtime-enforcer/api/paths/pattern-suggestion';
import { WORLD_WRITABLE } from '@runtime-enforcer/api/paths/world-writable';
import { recordOf } from '../base/kube-types.ts';
import { volumeMounts } from '../model/pod-volumes.ts';

export interface ReviewedPattern {
  readonly containerName: string;
  readonly pattern: PathPattern;
  /** The listed paths that the pattern would replace. It is set only if the pattern is a suggestion. */
  readonly replaces?: readonly ExecutablePath[];
  /** Whether the pattern allows every file in one of the system's directories for programs, such as `/usr/bin`. */
  readonly broad: boolean;
  /** The writable directories in which the pattern can match a file. `/` stands for the root file system. */
  readonly writable: readonly string[];
}

/**
 * Returns the risks of each pattern in `allowedPatterns`, and of each pattern that is suggested in place of listed
 * paths. One risk is that a pattern matches files in a writable directory. If `podSpec` is undefined, the container's
 * volumes are unknown, so only directories such as `/tmp` count as writable.
 */
export function reviewPatterns(rules: RulesByContainer, podSpec?: unknown): readonly ReviewedPattern[] {
  return [...rules].flatMap(([containerName, { executables }]) => {
    const review = (pattern: PathPattern): ReviewedPattern => ({
      containerName,
      pattern,
      broad: isBroad(pattern),
      writable: writableDirectories(pattern, recordOf(podSpec), containerName),
    });
    return [
      ...(executables.allowedPatterns ?? []).map(review),
      ...suggestPatterns(executables.allowed).map(({ pattern, paths }) => ({
        ...review(pattern),
        replaces: paths,
      })),
    ];
  });
}

type Json = Readonly<Record<string, unknown>>;

function writableDirectories(pattern: PathPattern, pod: Json, containerName: string): string[] {
  const container = containersOf(pod).get(containerName);
  const isWritable = new Map([
    ['/', container !== undefined && canWriteRoot(pod, container)],
    ...WORLD_WRITABLE.map((directory) => [directory, true] as const),
  ]);
  for (const mount of volumeMounts(pod)) {
    if (mount.container === containerName) isWritable.set(mount.path.replace(/\/?$/, '/'), mount.isWritable);
  }
  const directories = [...isWritable.keys()];
  // If the whole pattern lies within one mount, it does not matter whether the directories above it are writable.
  const innermost = Math.max(
    ...directories.filter((each) => pattern.startsWith(each)).map(({ length }) => length),
  );
  return directories.filter(
    (each) => each.length >= innermost && isWritable.get(each) === true && reachesInto(pattern, each),
  );
}

function canWriteRoot(pod: Json, container: Json): boolean {
  const context = { ...recordOf(pod['securityContext']), ...recordOf(container['securityContext']) };
  const { readOnlyRootFilesystem, runAsNonRoot, runAsUser = 0 } = context;
  return readOnlyRootFilesystem !== true && runAsNonRoot !== true && runAsUser === 0;
}
