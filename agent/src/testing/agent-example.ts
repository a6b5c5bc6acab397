import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { expect, onTestFinished } from 'vitest';
import { ContainerSlots } from '../containers/container-slots.ts';
import { KernelBinder } from '../containers/kernel-binder.ts';
import { readSlot, slotsOf } from '../containers/slot-entry.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import { createNodeSettings } from '../kernel/node-settings.ts';
import { createPolicyApplier } from '../node/policy-applier.ts';
import { createRuntimeHandlers } from '../node/runtime-handlers.ts';
import { createPolicyTable } from '../policies/policy-table.ts';
import { startUnprivilegedContainer, type ExampleContainer } from './container-example.ts';
import { fakeReporting } from './fake-kernel.ts';
import { containerOf } from './kernel-answer-example.ts';
import { createMemoryMaps, NO_READERS } from './memory-maps.ts';
import { isListed, policyValueOf } from './policy-example.ts';

const PATHS = ['/web', '/base', '/all', '/cluster'];

export type ExampleAgent = Awaited<ReturnType<typeof createExampleAgent>>;

/** A default of the namespace `shop` that allows `/NAME`. */
export function defaultPolicy(name: string, year: number, spec: object = {}): WorkloadPolicy {
  const policy = policyWith(
    {},
    {
      rulesByContainer: {},
      defaultRules: { executables: { allowed: [`/${name}`] } },
      binding: { namespaceDefault: true },
      ...spec,
    },
  );
  return { ...policy, metadata: { ...policy.metadata, name, creationTimestamp: `${year}-01-01T00:00:00Z` } };
}

/** A container's own policy, its namespace's and the cluster's. */
export function examplePolicies() {
  const cluster = defaultPolicy('cluster', 2026, { binding: { allPods: true } });
  const labels = new Map([[CLUSTER_POLICY_LABEL, 'only-images']]);
  return {
    OWN: defaultPolicy('web', 2026, { binding: {} }),
    ALL: defaultPolicy('all', 2026, { binding: { allPods: true } }),
    CLUSTER: { ...cluster, metadata: { ...cluster.metadata, labels } },
  };
}

let cgroupRoot: string | undefined;

/** A directory that stands for the cgroup tree until the test has finished. */
function exampleCgroupRoot(): string {
  if (cgroupRoot !== undefined) return cgroupRoot;
  const root = mkdtempSync(join(tmpdir(), 'enforcer-cgroups-'));
  onTestFinished(() => {
    cgroupRoot = undefined;
    rmSync(root, { recursive: true });
  });
  cgroupRoot = root;
  return root;
}

/** As for a real cgroup, the id is the inode number of the directory. */
export function exampleCgroupId(directory: string): bigint {
  return statSync(directory, { bigint: true }).ino;
}

/** Starts a container that example agents can bind. It ends with the test. */
export function startContainer(name: string, labels: Record<string, string> = {}): ExampleContainer {
  const example = startUnprivilegedContainer(exampleCgroupRoot(), name, labels);
  onTestFinished(() => example.remove());
  return example;
}

/** What the agent reads about a process that has ended. */
export const ENDED_PROCESSES = {
  namespaceSerial: (): number => 0,
  rootDevice: () => 0,
  mountFacts: () => ({}),
};

/** For tests: binder and policies on maps in memory. Its slots have no probe, so no root file system counts as an overlay. */
export async function createExampleAgent({
  learning = true,
  maps = createMemoryMaps(),
  countFailure = (place: string): void => expect.fail(place),
  cgroupId = exampleCgroupId,
  readers = NO_READERS,
  boundBefore = new Map<bigint, 'bound'>(),
  probe = ENDED_PROCESSES,
} = {}) {
  const kernel = { ...readers, cgroupId };
  const tree = { root: exampleCgroupRoot(), version: 2, hiddenLevelsMax: 0 } as const;
  // All example containers share this namespace, so it must not identify one of them.
  const hostMountNamespace = statSync('/proc/self/ns/mnt').ino;
  const { log, counters } = fakeReporting();
  const common = { native: kernel, maps, log, countFailure };
  const table = await createPolicyTable(common);
  const slots = new ContainerSlots({
    ...common,
    probe,
    hostMountNamespace,
    grace: createGracePeriod(kernel),
  });
  const own = { podUid: 'own', namespace: undefined };
  const binder = new KernelBinder({
    ...common,
    tree,
    slots,
    table,
    learning,
    own,
    boundBefore,
    settings: createNodeSettings(maps.settings),
  });
  const late: string[] = [];
  const checked: string[] = [];
  /** The problems in the Events `ContainerNotEnforceable`. */
  const events: string[] = [];
  const handlers = createRuntimeHandlers({
    binder,
    log,
    counters,
    failOpen: true,
    policies: { prepare: () => Promise.resolve(), existence: () => 'exists', unreadIn: () => [] },
    select: () => ({ isExempt: false, isRefusable: true, applied: [] }),
    events: {
      onReconciled: () => Promise.resolve(),
      onBoundLate: () => undefined,
    },
    notices: { notEnforceable: ({ problem = '' }) => void events.push(problem) },
  });
  const settled = async (): Promise<void> => {
    await slots.settled();
    await table.settled();
  };
  const applier = createPolicyApplier({
    table,
    binder,
    log,
    counters,
    onRebound: handlers.reportProblems,
    onBoundLate({ containerName, latePolicies }) {
      late.push(containerName);
      checked.push(...latePolicies);
    },
  });
  onTestFinished(async () => {
    for (const { containerId } of binder.containers()) await binder.unbind(containerId);
    await settled();
    table.stop();
  });
  return {
    maps,
    table,
    binder,
    slots,
    handlers,
    events,
    settled,
    late,
    checked,
    applier,
    apply: (policy: WorkloadPolicy) => applier.apply(policy, {}),
    bind: ({ pod, container }: ExampleContainer) => binder.bind(pod, container),
    bound: ({ container }: ExampleContainer) => binder.container(container.id),
    inKernel: ({ directory }: ExampleContainer) => containerOf(maps, exampleCgroupId(directory)),
    /** The path that each policy of the container allows, in the order in which the kernel follows the slots. */
    enforced(example: ExampleContainer): string[] {
      const first = readSlot(maps, containerOf(maps, exampleCgroupId(example.directory))?.slot ?? 0);
      return (first ? slotsOf(first) : []).flatMap(({ policyId, canary }) => {
        const list = policyValueOf(maps, policyId)?.list ?? 0;
        const listed = PATHS.filter((path) => isListed(maps, list, Buffer.from(path)));
        return listed.map((path) => (canary === true ? `${path} canary` : path));
      });
    },
    reconcile: (...examples: ExampleContainer[]) =>
      binder.reconcile(
        examples.map(({ pod }) => pod),
        examples.map(({ container }) => container),
      ),
  };
}
