import { readFile } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { builtFiles } from '@runtime-enforcer/agent/base/built-files';
import type { RunOptions } from '@runtime-enforcer/agent/options/run-options';
import { openCgroupTree } from '@runtime-enforcer/agent/containers/cgroup-tree';
import { ContainerSlots } from '@runtime-enforcer/agent/containers/container-slots';
import { KernelBinder } from '@runtime-enforcer/agent/containers/kernel-binder';
import { createKernelReadings } from '@runtime-enforcer/agent/containers/kernel-bindings';
import { readMountNamespace } from '@runtime-enforcer/agent/containers/running-programs';
import { createBootClock } from '@runtime-enforcer/agent/kernel/boot-clock';
import { handleBatch } from '@runtime-enforcer/agent/kernel/exec-record';
import type { CountFailure } from '@runtime-enforcer/agent/kernel/failures';
import { createFileChecks } from '@runtime-enforcer/agent/kernel/file-checks';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import { createGracePeriod } from '@runtime-enforcer/agent/kernel/grace-period';
import { DEFAULT_CAPACITY, planLoad } from '@runtime-enforcer/agent/kernel/load/load-plan';
import { createKernelMaps, createSharedMaps } from '@runtime-enforcer/agent/kernel/maps';
import type { Native, RecordBatch } from '@runtime-enforcer/agent/kernel/native';
import { acquireOwnership } from '@runtime-enforcer/agent/kernel/owner-lock';
import { createNodeSettings } from '@runtime-enforcer/agent/kernel/node-settings';
import { pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { createStamps } from '@runtime-enforcer/agent/kernel/load/stamps';
import { createRunningEnforcer } from '@runtime-enforcer/agent/kernel/load/running-enforcer';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createPolicyTable } from '@runtime-enforcer/agent/policies/policy-table';
import type { SupportedNode, OpenKernelHandles } from '@runtime-enforcer/agent/node/kernel-side';
import { HOSTILE_RECORDS, replayHostileCommands, replayRecords, replayStarts } from './record-replay.ts';
import { loadNative } from '@runtime-enforcer/agent/kernel/addon';

/** Replayed records per second; none by default. */
export const EVENTS_VARIABLE = 'RUNTIME_ENFORCER_BENCH_EVENTS';
/** `true`: the first execs of each container are replayed instead. */
export const STARTS_VARIABLE = 'RUNTIME_ENFORCER_BENCH_STARTS';
/** `true`: each container that has credentials starts shells with hostile arguments. */
export const HOSTILE_VARIABLE = 'RUNTIME_ENFORCER_BENCH_HOSTILE';
/** `true`: each such container starts only one shell. */
export const FIRST_RECORDS_VARIABLE = 'RUNTIME_ENFORCER_BENCH_FIRST_RECORDS';
/** Where nothing is pinned. */
const PIN_ROOT = '/run/runtime-enforcer-bench-no-pins';

interface KernelSideParts {
  readonly options: RunOptions;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}

/**
 * Replaces `probeSupportedNode` on a machine that cannot attach BPF programs. The maps are real, but records are replayed
 * instead of read from a ring buffer. Each agent has its own lock.
 */
export function probeSupportedNode(parts: KernelSideParts): SupportedNode {
  const native = loadNative(builtFiles().addon);
  const lockPath = join(parts.options.stateDirectory, 'owner.lock');
  return {
    lockPath,
    own: (wait) => acquireOwnership(native, lockPath, wait),
    ownNow: () => acquireOwnership(native, lockPath),
    open: () => open(native, parts),
    openCgroupTree: () => openCgroupTree(native),
    // This agent attaches no program.
    removeEnforcement: () => Promise.resolve(),
  };
}

async function open(native: Native, { options, log, failures }: KernelSideParts): Promise<OpenKernelHandles> {
  const countFailure: CountFailure = failures;
  const { enforcerObject } = builtFiles();
  const tree = openCgroupTree(native);
  const hostMountNamespace = await readMountNamespace(process.pid);
  const facts = {
    hostMountNamespace,
    pidNamespace: 0,
    cgroupVersion: tree.version,
    largeKeys: true,
    typedCast: true,
  };
  const plan = planLoad(facts, [], options.capacity ?? DEFAULT_CAPACITY);
  // As when the program is loaded, the object's bytes are in memory once.
  await readFile(enforcerObject);
  const object = native.load(enforcerObject, {
    programs: [],
    maxEntries: plan.maxEntries,
    keySizes: plan.keySizes,
  });
  const maps = createKernelMaps(createSharedMaps(object), plan);
  createNodeSettings(maps.settings).reset();
  const running = createRunningEnforcer({
    fileChecks: createFileChecks({
      stamps: createStamps(native, 'bench'),
      kind: 'lsm',
      log,
      countFailure,
      load: () => Promise.reject(new Error('this bench attaches no program')),
    }),
    native,
    log,
    countFailure,
    maps,
    attachment: {
      programs: [],
      kind: 'lsm',
      reason: 'nothing is attached: this is a bench',
      kernel: release(),
      pathBytesMax: plan.pathBytesMax,
      adopted: 'fresh',
    },
    pins: pinDirectory(PIN_ROOT, ABI_VERSION),
    pinRoot: PIN_ROOT,
    commit: undefined,
    close: () => object.close(),
  });
  const table = await createPolicyTable({ native, maps, log, countFailure });
  const grace = createGracePeriod(native);
  const slots = new ContainerSlots({ maps, grace, hostMountNamespace, countFailure });
  const binder = new KernelBinder({
    native,
    tree,
    table,
    log,
    countFailure,
    slots,
    settings: running.settings,
    learning: options.learnDirectory !== undefined || options.cluster?.learningSelector !== undefined,
    own: { podUid: undefined, namespace: undefined },
  });
  const eventsPerSecond = Number(process.env[EVENTS_VARIABLE] ?? '0');
  let stopReplay = (): void => undefined;
  return {
    enforcer: {
      ...running,
      // No program is attached, so the real self-test would fail.
      selfTest: () => Promise.resolve(undefined),
      startEvents(lookup, handlers) {
        running.startEvents(lookup, handlers);
        const clock = createBootClock();
        const replay = {
          slots: () => [...binder.containers()].filter(({ slot }) => slot > 0),
          deliver: (batch: RecordBatch) => handleBatch(batch, { clock, lookup, handlers, log, countFailure }),
        };
        if (process.env[STARTS_VARIABLE] === 'true') stopReplay = replayStarts(replay);
        if (process.env[HOSTILE_VARIABLE] === 'true')
          stopReplay = replayHostileCommands(replay, HOSTILE_RECORDS);
        if (process.env[FIRST_RECORDS_VARIABLE] === 'true') stopReplay = replayHostileCommands(replay, 1);
        if (eventsPerSecond === 0) return;
        stopReplay = replayRecords({
          ...replay,
          perSecond: eventsPerSecond,
          kindsMax: maps.seen.maxEntries,
          mark: ({ keys, values, count }) => void maps.seen.updateMany(keys, values, count),
        });
      },
    },
    table,
    binder,
    readings: createKernelReadings(native, tree, maps, hostMountNamespace),
    tree,
    async close() {
      stopReplay();
      await slots.settled();
      await table.settled();
      await running.stop({ release: false });
    },
  };
}
