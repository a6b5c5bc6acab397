import { fileNameOf } from '../paths/executable-path.ts';
import table from './dangerous-executables.json' with { type: 'json' };

/** A kind of executable that is dangerous to allow, such as `interpreter`. */
export type DangerClass = keyof typeof table.classes;

export interface Danger {
  readonly class: DangerClass;
  /** What such an executable can do, worded as the rest of a sentence that begins with the executable's name. */
  readonly why: string;
  /** URL of a page that describes the abuse. */
  readonly source: string;
}

const VERSION = /(?:-?\d+(?:\.\d+)*)$|\.\d+$/;

const BY_NAME = new Map(
  table.executables.map((entry) => {
    const dangerClass = entry.class as DangerClass;
    const danger: Danger = { class: dangerClass, why: table.classes[dangerClass], source: entry.source };
    return [entry.name, { danger, hasVersions: 'versions' in entry }] as const;
  }),
);

/**
 * Looks up the risk of an executable by its file name. A version at the end of the name, as in `python3.11`, is ignored
 * for dynamic loaders and for the programs that have `versions` in dangerous-executables.json.
 */
export function dangerOf(path: string): Danger | undefined {
  const name = fileNameOf(path);
  const exact = BY_NAME.get(name);
  if (exact !== undefined) return exact.danger;
  const base = name.replace(VERSION, '');
  const versioned = BY_NAME.get(base);
  return versioned?.hasVersions === true || base.startsWith('ld-') ? versioned?.danger : undefined;
}
