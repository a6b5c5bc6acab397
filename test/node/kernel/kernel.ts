import { mkdir, stat } from 'node:fs/promises';
import { release } from 'node:os';
import { ContainerSlots } from '@runtime-enforcer/agent/containers/container-slots';
import type { Slot } from '@runtime-enforcer/agent/containers/slot-entry';
import type { AttachmentKind } from '@runtime-enforcer/agent/kernel/load/attachment';
import type { DenialError } from '@runtime-enforcer/agent/kernel/load/load-plan';
import type { ExecEvent, KernelEnforcer } from '@runtime-enforcer/agent/kernel/enforcer';
import { createGracePeriod } from '@runtime-enforcer/agent/kernel/grace-period';
import type { Native, NativeProgram } from '@runtime-enforcer/agent/kernel/native';
import { openProcessProbe } from '@runtime-enforcer/agent/kernel/load/process-probe';
import { openEnforcer } from '@runtime-enforcer/agent/kernel/load/open-enforcer';
import { probeNode, type NodeReport } from '@runtime-enforcer/agent/kernel/load/probe';
import { createPolicyTable, type PolicyTable } from '@runtime-enforcer/agent/policies/policy-table';
import { readMountNamespace } from '@runtime-enforcer/agent/containers/running-programs';
import { openCgroupTree, type CgroupTree } from '@runtime-enforcer/agent/containers/cgroup-tree';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { OBJECTS } from '../../harness/kernel/guest-files.ts';
import { loadNative } from '@runtime-enforcer/agent/kernel/addon';

/** Large enough for every path length: the table of the longest paths gets a 64th. */
const CAPACITY = 262_144;
export const PIN_ROOT = '/sys/fs/bpf/kernel-tests';

/** Lines of the agent's log, in the order in which they came. */
export const logLines: string[] = [];
const at = (level: string) => (fields: object, message: string) =>
  void logLines.push(`${level}: ${message} ${JSON.stringify(fields)}`);
export const log = { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };

/** The kernel side of the agent on the guest's kernel, without a container runtime. */
export interface Kernel {
  readonly native: Native;
  readonly report: NodeReport;
  readonly enforcer: KernelEnforcer;
  readonly table: PolicyTable;
  readonly slots: ContainerSlots;
  readonly tree: CgroupTree;
  /** Every record so far. */
  readonly events: readonly ExecEvent[];
  /** The nonzero increases of the outcomes while `action` ran. */
  counted(action: () => Promise<unknown>): Promise<Readonly<Record<string, number>>>;
  /** Waits for a record that holds all the given fields. */
  event(fields: Partial<ExecEvent> & { text?: string }): Promise<ExecEvent>;
  /** Makes the program check the levels of the slot's cgroup, and binds it. */
  bind(content: Parameters<ContainerSlots['bind']>[0], level: number): Slot;
  stop(options?: { release: boolean }): Promise<void>;
}

export const native = loadNative(OBJECTS.addon);
native.raiseMemlockLimit();

const countFailure = (place: string): void => void logLines.push(`failure: ${place}`);
const processProbe = openProcessProbe(native, OBJECTS.probe, countFailure);

/** What the guest's kernel can do now. */
export function probe(forced?: AttachmentKind): NodeReport {
  return probeNode(native, { objectPath: OBJECTS.probe }, forced);
}

/** Probe results by attachment, shared by all test files because a probe takes seconds in a guest. */
const reports = new Map<AttachmentKind | undefined, NodeReport>();

function reportOf(kind: AttachmentKind | undefined): NodeReport {
  const report = reports.get(kind) ?? probe(kind);
  reports.set(kind, report);
  return report;
}

/** The attachments that work on the guest's kernel, the one first that the agent would choose. */
export function attachments(): AttachmentKind[] {
  return (['lsm', 'fmod_ret'] as const).filter((kind) => !('problem' in reportOf(kind).attachment));
}

/** Those that the kernel never skips, so that every exec has exactly one outcome. */
export function exactAttachments(): AttachmentKind[] {
  return attachments().filter((kind) => {
    const { attachment } = reportOf(kind);
    return !('problem' in attachment) && attachment.degraded === undefined;
  });
}

/** Those that check at return probes, because the kernel preempts. */
export function probedAttachments(): AttachmentKind[] {
  return attachments().filter((kind) => 'fallback' in reportOf(kind).attachment);
}

