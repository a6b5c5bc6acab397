import { pack } from 'tar-stream';
import { buffer } from 'node:stream/consumers';

/** One member of a tar archive. Paths are relative, without a leading or trailing slash. */
export type TarEntry =
  | { readonly kind: 'directory'; readonly path: string; readonly mode: number }
  | { readonly kind: 'file'; readonly path: string; readonly mode: number; readonly content: Uint8Array }
  | { readonly kind: 'symlink'; readonly path: string; readonly target: string }
  /** A hard link. Its target must come earlier in the archive. */
  | { readonly kind: 'hardlink'; readonly path: string; readonly target: string };

export function fileEntry(path: string, content: string | Uint8Array, mode = 0o644): TarEntry {
  return { kind: 'file', path, mode, content: typeof content === 'string' ? Buffer.from(content) : content };
}

/**
 * Creates a tar archive with the entries in the given order. All entries get the same owner and time, so the same
 * entries always give the same bytes.
 *
 * @throws Error if two entries have the same path, because Docker's classic image store, Podman and CRI-O refuse to
 *   unpack such a layer, although containerd accepts it
 */
export async function createTarArchive(entries: readonly TarEntry[]): Promise<Buffer> {
  const archive = pack();
  const written = new Set<string>();
  for (const entry of entries) {
    if (written.has(entry.path)) {
      throw new Error(`the path ${JSON.stringify(entry.path)} is listed twice for one archive`);
    }
    written.add(entry.path);
    const header = {
      name: entry.kind === 'directory' ? `${entry.path}/` : entry.path,
      type: entry.kind === 'hardlink' ? 'link' : entry.kind,
      ...('target' in entry ? { linkname: entry.target, mode: 0o777 } : { mode: entry.mode }),
      uid: 0,
      gid: 0,
      mtime: new Date(0),
    } as const;
    if (entry.kind === 'file') archive.entry(header, entry.content);
    else archive.entry(header);
  }
  archive.finalize();
  return await buffer(archive);
}

/** Inserts missing parent directories before their entries. */
export function withParents(entries: readonly TarEntry[]): readonly TarEntry[] {
  const named = new Set(entries.filter(({ kind }) => kind === 'directory').map(({ path }) => path));
  const complete: TarEntry[] = [];
  for (const entry of entries) {
    const steps = entry.path.split('/');
    for (let length = 1; length < steps.length; length++) {
      const path = steps.slice(0, length).join('/');
      if (named.has(path)) continue;
      named.add(path);
      complete.push({ kind: 'directory', path, mode: 0o755 });
    }
    complete.push(entry);
  }
  return complete;
}
