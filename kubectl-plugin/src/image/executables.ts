import {
  type ExecutablePath,
  executablePathBytes,
  executablePathFromBytes,
} from '@runtime-enforcer/api/paths/executable-path';
import { type Directory, type FileFormat, walk } from './file-tree.ts';

export const STARTABLE_FORMATS: readonly FileFormat[] = ['program', 'script'];

/** The files of an image that have an execute bit and one of the formats, sorted. */
export function listExecutables(root: Directory, formats = STARTABLE_FORMATS): readonly ExecutablePath[] {
  return walk(root)
    .filter(([, node]) => node.kind === 'file' && node.hasExecuteBit && formats.includes(node.format))
    .map(([path]) => toPolicyPath(path))
    .filter((path) => path !== undefined)
    .toArray()
    .sort();
}

/** Undefined for a path that no policy can hold, and for one whose bytes were lost because they are not UTF-8. */
export function toPolicyPath(path: string): ExecutablePath | undefined {
  const parsed = executablePathFromBytes(Buffer.from(path));
  return parsed.ok && !path.includes('\ufffd') ? parsed.value : undefined;
}

export function toImagePath(path: ExecutablePath): string {
  return Buffer.from(executablePathBytes(path)).toString();
}
