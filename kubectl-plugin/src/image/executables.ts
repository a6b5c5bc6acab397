import {
  type ExecutablePath,
  executablePathBytes,
  executablePathFromBytes,
} from '@runtime-enforcer/api/paths/executable-path';
import { type Directory, type FileFormat, walk } from './file-tree.ts';

export const STARTABLE_FORMATS: readonly FileFormat[] = ['program', 'script'];

/** Returns the sorted paths of the files in an image that have an execute bit and one of the given formats. */
export function listExecutables(root: Directory, formats = STARTABLE_FORMATS): readonly ExecutablePath[] {
  return walk(root)
    .filter(([, node]) => node.kind === 'file' && node.hasExecuteBit && formats.includes(node.format))
    .map(([path]) => toPolicyPath(path))
    .filter((path) => path !== undefined)
    .toArray()
    .sort();
}

/**
 * Converts a path in an image to the form that policies use. Returns undefined if a policy cannot hold the path, or if
 * the path was not valid UTF-8, so that its original bytes are lost.
 */
export function toPolicyPath(path: string): ExecutablePath | undefined {
  const parsed = executablePathFromBytes(Buffer.from(path));
  return parsed.ok && !path.includes('\ufffd') ? parsed.value : undefined;
}

export function toImagePath(path: ExecutablePath): string {
  return Buffer.from(executablePathBytes(path)).toString();
}
