import { posix } from 'node:path';
import type { V1Container, V1PodSpec } from '@kubernetes/client-node';
import { containersOf, hookCommands, programsOfCommand } from '@runtime-enforcer/api/learning/hook-command';
import { type Container, listOf, textOf, unchecked } from '../base/kube-types.ts';
import { mountOf, type VolumeMount, volumeMounts } from './pod-volumes.ts';

const HOST_PROGRAM = /(?:^|\/)nsenter$|^\/proc\/1\/root\//;
const JAVA_AGENT = /(?<=-agentpath:)\/[^\s=]+/g;

/** A file on a volume that a pod's spec starts or loads. */
export interface VolumeStart {
  readonly path: string;
  readonly loadedAs: 'Program' | 'Library';
  readonly mount: VolumeMount;
}

export interface ContainerStarts {
  readonly container: string;
  readonly fromVolumes: readonly VolumeStart[];
  readonly usesHostFiles: boolean;
}

/**
 * Finds what each container runs from volumes or from the host, according to its command, probes, hooks and variables.
 */
export function findSpecStarts(podSpec: unknown): readonly ContainerStarts[] {
  const hooks = hookCommands(podSpec);
  const { hostPID } = unchecked<V1PodSpec>(podSpec);
  const mounts = volumeMounts(podSpec);
  return Array.from(containersOf(podSpec), ([container, json]) => {
    const spec = unchecked<V1Container>(json);
    const command = listOf(spec.command).map(textOf);
    const words = command.length === 0 ? [] : [...command, ...listOf(spec.args).map(textOf)];
    const programs = [...programsOfCommand(words), ...(hooks.get(container) ?? [])];
    const onVolumes = (names: readonly string[], loadedAs: VolumeStart['loadedAs']) =>
      [...new Set(names.flatMap((name) => toAbsolute(name, spec) ?? []))].flatMap((path) => {
        const mount = mountOf(podSpec, container, path);
        return mount === undefined ? [] : [{ path, loadedAs, mount }];
      });
    const seesHost =
      hostPID === true || mounts.some((mount) => mount.container === container && mount.hasHostProcesses);
    return {
      container,
      fromVolumes: [...onVolumes(programs, 'Program'), ...onVolumes(preloadedBy(spec), 'Library')],
      usesHostFiles: seesHost && programs.some((program) => HOST_PROGRAM.test(program)),
    };
  });
}

/** Returns the first word of a container's `command`, as an absolute path where the pod spec determines one. */
export function findCommand(podSpec: unknown, container: string): string | undefined {
  const spec = unchecked<V1Container>(containersOf(podSpec).get(container));
  const [name] = listOf(spec.command).map(textOf);
  return name === undefined ? undefined : (toAbsolute(name, spec) ?? name);
}

/**
 * Returns whether a container mounts the node's root or /proc, and has the word `chroot` in its command or arguments.
 */
export function isChrootIntoHost(podSpec: unknown): boolean {
  return containersOf(podSpec)
    .entries()
    .some(([container, json]) => {
      const { command, args } = unchecked<V1Container>(json);
      if (![...listOf(command), ...listOf(args)].some((word) => /\bchroot\b/.test(textOf(word))))
        return false;
      return volumeMounts(podSpec).some((mount) => mount.container === container && mount.hasHostProcesses);
    });
}

function preloadedBy({ env }: Container): readonly string[] {
  return listOf(env).flatMap(({ name, value }) =>
    name === 'LD_PRELOAD' ? textOf(value).split(/[:\s]+/) : (textOf(value).match(JAVA_AGENT) ?? []),
  );
}

/**
 * Returns the absolute path of a program in a pod spec, or undefined if the path depends on the image or a variable.
 */
function toAbsolute(name: string, { workingDir }: Container): string | undefined {
  const directory = name.startsWith('/') ? '/' : textOf(workingDir);
  if (!name.includes('/') || name.includes('$') || !directory.startsWith('/')) return undefined;
  return posix.resolve(directory, name);
}
