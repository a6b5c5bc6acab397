// Saves memory by storing each path only once, because policies often list the same paths.

import type { Steps } from '@runtime-enforcer/api/base/steps';
import { executablePathBytes, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { ContainerRules } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';

/** Matches a path of printable ASCII without a backslash. Such a path has no escape sequences to decode. */
const PLAIN = /^[ -[\]-~]*$/;

/** Gives each distinct path a number and a reference count. Allow-lists store these numbers instead of strings. */
export interface PathInterner {
  /** Adds a reference and returns the path's number. */
  use(path: ExecutablePath): number;
  /** Gives back one reference to a path. After the last reference, the number may be given to another path. */
  release(number: number): void;
  text(number: number): ExecutablePath;
  byteLength(number: number): number;
  /** Returns the bytes of the path as a string with one character for each byte. */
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

/** The number of distinct paths at which the cache of {@link createPathSharing} is emptied. */
const MAX_PATHS = 100_000;

export type PathSharing = (policy: WorkloadPolicy) => Steps<WorkloadPolicy>;

/**
 * Returns a function that replaces equal `allowed` paths in the `rulesByContainer` of parsed policies with one shared
 * string, to save memory. The shared string is a copy of the parsed one. The parsed string can be a substring of the
 * policy's source text, and V8 would then keep that whole text in memory.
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
