import { quote } from '@runtime-enforcer/api/schema/field-error';
import { currentClusterOptions } from '../base/programs.ts';

/** For sentences: `WorkloadPolicy "web" in namespace "shop"`. */
export function named(kind: string, { namespace, name }: Record<'namespace' | 'name', string>): string {
  return `${kind} ${quote(name)} in namespace ${quote(namespace)}`;
}

/** ` in namespace "shop"`; empty for all namespaces. */
export function inNamespace(namespace: string | undefined): string {
  return namespace === undefined ? '' : ` in namespace ${quote(namespace)}`;
}

/** `1 path`, `3 paths`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

const SHOWN_NAMES = 5;

/**
 * `a, b, c, d, e and 7 more (see "workloads -A")`.
 * @param listing the command that shows the others. It is printed with the options that chose the cluster. Without a
 * command, the list is whole.
 */
export function shortList(names: readonly string[], listing?: string): string {
  const more = names.length - SHOWN_NAMES;
  if (more <= 0 || listing === undefined) return names.join(', ');
  const command = [listing, ...currentClusterOptions().kubectl].join(' ');
  return `${names.slice(0, SHOWN_NAMES).join(', ')} and ${more} more (see "${command}")`;
}
