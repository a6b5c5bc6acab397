import { readFileSync, statSync } from 'node:fs';
import { arch, release, version } from 'node:os';
import { gunzipSync } from 'node:zlib';

import { isNativeError, type Native } from '../native.ts';
import { isAtLeast, parseKernelVersion } from './kernel-version.ts';
import { FTRACE_SWITCH } from './self-test.ts';

export const BPF_FS = '/sys/fs/bpf';
const BPF_FS_MAGIC = 0xcafe4a11;
const MAP_TYPE_HASH = 1;
const MAP_TYPE_RINGBUF = 27;
const NO_PREALLOC = 1;
const LARGE_KEY_BYTES = 4100;
const RING_BUFFER = { name: 'probe', type: MAP_TYPE_RINGBUF, keySize: 0, valueSize: 0, maxEntries: 65536 };
const MAP_WITH_LARGE_KEYS = {
  name: 'probe',
  type: MAP_TYPE_HASH,
  keySize: LARGE_KEY_BYTES,
  valueSize: 4,
  maxEntries: 1,
  flags: NO_PREALLOC,
};

/**
 * The name of a kernel function that was added with the fix that keeps the kernel from skipping LSM programs under
 * preemption. If the function exists, the kernel has the fix.
 */
const REENTRY_FUNCTION = '__bpf_prog_enter_recur';

export const NOT_CALLED = 'NOT_CALLED';

/** The result of trying a kernel feature. `code` is the name of the errno, such as `EPERM`. */
export type Attempt =
  | { readonly works: true }
  | { readonly works: false; readonly code: string; readonly message: string };

/** What the agent has read and probed about this node. A field is undefined if its file could not be read. */
export interface NodeFacts {
  /** The processor architecture as Node.js names it, such as `x64` or `arm64`. */
  readonly architecture: string;
  /** The output of `uname -r`. */
  readonly release: string;
  /** The output of `uname -v`. */
  readonly version: string;
  readonly kernelBtf: boolean;
  /** The capabilities of this process, as the hexadecimal `CapEff` value of /proc/self/status. */
  readonly effectiveCapabilities: string | undefined;
  /** Whether a seccomp profile decides which system calls this process may make. */
  readonly seccompFiltered: boolean;
  /** Whether the mount namespace of pid 1 is readable. */
  readonly seesProcesses: boolean;
  /** The content of /sys/kernel/security/lockdown, such as `none [integrity] confidentiality`. */
  readonly lockdown: string | undefined;
  /** The content of /sys/kernel/security/lsm, such as `lockdown,capability,landlock,bpf`. */
  readonly lsmList: string | undefined;
  /** Whether the kernel called a test LSM program. The test runs only if `lsmList` could not be read. */
  readonly lsmCalled: boolean;
  readonly ringBuffer: Attempt;
  readonly largeKeys: Attempt;
  /** The result of loading and attaching a minimal LSM program. The program is detached again at once. */
  readonly lsmProgram: Attempt;
  /**
   * The result of attaching a minimal `fmod_ret` program. The attempt is made when this field is first read, because
   * most nodes do not need it, and each attempt parses the kernel's BTF.
   */
  readonly fmodRetProgram: Attempt;
  /**
   * The result of attaching a return probe and a program that sees it, see bpf/return_probes.h. The code is
   * {@link NOT_CALLED} if both were attached and the kernel ignored them. This attempt too is made on first use.
   */
  readonly returnProbe: Attempt;
  /**
   * Whether the kernel runs an LSM program even while another task is preempted inside it on the same CPU. That needs
   * Linux 6.2, or a backport.
   */
  readonly lsmReentry: boolean;
  /** The `statfs` magic number of /sys/fs/bpf. */
  readonly bpfFsMagic: number | undefined;
  /** The content of /sys/kernel/debug/sched/preempt, such as `none (voluntary) full`. */
  readonly schedPreempt: string | undefined;
  /** The content of /proc/sys/kernel/ftrace_enabled. If it is `0`, the kernel does not call the attached programs. */
  readonly ftraceSwitch: string | undefined;
  /** The kernel's boot options, from /proc/cmdline. */
  readonly commandLine: string | undefined;
  /** The CONFIG_PREEMPT lines of the kernel's configuration. */
  readonly kernelConfig: string | undefined;
}

export interface FactSources {
  /** The path of the object file that was compiled from bpf/probe.bpf.c. */
  readonly objectPath: string;
  readonly bpfFs?: string;
}

/** Returns whether a `statfs` magic number is that of the BPF file system. */
export const isBpfFs = (magic: number | undefined): boolean => magic === BPF_FS_MAGIC;

