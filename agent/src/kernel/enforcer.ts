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
  /** Set if the kernel can skip the check on this node. The text explains the risk and how to remove it. */
  readonly degraded?: string;
  readonly kernel: string;
  readonly pathBytesMax: number;
  /**
   * What the agent did with the BPF program that it found on the node.
   * - `fresh`: there was none.
   * - `adopted`: the previous agent's program and maps are kept.
   * - `replaced`: the program is new, and the maps may be new too; see {@link KernelEnforcer.commit}.
   */
  readonly adopted: 'fresh' | 'adopted' | 'replaced';
}

/** The values of the API's `ExecOrigin` that the kernel reports. */
export type KernelOrigin = 'entrypoint' | 'exec' | 'unknown';

/**
 * Identifies a counter in the BPF map `seen`. The kernel sends an {@link ExecEvent} for the first occurrence of an
 * exec, and counts the repeats in a {@link SeenEntry}. Both have the same key.
 */
export type RecordKey = string & { readonly recordKey: unique symbol };

/**
 * A violation or a learned exec, as the BPF program reports it. The kernel sends an event only for the first
 * occurrence, and counts identical execs in a {@link SeenEntry}.
 */
export interface ExecEvent extends Omit<ExecFacts, 'reason'> {
  readonly kind: 'learned' | 'violation';
  readonly key: RecordKey;
  /** The time of the exec, in milliseconds since 1970. */
  readonly timeMs: number;
  readonly slot: number;
  readonly generation: number;
  readonly cgroupId: bigint;
  /**
   * The container that made the exec. It is undefined if the container ended long ago, or before this agent started.
   */
  readonly container: BoundContainer | undefined;
  /**
   * The raw bytes of the executable's path. In a violation, the path can be one that no allow-list could contain, for
   * example because it is too long.
   */
  readonly path: Uint8Array;
  readonly arguments?: RedactedArguments;
  /** The mode of the violated policy. Undefined for a learned exec. */
  readonly mode: 'monitor' | 'protect' | undefined;
  /** Why the exec is not allowed. It is undefined for a learned exec of an ordinary file of the container. */
  readonly reason: ViolationReason | undefined;
  /** The executable is a host file, and `path` is its path on the host. */
  readonly foreignRoot?: true;
  readonly origin: KernelOrigin;
  /** The process ID in the node's PID namespace, or 0 if the process is outside it. The same holds for `parentPid`. */
  readonly pid: number;
  readonly parentPid: number;
  readonly uid: number;
  /**
   * The name of the process (`comm`). The container can choose it freely, so unprintable bytes are written as `\xHH`.
   */
  readonly command: string;
  readonly parentCommand: string;
}

/** The kernel's counter of identical execs in one container. The count includes the first occurrence. */
export interface SeenEntry {
  readonly key: RecordKey;
  readonly slot: number;
  readonly generation: number;
  readonly container: BoundContainer | undefined;
  readonly pathHash: bigint;
  readonly mode: 'monitor' | 'protect' | undefined;
  readonly reason: ViolationReason | undefined;
  /** Set if the file was not executed, but used as an interpreter, a library or a script. */
  readonly isLoad?: true;
  readonly count: bigint;
  /** The time of the first occurrence, in milliseconds since 1970. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** The callbacks that receive the violations and the learned execs which the BPF program reports. */
export interface ExecEventHandlers {
  violation(events: readonly ExecEvent[]): void;
  learned(events: readonly ExecEvent[]): void;
  /** Called with the number of events in a batch that could not be decoded or handled. */
  failed(count: number): void;
}

export type ContainerLookup = (slot: number, generation: number) => BoundContainer | undefined;

/** The attached BPF program and its maps. */
export interface KernelEnforcer {
  readonly attachment: EnforcerAttachment;
  readonly maps: KernelMaps;
  readonly fileChecks: FileChecks;
  /**
   * Returns how often each outcome, such as `denied`, has occurred since the BPF maps were created. Rejects with a
   * NativeError.
   */
  outcomes(): Promise<Readonly<Record<string, bigint>>>;
  /**
   * Returns how often the kernel skipped one of the agent's BPF programs. With the `fmod_ret` attachment, each skip may
   * be an exec that ran unchecked.
   */
  recursionMisses(): bigint;
  /**
   * Returns how often the kernel skipped each BPF program. A skip is not counted if the program was attached only for
   * learning at that time.
   */
  missesByProgram(): ReadonlyMap<string, bigint>;
  /**
   * Returns the totals of the container at this index of the `containers` map. They are exact even if events were lost.
   */
  containerTotals(slot: number): { readonly violations: bigint; readonly learned: bigint };
  /**
   * Returns the counters of repeated execs. The first call returns all counters, and later calls return at least those
   * that have changed. When the `seen` map is full, the kernel evicts the least recently used counter.
   */
  seen(lookup: ContainerLookup): Promise<readonly SeenEntry[]>;
  /** Deletes a counter, so that the kernel sends an event again when that exec recurs. Throws a NativeError. */
  forgetSeen(key: RecordKey): void;
  /**
   * Starts delivering events to `handlers`, beginning with those that are already buffered. Call this method once, as
   * soon as `lookup` knows the running containers.
   */
  startEvents(lookup: ContainerLookup, handlers: ExecEventHandlers): void;
  /** Stops delivering events. Later events stay in the ring buffers, where the next agent reads them. */
  stopEvents(): Promise<void>;
  /**
   * Calls `handler` with a container's index in the `containers` map when the container's counters change. The handler
   * is not called again for that index until {@link rearm}. Call this method only once. Afterwards, read the counters
   * of all containers, because `handler` may not be called for changes from before.
   */
  onMarked(handler: (slot: number) => void): Promise<void>;
  /**
   * Re-enables the {@link onMarked} notification for one container. Call it before reading the container's counters, so
   * that no change is missed. Throws a NativeError.
   */
  rearm(slot: number): void;
  /** Returns whether the BPF program is still attached. It is not after someone has run `agent release` on the node. */
  attached(): Promise<boolean>;
  /**
   * Runs a test exec, and returns a description of the problem if the kernel did not call the BPF program for it.
   * Rejects if the test exec itself fails.
   */
  selfTest(): Promise<string | undefined>;
  readonly settings: NodeSettings;
  override(): Override;
  setOverride(override: Override): void;
  /**
   * True if the agent had to create new BPF maps that are not in effect yet. The kernel enforces the previous agent's
   * maps until {@link commit} is called.
   */
  readonly pending: boolean;
  /** Switches to the new maps after they have been filled. Execs are checked throughout the switch. */
  commit(): Promise<void>;
  /** Stops reading from the kernel and closes the maps. The BPF program keeps enforcing unless `release` is true. */
  stop(options: { readonly release: boolean }): Promise<void>;
}
