// How far a policy's status has counted the violation log of each agent, and how those cursors are stored.
import { hash } from 'node:crypto';
import {
  advancePositions,
  type MergePosition,
  positionsByKey,
  sequenceKey,
} from '../../resources/merge-position.ts';
import type { WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { readVarint, toVarint } from './varint.ts';

/**
 * The cursors of a status. A few are written out in `mergedFrom`, where every release reads them. More are packed, in
 * about 11 characters each: Base64 of a list that is sorted by node. An entry is the difference to the previous entry's
 * node hash as a varint, three bytes of a hash of node and incarnation, and the sequence as a varint.
 * The packed list cannot separate two nodes with the same hash, so their cursors stay written out.
 */
export type StoredCursors = Pick<WorkloadPolicyStatus, 'mergedFrom' | 'mergedFromPacked'>;

const MAX_WRITTEN_OUT = 200;
/** The largest cluster that Kubernetes supports, and a tenth more for nodes that are being replaced. */
const MAX_PACKED = 5_500;
/** Two incarnations for each of two nodes with the same hash. */
const MAX_PER_NODE_HASH = 4;
const HASH_BYTES = 3;

type Source = Omit<MergePosition, 'sequence'>;

/** By the hash of the node's name, which an agent cannot choose. The latest incarnation comes first. */
type PackedCursors = Map<number, readonly { readonly source: number; readonly sequence: number }[]>;

interface PackedEntry {
  readonly node: number;
  /** 0 for the latest entry of the node hash. */
  readonly age: number;
  readonly source: number;
  readonly sequence: number;
}

/** The names of the nodes that may still send an entry again. */
export type RecentNodes = Pick<ReadonlySet<string>, 'has'> & { keys(): Iterable<string> };

export interface CursorReader {
  /** The last sequence that is counted, or 0. */
  sequenceOf(source: Source): number;
  /** Whether an entry of the node is counted. With 5,000 packed nodes, it is also true for one in 3,000 others. */
  has(nodeName: string): boolean;
}

/** The methods throw an Error if the packed cursors are damaged. */
export function readCursors({ mergedFrom, mergedFromPacked }: StoredCursors): CursorReader {
  const written = positionsByKey(mergedFrom);
  const nodeNames = new Set(mergedFrom.map(({ nodeName }) => nodeName));
  let packed: PackedCursors | undefined;
  const packedOf = (nodeName: string) =>
    mergedFromPacked === undefined ? undefined : (packed ??= unpack(mergedFromPacked)).get(hashOf(nodeName));
  return {
    sequenceOf(each) {
      const found = packedOf(each.nodeName)?.find(({ source }) => source === hashOf(sequenceKey(each)));
      return Math.max(written.get(sequenceKey(each)) ?? 0, found?.sequence ?? 0);
    },
    has: (nodeName) => nodeNames.has(nodeName) || packedOf(nodeName) !== undefined,
  };
}

/**
 * Advances cursors; they never decrease. At the limit it drops those of nodes without an agent, and then earlier incarnations.
 * @param nodeNames the nodes that have an agent
 * @param recent if they are known, the cursors of all other nodes are dropped
 */
export function advanceCursors(
  { mergedFrom: stored, mergedFromPacked }: StoredCursors,
  moved: readonly MergePosition[],
  nodeNames: Iterable<string> = [],
  recent?: RecentNodes,
): StoredCursors {
  if (moved.length === 0)
    return mergedFromPacked === undefined ? { mergedFrom: stored } : { mergedFrom: stored, mergedFromPacked };
  const mergedFrom = stored.filter(({ nodeName }) => recent?.has(nodeName) !== false);
  if (mergedFromPacked === undefined) {
    const written = advancePositions(mergedFrom, moved);
    if (written.length <= MAX_WRITTEN_OUT) return { mergedFrom: written };
  }
  const presentNames = new Set([...nodeNames, ...moved.map(({ nodeName }) => nodeName)]);
  const { present, shared } = hashNodes(presentNames, mergedFrom);
  const isShared = ({ nodeName }: MergePosition): boolean => shared.has(hashOf(nodeName));
  const cursors = unpack(mergedFromPacked ?? '');
  if (recent !== undefined) {
    const absent = new Set(
      Array.from(recent.keys())
        .filter((name) => !presentNames.has(name))
        .map(hashOf),
    );
    for (const node of cursors.keys()) if (!present.has(node) && !absent.has(node)) cursors.delete(node);
  }
  const keptWritten = advancePositions(mergedFrom.filter(isShared), moved.filter(isShared));
  for (const each of [...mergedFrom, ...moved]) {
    const [node, source] = [hashOf(each.nodeName), hashOf(sequenceKey(each))];
    if (shared.has(node)) continue;
    const known = cursors.get(node) ?? [];
    const sequence = Math.max(each.sequence, known.find((cursor) => cursor.source === source)?.sequence ?? 0);
    const others = known.filter((cursor) => cursor.source !== source);
    cursors.set(node, [{ source, sequence }, ...others].slice(0, MAX_PER_NODE_HASH));
  }
  let entries = Array.from(cursors).flatMap(([node, own]) =>
    own.map((cursor, age) => ({ node, age, ...cursor })),
  );
  if (entries.length > MAX_PACKED) {
    const rankOf = ({ node, age }: PackedEntry): number => {
      // Any entry of a shared hash can be the current cursor of one of its nodes.
      if (shared.has(node)) return 0;
      return present.has(node) ? age : age + MAX_PER_NODE_HASH;
    };
    entries = entries.sort((one, other) => rankOf(one) - rankOf(other)).slice(0, MAX_PACKED);
  }
  return { mergedFrom: keptWritten, mergedFromPacked: pack(entries) };
}

/**
 * `present`: the hashes of the present nodes. `shared`: the hashes that two nodes have, of which one may be absent for
 * now.
 */
function hashNodes(
  presentNames: ReadonlySet<string>,
  written: readonly MergePosition[],
): { readonly present: ReadonlySet<number>; readonly shared: ReadonlySet<number> } {
  const present = new Set<number>();
  const shared = new Set<number>();
  for (const name of presentNames) {
    const node = hashOf(name);
    if (present.has(node)) shared.add(node);
    present.add(node);
  }
  for (const { nodeName } of written) {
    const node = hashOf(nodeName);
    if (!presentNames.has(nodeName) && present.has(node)) shared.add(node);
  }
  return { present, shared };
}

function pack(entries: readonly PackedEntry[]): string {
  const bytes: number[] = [];
  let previous = 0;
  for (const { node, source, sequence } of entries.toSorted(
    (one, other) => one.node - other.node || one.age - other.age,
  )) {
    bytes.push(
      ...toVarint(node - previous),
      source >> 16,
      (source >> 8) & 255,
      source & 255,
      ...toVarint(sequence),
    );
    previous = node;
  }
  return Buffer.from(bytes).toString('base64');
}

function unpack(text: string): PackedCursors {
  const bytes = Buffer.from(text, 'base64');
  const cursors: PackedCursors = new Map();
  let node = 0;
  for (let at = 0; at < bytes.length;) {
    const difference = readVarint(bytes, at);
    const sequence = difference && readVarint(bytes, difference.end + HASH_BYTES);
    if (difference === undefined || sequence === undefined)
      throw new Error('status.mergedFromPacked is truncated or has an invalid number; remove it');
    node += difference.value;
    const source = bytes.readUIntBE(difference.end, HASH_BYTES);
    cursors.set(node, [...(cursors.get(node) ?? []), { source, sequence: sequence.value }]);
    at = sequence.end;
  }
  return cursors;
}

/** 24 bits. */
export function hashOf(text: string): number {
  return Number.parseInt(hash('sha256', text).slice(0, 2 * HASH_BYTES), 16);
}
