import { readFileSync, statSync } from 'node:fs';
import { arch, release, version } from 'node:os';
import { gunzipSync } from 'node:zlib';

import { isNativeError, type Native } from '../native.ts';
import { isAtLeast, parseKernelVersion } from './kernel-version.ts';
import { FTRACE_SWITCH } from './self-test.ts';

export const BPF_FS = '/sys/fs/bpf';
const CGROUP2_MAGIC = 0x63677270;
const BPF_FS_MAGIC = 0xcafe4a11;
const MAP_TYPE_HASH = 1;
const MAP_TYPE_RINGBUF = 27;
const NO_PREALLOC = 1;
const LARGE_KEY_BYTES = 4100;

/** Exists only in kernels whose recursion guard exempts LSM programs. */
const REENTRY_FUNCTION = '__bpf_prog_enter_recur';

/** The result of a feature probe. `code` is the errno name. */
export type Attempt =
  | { readonly works: true }
  | { readonly works: false; readonly code: string; readonly message: string };

/** Raw facts about the node. A missing file is undefined. */
export interface NodeFacts {
  /** uname -m as Node names it: 'x64', 'arm64'. */
  readonly architecture: string;
  /** uname -r */
  readonly release: string;
  /** uname -v */
  readonly version: string;
  readonly kernelBtf: boolean;
  /** The CapEff line of /proc/self/status, hexadecimal. */
  readonly effectiveCapabilities: string | undefined;
  /** Whether a seccomp profile decides which system calls this process may make. */
  readonly seccompFiltered: boolean;
  /** Whether the mount namespace of pid 1 is readable. */
  readonly seesProcesses: boolean;
  /** /sys/kernel/security/lockdown: 'none [integrity] confidentiality'. */
  readonly lockdown: string | undefined;
  /** /sys/kernel/security/lsm: 'lockdown,capability,landlock,bpf'. */
  readonly lsmList: string | undefined;
  /** Whether the kernel calls an LSM program. Probed only if `lsmList` is missing. */
  readonly lsmCalled: boolean;
  readonly ringBuffer: Attempt;
  readonly largeKeys: Attempt;
  /** Load and attach of the smallest program; it is detached again. */
  readonly lsmProgram: Attempt;
  /** The same, tried when it is first read: most nodes do not need it, and each attempt parses the kernel's BTF. */
  readonly fmodRetProgram: Attempt;
  /** Whether LSM programs run while another task is preempted inside them on the same CPU (6.2, or a backport). */
  readonly lsmReentry: boolean;
  /** statfs magic of /sys/fs/bpf, /sys/fs/cgroup and /sys/fs/cgroup/unified. */
  readonly bpfFsMagic: number | undefined;
  readonly cgroupMagic: number | undefined;
  readonly unifiedCgroupMagic: number | undefined;
  /** /sys/kernel/debug/sched/preempt: 'none (voluntary) full'. */
  readonly schedPreempt: string | undefined;
  /** /proc/sys/kernel/ftrace_enabled: '1'; with '0' the kernel calls no program that is attached to a function. */
  readonly ftraceSwitch: string | undefined;
  /** /proc/cmdline */
  readonly commandLine: string | undefined;
  /** The CONFIG_PREEMPT lines of the kernel's configuration. */
  readonly kernelConfig: string | undefined;
}

export interface FactSources {
  /** Path of the compiled probe.bpf.c. */
  readonly objectPath: string;
  readonly bpfFs?: string;
  readonly cgroupFs?: string;
}

/** Whether a directory holds a BPF or cgroup v2 file system, by its statfs magic. */
export const isBpfFs = (magic: number | undefined): boolean => magic === BPF_FS_MAGIC;
export const isCgroup2 = (magic: number | undefined): boolean => magic === CGROUP2_MAGIC;

/** Runs all probes and leaves nothing loaded. */
export function gatherNodeFacts(native: Native, sources: FactSources): NodeFacts {
  const { objectPath, bpfFs = BPF_FS, cgroupFs = '/sys/fs/cgroup' } = sources;
  const lsmList = readText('/sys/kernel/security/lsm');
  const lsmProgram = attempt(() => tryProgram(native, objectPath, 'probe_lsm'));
  let fmodRetProgram: Attempt | undefined;
  return {
    architecture: arch(),
    release: release(),
    version: version(),
    // Each question about BTF parses all of it. An LSM program loads only with BTF.
    kernelBtf: lsmProgram.works || native.hasKernelBtf(),
    effectiveCapabilities: /^CapEff:\s*([0-9a-f]+)$/m.exec(readText('/proc/self/status') ?? '')?.[1],
    seccompFiltered: /^Seccomp:\s*2$/m.test(readText('/proc/self/status') ?? ''),
    seesProcesses: isReadable('/proc/1/ns/mnt'),
    lockdown: readText('/sys/kernel/security/lockdown'),
    lsmList,
    lsmCalled: lsmList === undefined && isLsmCalled(native, objectPath),
    ringBuffer: attempt(() => tryMap(native, MAP_TYPE_RINGBUF, 0, 0, 65536, 0)),
    largeKeys: attempt(() => tryMap(native, MAP_TYPE_HASH, LARGE_KEY_BYTES, 4, 1, NO_PREALLOC)),
    lsmProgram,
    get fmodRetProgram() {
      return (fmodRetProgram ??= attempt(() => tryProgram(native, objectPath, 'probe_fmod_ret')));
    },
    lsmReentry: hasLsmReentry(native),
    bpfFsMagic: magicOf(native, bpfFs),
    cgroupMagic: magicOf(native, cgroupFs),
    unifiedCgroupMagic: magicOf(native, `${cgroupFs}/unified`),
    schedPreempt: readText('/sys/kernel/debug/sched/preempt'),
    ftraceSwitch: readText(FTRACE_SWITCH),
    commandLine: readText('/proc/cmdline'),
    kernelConfig: readKernelConfig(),
  };
}

/** BTF made by an old pahole leaves out static functions; the list of symbols has them, and is slow to read. */
function hasLsmReentry(native: Native): boolean {
  const kernel = parseKernelVersion(release());
  return (
    (kernel !== undefined && isAtLeast(kernel, 6, 2)) ||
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

function tryMap(
  native: Native,
  type: number,
  keySize: number,
  valueSize: number,
  maxEntries: number,
  flags: number,
): void {
  native.createMap({ name: 'probe', type, keySize, valueSize, maxEntries, flags }).close();
}

function tryProgram(native: Native, objectPath: string, name: string): void {
  const object = native.load(objectPath, { programs: [name] });
  try {
    object.programs.get(name)?.attach().close();
  } finally {
    object.close();
  }
}

function isLsmCalled(native: Native, objectPath: string): boolean {
  let isCalled = false;
  attempt(() => {
    const object = native.load(objectPath, { programs: ['probe_lsm_call'] });
    try {
      const link = object.programs.get('probe_lsm_call')?.attach();
      // Any open of a file calls the hook.
      readText('/proc/cmdline');
      link?.close();
      isCalled = object.maps.get('lsm_called')?.lookup(new Uint8Array(4))?.some(Boolean) ?? false;
    } finally {
      object.close();
    }
  });
  return isCalled;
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

/** Falls back to the root of pid 1: a container lacks the node's securityfs, debugfs and /boot. */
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

/** Debian has it below /usr/lib/modules from 7.3 on, Fedora always. */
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
