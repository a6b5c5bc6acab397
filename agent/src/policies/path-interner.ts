import { executablePathBytes, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';

/** Printable ASCII without escapes needs no decoding. */
const PLAIN = /^[ -[\]-~]*$/;

/** Stores each path once, with a reference count. Allow-lists hold the numbers. */
export interface PathInterner {
  /** Adds a reference and returns the path's number. */
  use(path: ExecutablePath): number;
  /** The number is reused after its last release. */
  release(number: number): void;
  text(number: number): ExecutablePath;
  byteLength(number: number): number;
  write(number: number, into: Buffer, offset: number): void;
  readonly size: number;
}

interface Interned {
  readonly text: ExecutablePath;
  readonly byteLength: number;
  /** Undefined for a plain path. */
  readonly bytes: Uint8Array | undefined;
  uses: number;
}

export function createPathInterner(): PathInterner {
  const numbers = new Map<ExecutablePath, number>();
  const paths: (Interned | undefined)[] = [];
  const unused: number[] = [];

  const at = (number: number): Interned => {
    const path = paths[number];
    if (path === undefined) throw new RangeError(`no path has the number ${number}`);
    return path;
  };

  return {
    use(text) {
      const known = numbers.get(text);
      if (known !== undefined) {
        at(known).uses++;
        return known;
      }
      const bytes = PLAIN.test(text) ? undefined : executablePathBytes(text);
      const number = unused.pop() ?? paths.length;
      paths[number] = { text, byteLength: bytes?.length ?? text.length, bytes, uses: 1 };
      numbers.set(text, number);
      return number;
    },
    release(number) {
      const path = at(number);
      path.uses--;
      if (path.uses > 0) return;
      numbers.delete(path.text);
      paths[number] = undefined;
      unused.push(number);
    },
    text: (number) => at(number).text,
    byteLength: (number) => at(number).byteLength,
    write(number, into, offset) {
      const { text, bytes } = at(number);
      if (bytes === undefined) into.write(text, offset, 'latin1');
      else into.set(bytes, offset);
    },
    get size() {
      return numbers.size;
    },
  };
}

/** The sharing cache is cleared at this size. */
const MAX_PATHS = 100_000;

export type PathSharing = (policy: WorkloadPolicy) => WorkloadPolicy;

/**
 * Deduplicates the strings of parsed policies, most of which list the same paths. Strings are copied, because a V8
 * substring retains the whole source text.
 */
export function createPathSharing(): PathSharing {
  let known = new Map<string, ExecutablePath>();

  const share = (path: ExecutablePath): ExecutablePath => {
    const first = known.get(path);
    if (first !== undefined) return first;
    if (known.size >= MAX_PATHS) known = new Map();
    const own = Buffer.from(path).toString() as ExecutablePath;
    known.set(own, own);
    return own;
  };

  return (policy) => {
    const rulesByContainer = new Map(
      Array.from(policy.spec.rulesByContainer, ([container, { executables, ...rules }]) => [
        Buffer.from(container).toString(),
        { ...rules, executables: { ...executables, allowed: executables.allowed.map(share) } },
      ]),
    );
    return { ...policy, spec: { ...policy.spec, rulesByContainer } };
  };
}
