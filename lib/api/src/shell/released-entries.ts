// Checks whether release 0.4.0 would accept a policy's `allowedShellCommands`, which matters before a rollback.
import { PLACEHOLDER, MAY_BE_EMPTY, MAY_BE_NEGATIVE, WIDE_PLACEHOLDER } from './placeholders.ts';
import { reviewEntry } from './shell-entry.ts';
import { BYTE_VALUES, REJECTED, toStateRows, type ShellTable } from './shell-table.ts';
import { BYTE_CLASS, BYTES_BY_CLASS, END_OF_TEXT } from './symbols.ts';
import { compileShellCommands, type CompiledTable } from './table-compiler.ts';

/** These are the limits that release 0.4.0 has for the shell commands of one container, and of a whole policy. */
const RELEASED_ENTRIES = 100;
const RELEASED_COST = 200_000;
const RELEASED_EDGES = 8192;
const RELEASED_PAIRS = 16_384;
const RELEASED_POLICY_COST = 600_000;
const RELEASED_POLICY_PAIRS = 65_536;

/** Anything that can list shell commands: the rules of a container, or an exception. */
interface Listing {
  readonly executables?: { readonly allowedShellCommands?: readonly string[] };
}

interface ListingSpec {
  readonly rulesByContainer: ReadonlyMap<string, Listing & { readonly extendsDefault?: boolean }>;
  readonly defaultRules?: Listing;
  readonly exceptions?: readonly Listing[];
}

/**
 * If this release accepts an entry of `allowedShellCommands` but release 0.4.0 does not, returns the reason as a
 * clause. An agent of 0.4.0 would reject the whole policy. Returns undefined for all other entries.
 */
export function findNewerSyntax(entry: string): string | undefined {
  const review = reviewEntry(entry);
  if (!review.ok || !review.isNewer) return undefined;
  return entry.includes(WIDE_PLACEHOLDER)
    ? `it contains the placeholder ${WIDE_PLACEHOLDER}`
    : 'it has a placeholder in a position that release 0.4.0 does not accept';
}

/**
 * Rewrites an entry of `allowedShellCommands` for release 0.4.0 by replacing `{}{}` with `{}`, which matches fewer
 * commands. Returns undefined if that release would still reject the entry.
 */
export function toReleasedEntry(entry: string): string | undefined {
  const plain = entry
    .replaceAll(MAY_BE_NEGATIVE + WIDE_PLACEHOLDER, WIDE_PLACEHOLDER)
    .replaceAll(WIDE_PLACEHOLDER + MAY_BE_EMPTY, WIDE_PLACEHOLDER)
    .replaceAll(WIDE_PLACEHOLDER, PLACEHOLDER);
  const review = reviewEntry(plain);
  return review.ok && !review.isNewer ? plain : undefined;
}

/**
 * Whether a policy has too many or too complex shell commands for release 0.4.0. Shell commands whose syntax that
 * release does not accept are not counted.
 */
export function exceedsReleasedLimits({
  rulesByContainer,
  defaultRules,
  exceptions = [],
}: ListingSpec): boolean {
  // Release 0.4.0 counts the shell commands of all exceptions for every container.
  const ofExceptions = exceptions.flatMap(acceptedEntriesOf);
  const ofDefaults = acceptedEntriesOf(defaultRules);
  const lists = [ofDefaults];
  for (const rules of rulesByContainer.values())
    lists.push([...(rules.extendsDefault === true ? ofDefaults : []), ...acceptedEntriesOf(rules)]);

  const tables = new Set<CompiledTable>();
  let cost = 0;
  let pairs = 0;
  for (const own of lists) {
    const entries = [...new Set([...own, ...ofExceptions])];
    if (entries.length === 0) continue;
    if (entries.length > RELEASED_ENTRIES) return true;
    const table = compileShellCommands(entries);
    if (table === undefined || table.cost > RELEASED_COST) return true;
    const size = measureAsReleased(table);
    if (size.edges > RELEASED_EDGES || size.pairs > RELEASED_PAIRS) return true;
    if (!tables.has(table)) cost += table.cost;
    tables.add(table);
    pairs += size.pairs;
    if (cost > RELEASED_POLICY_COST || pairs > RELEASED_POLICY_PAIRS) return true;
  }
  return false;
}

function acceptedEntriesOf(listing: Listing | undefined): string[] {
  const entries = listing?.executables?.allowedShellCommands ?? [];
  return entries.filter((entry) => findNewerSyntax(entry) === undefined);
}

/**
 * Measures compiled shell commands as release 0.4.0 does when it checks its size limits. `edges` is the number of
 * transitions: each state has one for each accepted class of bytes, and one for each byte that differs from its class.
 * `pairs` is the number of BPF map entries for those transitions. One map entry covers two neighbouring byte values.
 */
function measureAsReleased(table: ShellTable): { edges: number; pairs: number } {
  const size = { edges: 0, pairs: 0 };
  const add = (edges: number, pairs: number): void => {
    size.edges += edges;
    size.pairs += pairs;
  };
  const nextByByte = new Uint16Array(BYTE_VALUES);
  for (const row of toStateRows(table)) {
    nextByByte.fill(REJECTED);
    for (const { first, last, next } of row) nextByByte.fill(next, first, last + 1);
    if (nextByByte[END_OF_TEXT] !== REJECTED) add(1, 1);
    for (const [byteClass, bytes] of BYTES_BY_CLASS.entries()) {
      const byNext = Map.groupBy(bytes, (byte) => nextByByte[byte]);
      const rejected = byNext.get(REJECTED)?.length ?? 0;
      // Release 0.4.0 has one transition for all bytes of a class that lead to the most common next state, and `usual`
      // counts those bytes. Control characters get no shared transition, because no placeholder of that release matches
      // them.
      const usual =
        byteClass === BYTE_CLASS.control
          ? rejected
          : Math.max(...byNext.values().map(({ length }) => length));
      if (usual > rejected) add(1, new Set(bytes.map((byte) => byte >> 1)).size);
      add(bytes.length - usual, bytes.length - usual);
    }
  }
  return size;
}
