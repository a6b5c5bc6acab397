import type { RulesByContainer } from '../resources/container-rules.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { containersOf } from './hook-command.ts';
import { reachesInto, type PathPattern } from '../paths/path-pattern.ts';
import { isBroad, suggestPatterns } from '../paths/pattern-suggestion.ts';
import { WORLD_WRITABLE } from '../paths/world-writable.ts';
import { isObject } from '../schema/validators.ts';

export interface ReviewedPattern {
  readonly containerName: string;
  readonly pattern: PathPattern;
  /** Set for a suggestion: the paths that it would replace. */
  readonly replaces?: readonly ExecutablePath[];
  /** It allows any file of a system directory for programs. */
  readonly broad: boolean;
  /** Directories within its reach that the container can write to; `/` for the root file system. */
  readonly writable: readonly string[];
}

/** The kubelet always mounts these read-only. */
const READ_ONLY_VOLUMES = ['configMap', 'secret', 'projected', 'downwardAPI', 'image'];

/** Evaluates the existing and the suggested patterns. Without `podSpec`, only world-writable directories are known. */
export function reviewPatterns(rules: RulesByContainer, podSpec?: unknown): readonly ReviewedPattern[] {
  return [...rules].flatMap(([containerName, { executables }]) => {
    const review = (pattern: PathPattern): ReviewedPattern => ({
      containerName,
      pattern,
      broad: isBroad(pattern),
      writable: writableDirectories(pattern, asObject(podSpec), containerName),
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
  const readOnlyVolumes = objectsIn(pod['volumes']).filter((volume) =>
    READ_ONLY_VOLUMES.some((kind) => kind in volume),
  );
  const isWritable = new Map([
    ['/', container !== undefined && canWriteRoot(pod, container)],
    ...WORLD_WRITABLE.map((directory) => [directory, true] as const),
  ]);
  for (const { name, mountPath, readOnly } of objectsIn(container?.['volumeMounts'])) {
    const isReadOnly = readOnly === true || readOnlyVolumes.some((volume) => volume['name'] === name);
    isWritable.set(String(mountPath).replace(/\/?$/, '/'), !isReadOnly);
  }
  const directories = [...isWritable.keys()];
  // A mount that contains the whole pattern hides the directories above it.
  const innermost = Math.max(
    ...directories.filter((each) => pattern.startsWith(each)).map(({ length }) => length),
  );
  return directories.filter(
    (each) => each.length >= innermost && isWritable.get(each) === true && reachesInto(pattern, each),
  );
}

function canWriteRoot(pod: Json, container: Json): boolean {
  const context = { ...asObject(pod['securityContext']), ...asObject(container['securityContext']) };
  const { readOnlyRootFilesystem, runAsNonRoot, runAsUser = 0 } = context;
  return readOnlyRootFilesystem !== true && runAsNonRoot !== true && runAsUser === 0;
}

function asObject(json: unknown): Json {
  return isObject(json) ? json : {};
}

function objectsIn(json: unknown): Json[] {
  return Array.isArray(json) ? json.filter(isObject) : [];
}
