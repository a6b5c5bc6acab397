import type { TarEntry } from '../../../tools/release/images/tar.ts';

/** The files of a layer by relative path. Bytes, and text that starts with `#!`, get an execute bit. */
export type ImageFiles = Readonly<
  Record<string, string | Uint8Array | { symlink: string } | { hardlink: string }>
>;

export function toTarEntries(files: ImageFiles): readonly TarEntry[] {
  return Object.entries(files).map(([path, content]): TarEntry => {
    if (typeof content === 'string')
      return {
        kind: 'file',
        path,
        mode: content.startsWith('#!') ? 0o755 : 0o644,
        content: Buffer.from(content),
      };
    if (content instanceof Uint8Array) return { kind: 'file', path, mode: 0o755, content };
    return 'symlink' in content
      ? { kind: 'symlink', path, target: content.symlink }
      : { kind: 'hardlink', path, target: content.hardlink };
  });
}
