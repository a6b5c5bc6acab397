// The kernel in memory, which is asked about every container after every write to a map. An exec in flight may have found
// any slot that its container has had since the last grace period began, so those slots are asked too.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NativeMap } from '@runtime-enforcer/agent/kernel/native';
import { containerOf } from '@runtime-enforcer/agent/testing/kernel-answer-example';
import { MemoryKernel } from '../../harness/memory-cluster/memory-kernel.ts';
import { readBindings } from '../../harness/memory-cluster/rules-in-maps.ts';
import { ATTEMPTS, CAPACITY } from './versions.ts';

/** Longer than the agent takes to load a policy, so that a missing wait shows. */
const GRACE_TURNS = 30;

interface WatchedContainer {
  readonly name: string;
  readonly cgroupId: bigint;
  /** For each attempt, whether it must be denied. Undefined where the versions differ. */
  readonly expected: readonly (boolean | undefined)[];
}

export class WatchedKernel {
  /** Each wrong verdict, with the first write after which the kernel gave it. */
  readonly faults = new Map<string, string>();
  readonly #kernel = new MemoryKernel(CAPACITY);
  readonly maps = this.#kernel.maps;
  /** The slots of each container, with the last write after which an exec could find them. Slot 0 stands for none. */
  readonly #watched = new Map<WatchedContainer, Map<number, number>>();
  /** The verdicts under each set of words, until an allow-list is written. */
  readonly #denials = new Map<string, boolean[]>();
  #writes = 0;

  constructor() {
    const { allowed, ...others } = this.maps;
    for (const map of [...Object.values(others), ...allowed.map((table) => table.map)]) this.#intercept(map);
  }

  readonly waitForReaders = async (): Promise<void> => {
    const begin = this.#writes;
    for (let turn = 0; turn < GRACE_TURNS; turn++) await nextTurn();
    for (const slots of this.#watched.values())
      for (const [slot, lastFound] of slots) if (lastFound < begin) slots.delete(slot);
  };

  watch(container: WatchedContainer): void {
    const slots = new Map<number, number>();
    this.#watched.set(container, slots);
    this.#check(container, slots, 'its start');
  }

  stop(): void {
    this.#watched.clear();
  }

  denialsOf(cgroupId: bigint): boolean[] {
    return this.#denialsIn(containerOf(this.maps, cgroupId)?.slot ?? 0);
  }

  #denialsIn(slot: number): boolean[] {
    const bindings = readBindings(this.maps, slot)?.bindings ?? [];
    const key = JSON.stringify(bindings.map(({ role, word, mode }) => [role, word, mode]));
    const denials =
      this.#denials.get(key) ??
      ATTEMPTS.map((attempt) => this.#kernel.decideBy(bindings, attempt).verdict === 'denied');
    this.#denials.set(key, denials);
    return denials;
  }

  #check({ name, cgroupId, expected }: WatchedContainer, slots: Map<number, number>, event: string): void {
    const current = containerOf(this.maps, cgroupId)?.slot ?? 0;
    slots.set(current, this.#writes);
    for (const slot of slots.keys()) {
      for (const [index, isDenied] of this.#denialsIn(slot).entries()) {
        if (expected[index] !== !isDenied) continue;
        const exec = `${ATTEMPTS[index]?.command?.join(' ')}${slot === current ? '' : ', in flight,'}`;
        const fault = `${name}: ${exec} ${isDenied ? 'is denied' : 'runs'}`;
        if (!this.faults.has(fault)) this.faults.set(fault, `after ${event}`);
      }
    }
  }

  #intercept(map: NativeMap): void {
    const original = { ...map };
    const holdsLists = map === this.maps.shellTables || this.maps.allowed.some((table) => table.map === map);
    const checked = <T>(result: T): T => {
      this.#writes++;
      if (holdsLists) this.#denials.clear();
      for (const [container, slots] of this.#watched)
        this.#check(container, slots, `write ${this.#writes}, to ${map.name}`);
      return result;
    };
    map.update = (...args) => {
      original.update(...args);
      checked(undefined);
    };
    map.delete = (key) => checked(original.delete(key));
    map.updateMany = (...args) => original.updateMany(...args).finally(() => checked(undefined));
    map.deleteMany = (...args) => original.deleteMany(...args).then(checked);
  }
}