/** Reads the kernel's configuration and tries out its BPF features. No test program or map stays loaded. */
export function gatherNodeFacts(native: Native, sources: FactSources): NodeFacts {
  const { objectPath, bpfFs = BPF_FS } = sources;
  const lsmList = readText('/sys/kernel/security/lsm');
  const lsmProgram = attempt(() => tryProgram(native, objectPath, 'probe_lsm'));
  let fmodRetProgram: Attempt | undefined;
  let returnProbe: Attempt | undefined;
  return {
    architecture: arch(),
    release: release(),
    version: version(),
    // Asking for BTF is slow, because it parses all of it. If an LSM program loaded, the kernel must have BTF.
    kernelBtf: lsmProgram.works || native.hasKernelBtf(),
    effectiveCapabilities: /^CapEff:\s*([0-9a-f]+)$/m.exec(readText('/proc/self/status') ?? '')?.[1],
    seccompFiltered: /^Seccomp:\s*2$/m.test(readText('/proc/self/status') ?? ''),
    seesProcesses: isReadable('/proc/1/ns/mnt'),
    lockdown: readText('/sys/kernel/security/lockdown'),
    lsmList,
    lsmCalled: lsmList === undefined && tryCall(native, objectPath, ['probe_lsm_call']).works,
    ringBuffer: attempt(() => native.createMap(RING_BUFFER).close()),
    largeKeys: attempt(() => native.createMap(MAP_WITH_LARGE_KEYS).close()),
    lsmProgram,
    get fmodRetProgram() {
      return (fmodRetProgram ??= attempt(() => tryProgram(native, objectPath, 'probe_fmod_ret')));
    },
    get returnProbe() {
      return (returnProbe ??= tryCall(native, objectPath, ['probe_return', 'probe_return_call']));
    },
    lsmReentry: hasLsmReentry(native),
    bpfFsMagic: magicOf(native, bpfFs),
    schedPreempt: readText('/sys/kernel/debug/sched/preempt'),
    ftraceSwitch: readText(FTRACE_SWITCH),
    commandLine: readText('/proc/cmdline'),
    kernelConfig: readKernelConfig(),
  };
}

/**
 * Returns whether the kernel has the fix from Linux 6.2 that keeps it from skipping LSM programs. An older kernel may
 * have a backport, which shows in a function that the fix added. The function is looked up in the kernel's BTF first.
 * Some BTF omits static functions, so the slower /proc/kallsyms is searched next.
 */
function hasLsmReentry(native: Native): boolean {
  return (
    isAtLeast(parseKernelVersion(release()), 6, 2) ||
    native.kernelHasFunction(REENTRY_FUNCTION) ||
    (readText('/proc/kallsyms')?.includes(` ${REENTRY_FUNCTION}\n`) ?? false)
  );
}

function attempt(action: () => void): Attempt {
  try {
    action();
    return { works: true };
  } catch (error) {
    if (!isNativeError(error)) throw error;
    return { works: false, code: error.code, message: error.message };
  }
}

function tryProgram(native: Native, objectPath: string, name: string): void {
  using object = native.load(objectPath, { programs: [name] });
  object.programs.get(name)?.attach().close();
}

/** Attaches test programs that record the opening of a file, and returns whether the kernel then calls them. */
function tryCall(native: Native, objectPath: string, programs: readonly string[]): Attempt {
  let called: Attempt = { works: false, code: NOT_CALLED, message: 'the kernel did not call a test program' };
  const attached = attempt(() => {
    using object = native.load(objectPath, { programs });
    using links = new DisposableStack();
    for (const program of object.programs.values()) links.use(program.attach());
    readText('/proc/cmdline');
    if (object.maps.get('called')?.lookup(new Uint8Array(4))?.some(Boolean) === true)
      called = { works: true };
  });
  return attached.works ? called : attached;
}

function magicOf(native: Native, path: string): number | undefined {
  try {
    return native.filesystemType(path).magic;
  } catch (error) {
    if (isNativeError(error)) return undefined;
    throw error;
  }
}

function isReadable(path: string): boolean {
  try {
    statSync(path);
    return true;
  } catch {
    return false;
  }
}

/**
 * Reads a file of the node, or returns undefined. If the file is not readable here, it is read through the root of PID
 * 1, because the agent's container lacks the node's securityfs, debugfs and /boot.
 */
function readText(path: string): string | undefined {
  for (const place of [path, `/proc/1/root${path}`]) {
    try {
      return readFileSync(place, 'utf8').trim();
    } catch {
      continue;
    }
  }
  return undefined;
}

/**
 * Returns the `CONFIG_PREEMPT` lines of the kernel's configuration, whose location depends on the distribution. Fedora
 * keeps it below /usr/lib/modules, and so does Debian from kernel 7.3 on.
 */
function readKernelConfig(): string | undefined {
  return (
    readPackedConfig() ??
    readText(`/boot/config-${release()}`) ??
    readText(`/usr/lib/modules/${release()}/config`) ??
    readText(`/lib/modules/${release()}/config`)
  )
    ?.split('\n')
    .filter((line) => line.startsWith('CONFIG_PREEMPT'))
    .join('\n');
}

function readPackedConfig(): string | undefined {
  try {
    return gunzipSync(readFileSync('/proc/config.gz')).toString();
  } catch {
    return undefined;
  }
}
