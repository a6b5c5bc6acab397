import { redactArguments } from '@runtime-enforcer/api/credentials/redaction';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import type { PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { ownPolicy, type BoundContainer, type ContainerState } from '../base/bound-container.ts';
import {
  PolicyNotReadyError,
  type ContainerBinder,
  createReport,
  type LateContainer,
} from '../containers/container-binder.ts';
import { SandboxedRuntimeError } from '../containers/sandboxed-runtime.ts';
import { createImplicitPolicies } from '../containers/container-policies.ts';
import type { RunningProgram } from '../containers/running-programs.ts';
import type { ExecEvent, KernelEnforcer, RecordKey, SeenEntry } from '../kernel/enforcer.ts';
import { deliverExecEvents } from '../kernel/exec-record.ts';
import type { Override } from '../kernel/node-settings.ts';
import type { AgentCounters } from '../base/metrics.ts';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { type PolicyState, PolicyStateMap } from '../policies/policy-state.ts';
import type { KernelReadings } from '../containers/kernel-bindings.ts';
import type { LoadedPolicies } from '../policies/policy-table.ts';

/** An in-memory kernel side. It binds every container and checks nothing; tests supply the kernel's events. */
export interface FakeKernel {
  readonly enforcer: KernelEnforcer;
  readonly table: LoadedPolicies;
  readonly binder: ContainerBinder;
  /** As what was bound asks for. */
  readonly readings: KernelReadings;
  /** Holds no container. */
  readonly tree: { readonly root: string };
  /** Policies in the order of their loading. */
  readonly applied: WorkloadPolicy[];
  readonly removed: string[];
  readonly commits: { count: number };
  /** What `running` finds, by container id. */
  readonly programs: Map<string, readonly RunningProgram[]>;
  /** What `bind` rejects with, by container name. */
  readonly bindErrors: Map<string, Error>;
  /** Containers in which no process is left, by id. */
  readonly ended: Set<string>;
  /** Names of containers that the kernel cannot identify. */
  readonly unidentifiable: Set<string>;
  /** Why a policy fails, by `namespace/name`. */
  readonly policyErrors: Map<string, string>;
  readonly totals: Map<number, bigint>;
  seen: SeenEntry[];
  attached: boolean;
  /** What a self-test finds. */
  notCalled: string | undefined;
  /** Whether the initial set of policies is complete. */
  completed: boolean;
  deliver(events: readonly ExecEvent[]): void;
}

export function createFakeKernel(): FakeKernel {
  const containers = new Map<string, BoundContainer>();
  const states = new PolicyStateMap();
  let identify: Parameters<ContainerBinder['identifyBy']>[0] | undefined;
  const replacementListeners: ((previous: BoundContainer) => void)[] = [];
  let slots = 0;
  let override: Override = 'none';
  let onBatch: ((events: readonly ExecEvent[]) => void) | undefined;

  const stateOf = (policy: string | undefined): ContainerState => {
    if (policy === undefined) return 'learning';
    return states.get(policy)?.state === 'ready' ? 'enforced' : 'waiting';
  };
  const put = (pod: NriPodSandbox, container: NriContainer): BoundContainer => {
    const label = pod.labels.get(POLICY_LABEL);
    const policy = label === undefined || label === '' ? undefined : (`${pod.namespace}/${label}` as const);
    const known = containers.get(container.id);
    if (known !== undefined) return known;
    const described = fakeContainer({
      slot: ++slots,
      podUid: pod.uid,
      containerId: container.id,
      containerName: container.name,
      podName: pod.name,
      namespace: pod.namespace,
      labels: pod.labels,
      image: container.image,
      workload: workloadFromPod(pod.name, pod.labels),
      state: stateOf(policy),
      ...(policy !== undefined && { policy }),
    });
    const bound = { ...described, ...identify?.(described) };
    containers.set(container.id, bound);
    return bound;
  };
  const notReady = (policy: string): PolicyNotReadyError =>
    new PolicyNotReadyError(policy, 'unknown', `policy ${policy} is not loaded`);

  const fake: FakeKernel = {
    applied: [],
    removed: [],
    commits: { count: 0 },
    programs: new Map(),
    bindErrors: new Map(),
    ended: new Set(),
    unidentifiable: new Set(),
    policyErrors: new Map(),
    totals: new Map(),
    seen: [],
    attached: true,
    notCalled: undefined,
    completed: false,
    deliver: (events) => onBatch?.(events),
    tree: { root: '/nonexistent' },
    readings: {
      bindings: () => Promise.resolve(Array.from(containers.values(), fakeBinding)),
      presentCgroupId: ({ cgroupId }) => cgroupId,
    },
    table: {
      apply(policy) {
        const key = `${policy.metadata.namespace}/${policy.metadata.name}`;
        fake.applied.push(policy);
        const message = fake.policyErrors.get(key);
        let paths = 0;
        for (const { executables } of policy.spec.rulesByContainer.values())
          paths += executables.allowed.length;
        const state: PolicyState = {
          state: message === undefined ? 'ready' : 'failed',
          mode: policy.spec.mode,
          paths,
          digest: 'd',
          ...(message !== undefined && { message }),
        };
        states.set(key, state);
        return Promise.resolve(state);
      },
      reject(key, message) {
        const before = states.get(key) ?? ({ mode: 'monitor', paths: 0, digest: '' } as const);
        const state: PolicyState = { ...before, state: 'failed', message };
        states.set(key, state);
        return Promise.resolve(state);
      },
      remove(key) {
        fake.removed.push(key);
        states.delete(key);
        return Promise.resolve();
      },
      complete: () => void (fake.completed = true),
      followClock: () => false,
      state: (key) => states.get(key),
      states: () => states,
    },
    binder: {
      implicit: createImplicitPolicies(),
      onReplaced: (listener) => void replacementListeners.push(listener),
      async bind(pod, container) {
        await Promise.resolve();
        const error = fake.bindErrors.get(container.name);
        if (error !== undefined) throw error;
        const bound = put(pod, container);
        if (bound.state === 'waiting' || bound.state === 'refused') throw notReady(ownPolicy(bound) ?? '');
        return { state: bound.state, container: bound };
      },
      sandboxError: ({ runtimeHandler }) =>
        runtimeHandler === 'gvisor' ? new SandboxedRuntimeError(runtimeHandler, 'runsc') : undefined,
      refuse(pod, container) {
        const isIdentified = !fake.unidentifiable.has(container.name);
        const bound = put(pod, container);
        if (bound.state === 'waiting' && isIdentified)
          containers.set(container.id, { ...bound, state: 'refused' });
        return Promise.resolve(isIdentified);
      },
      settled: () => Promise.resolve(),
      hasVacated: () => false,
      hasEnded: (containerId) => Promise.resolve(fake.ended.has(containerId)),
      unbind(containerId) {
        const known = containers.get(containerId);
        if (known !== undefined) for (const listener of replacementListeners) listener(known);
        containers.delete(containerId);
        return Promise.resolve();
      },
      policyChanged(key) {
        const report = createReport();
        for (const container of containers.values()) {
          const isHeld = container.state !== 'waiting' && container.state !== 'refused';
          const policy = ownPolicy(container);
          if (policy !== key || isHeld) continue;
          const { policies: _waiting, ...facts } = container;
          const bound = fakeContainer({ ...facts, policy, state: stateOf(key) });
          containers.set(container.containerId, bound);
          if (container.state === 'waiting') report.boundLate.push(asLate(bound));
        }
        return Promise.resolve(report);
      },
      identifyBy(source) {
        identify = source;
      },
      identitiesChanged(containerIds) {
        for (const containerId of containerIds) {
          const known = containers.get(containerId);
          if (known !== undefined) containers.set(containerId, { ...known, ...identify?.(known) });
        }
        return Promise.resolve(createReport());
      },
      reconcile: (pods, reported) => fake.binder.bindRunning(pods, reported),
      verify: () => Promise.resolve(createReport()),
      bindRunning(pods, reported) {
        const before = new Set(containers.keys());
        const { boundLate, waiting } = createReport();
        for (const container of reported) {
          const pod = pods.find(({ id }) => id === container.podSandboxId);
          if (pod === undefined || before.has(container.id)) continue;
          const bound = put(pod, container);
          if (bound.state === 'waiting')
            waiting.push({ container: bound, error: notReady(ownPolicy(bound) ?? '') });
          else boundLate.push(asLate(bound));
        }
        return Promise.resolve({ ...createReport(), boundLate, waiting, kept: before.size });
      },
      running: (container) =>
        Promise.resolve({
          programs: fake.programs.get(container.containerId) ?? [],
          incomplete: false,
        }),
      containers: () => [...containers.values()],
      container: (containerId) => containers.get(containerId),
      lookup: (slot, generation) =>
        [...containers.values()].find((each) => each.slot === slot && each.generation === generation),
    },
    enforcer: {
      fileChecks: { require: () => undefined, reconcile: () => Promise.resolve() },
      attachment: {
        programs: ['check_lsm'],
        kind: 'lsm',
        reason: 'the BPF LSM is active.',
        kernel: '6.12.0',
        pathBytesMax: 4095,
        adopted: 'fresh',
      },
      // The agent never looks into the maps itself.
      maps: {} as KernelEnforcer['maps'],
      settings: {} as KernelEnforcer['settings'],
      outcomes: () => Promise.resolve({ allowed: 5n, denied: 2n }),
      recursionMisses: () => 0n,
      missesByProgram: () => new Map(),
      containerTotals: (slot) => ({ violations: fake.totals.get(slot) ?? 0n, learned: 0n }),
      seen: () => Promise.resolve(fake.seen),
      startEvents(_lookup, handlers) {
        onBatch = (events) => deliverExecEvents(events, handlers);
      },
      stopEvents() {
        onBatch = undefined;
        return Promise.resolve();
      },
      forgetSeen: () => undefined,
      onMarked: () => Promise.resolve(),
      rearm: () => undefined,
      attached: () => Promise.resolve(fake.attached),
      selfTest: () => Promise.resolve(fake.notCalled),
      override: () => override,
      setOverride(value) {
        override = value;
      },
      pending: false,
      commit() {
        fake.commits.count++;
        return Promise.resolve();
      },
      stop: () => Promise.resolve(),
    },
  };
  return fake;
}

function fakeBinding({ cgroupId, slot, generation, mountNamespace, policyId, state }: BoundContainer) {
  return {
    cgroupId,
    slot,
    generation,
    mountNamespace,
    policyId,
    indexed: true,
    slotCgroupId: cgroupId,
    learning: state === 'learning',
    mode: 'protect' as const,
    namespaceIndexed: true,
    further: [],
  };
}

/** The fields of an example container. `policy` stands for a named policy in its first slot. */
export type ExampleFields = Partial<BoundContainer> & { readonly policy?: PolicyKey };

/** A container as it is after binding. */
export function fakeContainer({ policy, ...more }: ExampleFields = {}): BoundContainer {
  const { state = 'enforced', slot = 1, generation = 1, policyId = 1 } = more;
  const place = { slot: state === 'waiting' || state === 'refused' ? 0 : slot, generation, policyId };
  return {
    slot: 1,
    generation: 1,
    policyId: 1,
    containerId: 'c1',
    containerName: 'main',
    podUid: 'u1',
    podName: 'web-1',
    namespace: 'shop',
    labels: new Map<string, string>(),
    image: 'shop/web:1',
    workload: { kind: 'Pod', name: 'web-1', truncated: false },
    cgroupId: 7n,
    cgroupPath: '/kubepods/c1',
    mountNamespace: 4_026_532_000,
    pid: 100,
    state,
    policies: policy === undefined ? [] : [{ role: 'named', key: policy, ...place, listed: true }],
    isLearned: state === 'learning',
    ...more,
  };
}

/** The container as it is reported if none of its policies has checked it yet. */
export function asLate(container: BoundContainer): LateContainer {
  return { ...container, latePolicies: container.policies.map(({ key }) => key) };
}

/** A record of the kernel about the first exec of its kind. */
export function fakeEvent(container: BoundContainer | undefined, more: Partial<ExecEvent> = {}): ExecEvent {
  const { slot = 9, generation = 1 } = container ?? {};
  return {
    kind: 'violation',
    key: fakeKey('1'),
    timeMs: 1_000,
    slot,
    generation,
    cgroupId: 7n,
    container,
    path: new TextEncoder().encode('/usr/bin/id'),
    mode: 'protect',
    reason: 'Unlisted',
    origin: 'exec',
    pid: 200,
    parentPid: 100,
    uid: 0,
    command: 'sh',
    parentCommand: 'runc',
    ...more,
  };
}

/** A count of the kernel, of the records with that key. */
export function fakeSeen(
  container: BoundContainer,
  key: string,
  count: bigint,
  more: Partial<SeenEntry> = {},
) {
  const { slot, generation } = container;
  const entry: SeenEntry = {
    key: fakeKey(key),
    slot,
    generation,
    container,
    pathHash: 1n,
    mode: 'protect',
    reason: 'Unlisted',
    count,
    firstMs: 1_000,
    lastMs: 2_000,
    ...more,
  };
  return entry;
}

export function fakeKey(text: string): RecordKey {
  return text as RecordKey;
}

/** Counts by name, and a log that keeps its lines. */
export function fakeReporting(): {
  counters: AgentCounters;
  log: Logger;
  lines: { level: string; message: string; fields: Readonly<Record<string, unknown>> }[];
} {
  const counts = new Map<string, number>();
  const lines: { level: string; message: string; fields: Readonly<Record<string, unknown>> }[] = [];
  const note = (level: string) => (fields: object, message: string) =>
    void lines.push({ level, message, fields: { ...fields } });
  return {
    counters: {
      add: (name, by = 1) => counts.set(name, (counts.get(name) ?? 0) + by),
      value: (name) => counts.get(name) ?? 0,
    },
    log: { debug: note('debug'), info: note('info'), warn: note('warn'), error: note('error') },
    lines,
  };
}

/** The arguments of an event, in a container without variables. Each character is one byte. */
export function fakeArguments(...command: readonly string[]): Pick<ExecEvent, 'arguments'> {
  const exec = { executablePath: command[0] ?? '', isCut: false, known: undefined };
  return redactArguments(Buffer.from(`${command.join('\0')}\0`, 'latin1'), exec);
}
