// Counts the violations of all containers, separately for each policy. A new violation is reported at once if there is
// room to track it, and its repeats are reported when the kernel's counters are read.

import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { policyAt, type BoundContainer } from '../base/bound-container.ts';
import type { ExecEvent, KernelEnforcer, SeenEntry } from '../kernel/enforcer.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { ContainerViolations, toContainerFields, type ViolationSource } from './container-violations.ts';
import type { NodeViolation } from './node-violation.ts';
import type { Occurrence } from './occurrence.ts';

/** How long a container is still tracked after its end, because its last events can arrive late. */
const ENDED_GRACE_MS = 15_000;

/** The violations of one policy in one container. */
interface Tracked {
  readonly violations: ContainerViolations;
  slot: number;
  generation: number;
  /**
   * The kernel's total of violations, `slotTotal`, starts again from zero each time that the container is bound again.
   * This is the sum of the totals from the earlier bindings.
   */
  previousTotal: bigint;
  slotTotal: bigint;
}

export interface ViolationTracker {
  events(events: readonly ExecEvent[]): void;
  /**
   * Adds violations by programs that were already running when their container was bound. `slot` is the index in the
   * `containers` map that identifies the violated policy.
   */
  addRunning(container: BoundContainer, slot: number, occurrences: readonly Occurrence[]): void;
  /**
   * Updates the violations of one policy in one container from the counters that were just read from the kernel.
   * @param slot the index in the BPF map `containers` that stands for this container and policy
   * @param total the kernel's count of all violations at that index. Read it before `seen`.
   * @param seen the counters of individual violations that have changed
   */
  addCounters(container: BoundContainer, slot: number, total: bigint, seen: readonly SeenEntry[]): void;
  /** Finishes one pass over the kernel's counters. Containers that are not in `presentIds` are treated as ended. */
  endScan(presentIds: ReadonlySet<string>): void;
  /** Restores the violations that the previous agent saved, so that their counts continue. Call it before `events`. */
  recover(violations: Iterable<NodeViolation>): void;
}

export function createViolationTracker(options: {
  nodeName: string;
  /** Called with each violation that is new, or whose count has changed. */
  write: (violation: NodeViolation) => void;
  source?: ViolationSource;
  log: Logger;
  counters: AgentCounters;
  /** Returns the current time, in milliseconds since 1970. */
  now?: () => number;
  /** Returns the time of a monotonic clock, in milliseconds. */
  monotonicMs?: () => number;
  /** Called when no more violations of a container can follow. */
  onEnded?: (containerId: string) => void;
}): ViolationTracker {
  const { nodeName, write, log, counters, now = Date.now, onEnded } = options;
  const { monotonicMs = () => performance.now() } = options;
  const tracked = new Map<
    string,
    { readonly byPolicy: Map<string, Tracked>; endedAtMs: number | undefined }
  >();
  const recovered = new Map<string, NodeViolation[]>();

  const track = (container: BoundContainer, slot: number): Tracked => {
    const { containerId } = container;
    const { key: policy = '', generation = 0 } = policyAt(container, slot) ?? {};
    const fields = toContainerFields(container, policy, nodeName);
    const policies = tracked.getOrInsertComputed(containerId, () => ({
      byPolicy: new Map<string, Tracked>(),
      endedAtMs: undefined,
    }));
    let known = policies.byPolicy.get(policy);
    if (known === undefined) {
      const violations = new ContainerViolations(fields, options.source);
      for (const violation of recovered.get(containerId) ?? [])
        if (violation.policyName === fields.policyName) violations.recover(violation);
      known = { violations, slot, generation, previousTotal: 0n, slotTotal: 0n };
      policies.byPolicy.set(policy, known);
    }
    known.violations.container = fields;
    return known;
  };

  const flush = ({ violations }: Tracked): void => {
    for (const violation of violations.changed(new Date(now()).toISOString())) write(violation);
  };

  return {
    events(events) {
      const changed = new Set<Tracked>();
      for (const event of events) {
        counters.add('events_violation');
        const { container } = event;
        if (container === undefined) {
          counters.add('events_without_container');
          const { slot, generation, pid, command } = event;
          log.warn({ slot, generation, pid, command }, 'dropped a violation record of an unknown container');
          continue;
        }
        const known = track(container, event.slot);
        const result = known.violations.event(event);
        if (result === 'new') changed.add(known);
        if (result === 'over quota') counters.add('violations_over_quota');
      }
      for (const known of changed) flush(known);
    },
    addRunning(container, slot, occurrences) {
      if (occurrences.length === 0) return;
      const known = track(container, slot);
      for (const occurrence of occurrences) known.violations.found(occurrence);
      flush(known);
    },
    addCounters(container, slot, total, seen) {
      const { containerId } = container;
      const { key: policy = '', generation = 0 } = policyAt(container, slot) ?? {};
      // A container whose total is 0 is normally skipped. But if violations were saved for it before the agent
      // restarted, a total of 0 shows that the kernel has started counting again. That must be recorded now, so that
      // the kernel's later totals are added to the saved counts.
      const isInherited = container.state === 'enforced' && recovered.has(containerId);
      if (total === 0n && !isInherited && tracked.get(containerId)?.byPolicy.has(policy) !== true) return;
      const known = track(container, slot);
      if (known.slot !== slot || known.generation !== generation) {
        known.previousTotal += known.slotTotal;
        known.slot = slot;
        known.generation = generation;
        known.slotTotal = 0n;
      }
      if (total > known.slotTotal) known.slotTotal = total;
      known.violations.counts(
        seen.filter(({ mode }) => mode !== undefined),
        known.previousTotal + known.slotTotal,
      );
      flush(known);
    },
    endScan(presentIds) {
      for (const [containerId, known] of tracked) {
        if (presentIds.has(containerId)) {
          known.endedAtMs = undefined;
          continue;
        }
        known.endedAtMs ??= monotonicMs();
        for (const each of known.byPolicy.values()) {
          each.violations.counts([], 0n);
          flush(each);
        }
        if (monotonicMs() - known.endedAtMs < ENDED_GRACE_MS) continue;
        tracked.delete(containerId);
        recovered.delete(containerId);
        onEnded?.(containerId);
      }
      // A container that has saved violations but is no longer present ended while no agent was running.
      for (const containerId of recovered.keys()) {
        if (presentIds.has(containerId) || tracked.has(containerId)) continue;
        recovered.delete(containerId);
        onEnded?.(containerId);
      }
    },
    recover(violations) {
      for (const violation of violations) {
        recovered.getOrInsert(violation.containerId, []).push(violation);
      }
    },
  };
}

export function createViolationSource(parts: {
  readonly enforcer: Pick<KernelEnforcer, 'forgetSeen' | 'override'>;
  /** Returns the latest valid version of the policy with this `namespace/name`. */
  readonly policy: (key: string) => WorkloadPolicy | undefined;
  readonly counters: AgentCounters;
}): ViolationSource {
  const { enforcer, policy, counters } = parts;
  return {
    resend(key) {
      try {
        enforcer.forgetSeen(key);
      } catch {
        counters.add('flush_failures');
      }
    },
    action(fields) {
      const { namespace, policyName: name } = fields;
      if (enforcer.override() === 'monitor') return 'monitor';
      const spec = policy(toPolicyKey({ namespace, name }))?.spec;
      return spec && rulesForRecord(spec, fields, Date.now()).mode;
    },
  };
}
