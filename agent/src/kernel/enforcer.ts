import type { RedactedArguments } from '@runtime-enforcer/api/credentials/redaction';
import type { ExecFacts, ViolationReason } from '@runtime-enforcer/api/resources/violation';
import type { BoundContainer } from '../base/bound-container.ts';
import type { FileChecks } from './file-checks.ts';
import type { KernelMaps } from './maps.ts';
import type { NodeSettings, Override } from './node-settings.ts';

export interface EnforcerAttachment {
  readonly programs: readonly string[];
  readonly kind: 'lsm' | 'fmod_ret' | 'fmod_ret+copies';
  readonly reason: string;
  /** Set where an exec can pass unchecked: what it means and what to do. */
  readonly degraded?: string;
  readonly kernel: string;
  readonly pathBytesMax: number;
  /**
   * `fresh`: nothing was pinned. `adopted`: the previous agent's maps and links are kept. `replaced`: the
   * program is new, and possibly the maps, see {@link KernelEnforcer.commit}.
   */
  readonly adopted: 'fresh' | 'adopted' | 'replaced';
}

/** The values of the API's `ExecOrigin` that the kernel reports. */
export type KernelOrigin = 'entrypoint' | 'exec' | 'unknown';

/** Links an event to the count of its repeats. */
export type RecordKey = string & { readonly recordKey: unique symbol };

/** The first exec of its kind. Repeats are counted, see {@link SeenEntry}. */
export interface ExecEvent extends Omit<ExecFacts, 'reason'> {
  readonly kind: 'learned' | 'violation';
  readonly key: RecordKey;
  /** Unix epoch, in milliseconds. */
  readonly timeMs: number;
  readonly slot: number;
  readonly generation: number;
  readonly cgroupId: bigint;
  /** Undefined if the container ended long ago or under the previous agent. */
  readonly container: BoundContainer | undefined;
  /** A copy of the raw bytes. In a violation, not always a valid allow-list path. */
  readonly path: Uint8Array;
  readonly arguments?: RedactedArguments;
  /** Undefined for `learned`. */
  readonly mode: 'monitor' | 'protect' | undefined;
  /** Undefined for a `learned` file of the container. */
  readonly reason: ViolationReason | undefined;
  /** The executable is a host file, and `path` is its path on the host. */
  readonly foreignRoot?: true;
  readonly origin: KernelOrigin;
  /** In the node's pid namespace, as `parentPid`; 0 for a process that is not in it. */
  readonly pid: number;
  readonly parentPid: number;
  readonly uid: number;
  /** Command names are chosen by tenants; unprintable bytes are written `\xHH`. */
  readonly command: string;
  readonly parentCommand: string;
}

/** How often one kind of record has occurred, the first time included. */
export interface SeenEntry {
  readonly key: RecordKey;
  readonly slot: number;
  readonly generation: number;
  readonly container: BoundContainer | undefined;
  readonly pathHash: bigint;
  readonly mode: 'monitor' | 'protect' | undefined;
  readonly reason: ViolationReason | undefined;
  /** It counts another use of the file than its exec. */
  readonly isLoad?: true;
  readonly count: bigint;
  /** Unix epoch, in milliseconds. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** Receives the records of the ring buffers, by kind. */
export interface ExecEventHandlers {
  violation(events: readonly ExecEvent[]): void;
  learned(events: readonly ExecEvent[]): void;
  /** Called with the size of a batch whose decoding or handling threw an error. */
  failed(count: number): void;
}

export type ContainerLookup = (slot: number, generation: number) => BoundContainer | undefined;

/** The attached BPF program and its maps. */
export interface KernelEnforcer {
  readonly attachment: EnforcerAttachment;
  readonly maps: KernelMaps;
  readonly fileChecks: FileChecks;
  /** Exact counts since the maps were made, by outcome name such as `denied`. Rejects with a NativeError. */
  outcomes(): Promise<Readonly<Record<string, bigint>>>;
  /** How often the kernel skipped an agent program; on `fmod_ret` each may be an exec that passed. */
  recursionMisses(): bigint;
  /** The same by program, without the skips of file checks that only learning needed. */
  missesByProgram(): ReadonlyMap<string, bigint>;
  /** Exact totals of the slot's current container, even if records were dropped. */
  containerTotals(slot: number): { readonly violations: bigint; readonly learned: bigint };
  /** Returns at least the entries changed since the last call, and all at first. The map evicts by LRU. */
  seen(lookup: ContainerLookup): Promise<readonly SeenEntry[]>;
  /** Deletes a counter, so that its next occurrence sends a record again. Throws a NativeError. */
  forgetSeen(key: RecordKey): void;
  /** Call once, when containers can be looked up. Buffered records are delivered first. */
  startEvents(lookup: ContainerLookup, handlers: ExecEventHandlers): void;
  /** Leaves further records in the ring buffers, for the next agent. */
  stopEvents(): Promise<void>;
  /**
   * Calls `handler` when a slot has a new violation or learned exec, and not again for that slot until {@link rearm}. Call it once,
   * and read all slots afterwards.
   */
  onMarked(handler: (slot: number) => void): Promise<void>;
  /** Call before reading the slot's counters. Throws a NativeError. */
  rearm(slot: number): void;
  /** False after an operator has released the node. */
  attached(): Promise<boolean>;
  /** Returns the problem if the kernel does not call the program. Rejects if the test exec fails. */
  selfTest(): Promise<string | undefined>;
  readonly settings: NodeSettings;
  override(): Override;
  setOverride(override: Override): void;
  /** True while the old maps are still in effect. */
  readonly pending: boolean;
  /** Activates pending maps once they are filled. The program is replaced without a gap. */
  commit(): Promise<void>;
  /** Without `release`, the pinned program continues to enforce. */
  stop(options: { readonly release: boolean }): Promise<void>;
}
