// Stores each path once, because most policies list the same paths.

import type { Steps } from '@runtime-enforcer/api/base/steps';
import { executablePathBytes, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { ContainerRules } from '@runtime-enforcer/api/resources/container-rules';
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
  /** The path with one character for each of its bytes. */
  latin1(number: number): string;
  readonly size: number;
}

interface Interned {
  readonly text: ExecutablePath;
  readonly latin1: string;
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
      const latin1 = PLAIN.test(text) ? text : Buffer.from(executablePathBytes(text)).toString('latin1');
      const number = unused.pop() ?? paths.length;
      paths[number] = { text, latin1, uses: 1 };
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
    byteLength: (number) => at(number).latin1.length,
    latin1: (number) => at(number).latin1,
    get size() {
      return numbers.size;
    },
  };
}

/** The sharing cache is cleared at this size. */
const MAX_PATHS = 100_000;

export type PathSharing = (policy: WorkloadPolicy) => Steps<WorkloadPolicy>;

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

  return function* (policy) {
    const rulesByContainer = new Map<string, ContainerRules>();
    for (const [container, { executables, ...rules }] of policy.spec.rulesByContainer) {
      yield;
      const allowed = executables.allowed.map(share);
      rulesByContainer.set(Buffer.from(container).toString(), {
        ...rules,
        executables: { ...executables, allowed },
      });
    }
    return { ...policy, spec: { ...policy.spec, rulesByContainer } };
  };
}