/** The short form runs slow tests only with the attachment that the agent would choose. */
export function inScope(kinds: readonly AttachmentKind[]): readonly AttachmentKind[] {
  return IS_WHOLE_SUITE ? kinds : kinds.slice(0, 1);
}

/** Wraps the addon with a callback before and after each attachment. */
function watched(onAttach: () => void): Native {
  return {
    ...native,
    async loadAsync(path, options) {
      const object = await native.loadAsync(path, options);
      const programs = Array.from(object.programs, ([name, program]): [string, NativeProgram] => [
        name,
        {
          ...program,
          attach() {
            onAttach();
            const link = program.attach();
            onAttach();
            return link;
          },
        },
      ]);
      return { ...object, programs: new Map(programs) };
    },
  };
}

/** `onAttach` is called before and after each program is attached, now and at the commit. */
export async function openKernel(
  forced?: AttachmentKind,
  options: {
    pinRoot?: string;
    objectPath?: string;
    capacity?: number;
    denialError?: DenialError;
    onAttach?: () => void;
    /** Attaches the copies of the program, although the kernel has return probes. */
    withoutProbes?: boolean;
    /** Leaves the pinned file checks alone, like an agent that is killed before it gets to them. */
    withoutFileChecks?: boolean;
    /** Inode number of the node's pid namespace, where that is not the guest's own. */
    pidNamespace?: number;
  } = {},
): Promise<Kernel> {
  const { pinRoot = PIN_ROOT, objectPath = OBJECTS.enforcer, capacity = CAPACITY, onAttach } = options;
  const report = reportOf(forced);
  const { attachment } = report;
  if ('problem' in attachment) throw new Error(attachment.problem);
  const tree = openCgroupTree(native);
  const hostMountNamespace = await readMountNamespace(1);
  await mkdir(pinRoot, { recursive: true });
  const enforcer = await openEnforcer({
    native: onAttach === undefined ? native : watched(onAttach),
    log,
    countFailure,
    objectPath,
    facts: {
      hostMountNamespace,
      pidNamespace: options.pidNamespace ?? (await stat('/proc/self/ns/pid')).ino,
      cgroupVersion: tree.version,
      largeKeys: report.largeKeys,
      typedCast: native.kernelHasFunction('bpf_rdonly_cast'),
    },
    attachment: options.withoutProbes === true ? (attachment.fallback ?? attachment) : attachment,
    kernelRelease: release(),
    pinRoot,
    capacity,
    denialError: options.denialError,
  });
  const table = await createPolicyTable({
    native,
    maps: enforcer.maps,
    ...(options.withoutFileChecks !== true && { fileChecks: enforcer.fileChecks }),
    log,
    countFailure,
  });
  const slots = new ContainerSlots({
    maps: enforcer.maps,
    probe: processProbe,
    grace: createGracePeriod(native),
    hostMountNamespace,
    countFailure,
  });
  const events: ExecEvent[] = [];
  const kernel: Kernel = {
    native,
    report,
    enforcer,
    table,
    slots,
    tree,
    events,
    async counted(action) {
      const before = await enforcer.outcomes();
      await action();
      const after = await enforcer.outcomes();
      return Object.fromEntries(
        Object.entries(after)
          .map(([name, count]) => [name, Number(count - (before[name] ?? 0n))] as const)
          .filter(([, count]) => count !== 0),
      );
    },
    event: ({ text, ...fields }) =>
      eventually(`a record with ${JSON.stringify({ text, ...fields })}`, () =>
        events.find(
          (event) =>
            (text === undefined || Buffer.from(event.path).toString('latin1') === text) &&
            Object.entries(fields).every(([name, value]) => event[name as keyof ExecEvent] === value),
        ),
      ),
    bind(content, level) {
      enforcer.settings.coverLevels(level, level);
      return slots.bind(content);
    },
    async stop({ release: everything } = { release: true }) {
      table.stop();
      await table.settled();
      await enforcer.stop({ release: everything });
    },
  };
  const collect = (batch: readonly ExecEvent[]): void => void events.push(...batch);
  enforcer.startEvents(() => undefined, { violation: collect, learned: collect, failed: () => undefined });
  return kernel;
}
