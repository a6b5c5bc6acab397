import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { Command } from '../base/command.ts';
import { type Prose, prose } from '../base/prose.ts';

/** Names an object for a message, as in `WorkloadPolicy "web" in namespace "shop"`. */
export function named(kind: string, { namespace, name }: Record<'namespace' | 'name', string>): string {
  return `${kind} ${quote(name)} in namespace ${quote(namespace)}`;
}

/** Returns ` in namespace "shop"` with its leading space, or an empty string if the namespace is undefined. */
export function inNamespace(namespace: string | undefined): string {
  return namespace === undefined ? '' : ` in namespace ${quote(namespace)}`;
}

/** Returns a count with its noun, as in `1 path` or `3 paths`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

const SHOWN_NAMES = 5;

/**
 * Joins names for a message, and shortens a long list, as in `a, b, c, d, e and 7 more (see "workloads -A")`.
 * @param listing the command that shows all names
 */
export function shortList(names: readonly string[], listing: Command): Prose {
  const more = names.length - SHOWN_NAMES;
  if (more <= 0) return names.join(', ');
  return prose`${names.slice(0, SHOWN_NAMES).join(', ')} and ${more} more (see "${listing.short()}")`;
}
