import { posix } from 'node:path';
import { containersOf, hookCommands } from '@runtime-enforcer/api/learning/hook-command';
import { fieldOf, listAt, numberAt, textAt } from '../base/json-field.ts';

const EXECUTE_BITS = 0o111;
const KUBELET_VOLUMES = ['configMap', 'secret', 'projected'];

export interface VolumeMount {
  readonly container: string;
  readonly volume: string;
  /** Absolute, without a final slash. */
  readonly path: string;
  /** The mount can be a single file. */
  readonly hasSubPath: boolean;
  /** `scripts` and `data`: a read-only ConfigMap, Secret or projected volume, with and without an execute bit. */
  readonly content: 'scripts' | 'data' | 'other';
  readonly isWritable: boolean;
}

export function volumeMounts(podSpec: unknown): readonly VolumeMount[] {
  const volumes = new Map(listAt(podSpec, 'volumes').map((volume) => [textAt(volume, 'name'), volume]));
  return [...containersOf(podSpec)].flatMap(([container, spec]) =>
    listAt(spec, 'volumeMounts').map((mount): VolumeMount => {
      const volume = textAt(mount, 'name');
      const source = KUBELET_VOLUMES.map((kind) => fieldOf(volumes.get(volume), kind)).find(Boolean);
      return {
        container,
        volume,
        path: posix.resolve('/', textAt(mount, 'mountPath')),
        hasSubPath: textAt(mount, 'subPath') !== '' || textAt(mount, 'subPathExpr') !== '',
        content: source === undefined ? 'other' : hasExecuteBit(source) ? 'scripts' : 'data',
        isWritable: source === undefined && fieldOf(mount, 'readOnly') !== true,
      };
    }),
  );
}

function hasExecuteBit(source: unknown): boolean {
  const projected = listAt(source, 'sources').flatMap((each) => [
    fieldOf(each, 'configMap'),
    fieldOf(each, 'secret'),
  ]);
  const items = [source, ...projected].flatMap((each) => listAt(each, 'items'));
  const modes = [numberAt(source, 'defaultMode'), ...items.map((item) => numberAt(item, 'mode'))];
  return modes.some((mode = 0) => (mode & EXECUTE_BITS) !== 0);
}

export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`);
}

/** The mounts of volumes that an init container can write to, each with the programs on it that the pod's spec names. */
export function mountsFilledByInit(
  podSpec: unknown,
): readonly (VolumeMount & { readonly programs: readonly string[] })[] {
  const initNames = new Set(listAt(podSpec, 'initContainers').map((each) => textAt(each, 'name')));
  const mounts = volumeMounts(podSpec);
  // Init containers run in order, so the first one that can write fills the volume.
  const writerOf = (volume: string): string | undefined =>
    mounts.find((each) => each.volume === volume && each.isWritable && initNames.has(each.container))
      ?.container;
  return mounts
    .filter(({ container, volume }) => ![undefined, container].includes(writerOf(volume)))
    .map((mount) => {
      const [command] = listAt(containersOf(podSpec).get(mount.container), 'command');
      const commands = [String(command), ...(hookCommands(podSpec).get(mount.container) ?? [])];
      return { ...mount, programs: commands.filter((each) => isWithin(each, mount.path)) };
    });
}
