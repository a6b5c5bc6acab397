import { explainSkipCause, type SkipCause } from '@runtime-enforcer/api/status/nodes/skip-cause';
import { isAtLeast, parseKernelVersion } from './kernel-version.ts';
import { NOT_CALLED, type Attempt, type NodeFacts } from './node-facts.ts';
import { isRealtime, mayPreempt, obeysBootOption, preemptionOf } from './preemption.ts';
import { PROBE_PROGRAMS } from './return-probes.ts';

export type AttachmentKind = 'lsm' | 'fmod_ret';

/** The BPF programs that check execs on this node, and the kind of kernel hook to which they are attached. */
export interface Attachment {
  readonly kind: AttachmentKind;
  readonly programs: readonly string[];
  /** Why this attachment was chosen, for the log. */
  readonly reason: string;
  /**
   * Set if this node's kernel can occasionally let an exec run without calling the BPF program. The text explains the
   * risk and how to remove it.
   */
  readonly degraded?: string;
  /** Why a degraded node does not use return probes. */
  readonly skipCause?: SkipCause;
  /** Set if `programs` use return probes. It is the attachment to use instead if they turn out not to work. */
  readonly fallback?: Attachment;
}

/** The result for a node on which no program can be attached. `problem` gives the reason and the remedy. */
export interface NoAttachment {
  readonly problem: string;
}

const REMEDIES: Readonly<Record<string, string>> = {
  E2BIG:
    'other tools use all program slots of this hook (at most 38); stop one of them ' +
    '(bpftool link lists them)',
  EPERM:
    'give this process CAP_SYS_ADMIN, or CAP_BPF and CAP_PERFMON, or use a kernel whose policy permits such programs',
  EBUSY:
    'set kernel.ftrace_enabled to 1 if it is 0; otherwise another tool holds the hook, such as a live patch: remove it',
  ENOENT: 'a file of the agent is missing: reinstall it',
  ESRCH: 'update to Linux 5.10 or later, whose BTF describes the hook',
  ENOTSUPP: 'use a kernel with BPF trampolines (CONFIG_DYNAMIC_FTRACE_WITH_DIRECT_CALLS=y)',
};
const LSM_IS_SKIPPED =
  'this kernel can skip an eBPF program on the LSM hook too. The agent attaches three eBPF programs instead, because the kernel rarely skips all three for the same exec.';
const OTHER_REMEDY = "use a distribution's stock kernel of 5.10 or later";

const MOUNT_SECURITYFS = 'mount -t securityfs securityfs /sys/kernel/security';

type AttachmentFacts = Pick<
  NodeFacts,
  | 'architecture'
  | 'release'
  | 'version'
  | 'schedPreempt'
  | 'commandLine'
  | 'kernelConfig'
  | 'lsmList'
  | 'lsmCalled'
  | 'lsmProgram'
  | 'fmodRetProgram'
  | 'returnProbe'
  | 'lsmReentry'
>;

/**
 * Returns whether the BPF LSM is active, according to the kernel's list of security modules. If that list cannot be
 * read, it returns whether the kernel called a test program. Loading the test program would not be enough, because that
 * also succeeds while the BPF LSM is inactive.
 */
export function isBpfLsmActive(facts: Pick<NodeFacts, 'lsmList' | 'lsmCalled'>): boolean {
  return facts.lsmList?.split(',').includes('bpf') ?? facts.lsmCalled;
}

/** Returns whether this kernel skips an LSM program while another task is preempted inside it on the same CPU. */
function skipsLsmPrograms({ release, lsmReentry }: AttachmentFacts): boolean {
  return !lsmReentry && !isAtLeast(parseKernelVersion(release), 6, 2);
}

/**
 * Chooses the kernel hook for the exec check. The LSM hook is preferred if it is active and the kernel never skips it.
 * The alternative, `fmod_ret`, is skipped while another task is preempted inside the program on the same CPU. A kernel
 * with preemption therefore runs the check at a return probe. If that is impossible, it gets two more copies of the
 * program, and the node is reported as degraded. If `fmod_ret` does not work, an LSM hook that the kernel can skip is
 * used, and the node is reported as degraded too.
 * @param forced the hook to use regardless of the preference; the node must still support it
 */
export function chooseAttachment(facts: AttachmentFacts, forced?: AttachmentKind): Attachment | NoAttachment {
  const noLsm = whyNotLsm(facts);
  const preemption = preemptionOf(facts);
  const isLsmSkipped = mayPreempt(preemption) && skipsLsmPrograms(facts);
  const isLsmBest = !isLsmSkipped || !facts.fmodRetProgram.works;
  if (noLsm === undefined && (forced === 'lsm' || (forced === undefined && isLsmBest)))
    return {
      kind: 'lsm',
      programs: ['check_lsm'],
      reason: forced === 'lsm' ? 'the LSM hook was requested.' : 'the BPF LSM is active.',
      ...(isLsmSkipped && { degraded: describeDegradation(facts) }),
    };
  if (forced === 'lsm') return { problem: `The LSM hook was requested, but ${noLsm ?? ''}` };

  const version = parseKernelVersion(facts.release);
  const noFmodRet = whyNotLoaded(facts, facts.fmodRetProgram);
  if (noFmodRet !== undefined)
    return {
      problem: `No hook can deny an exec here. With lsm: ${noLsm ?? 'not tried.'} With fmod_ret: ${noFmodRet}`,
    };
  const instead =
    forced === 'fmod_ret' ? 'fmod_ret was requested' : `fmod_ret, because ${noLsm ?? LSM_IS_SKIPPED}`;
  if (!mayPreempt(preemption))
    return {
      kind: 'fmod_ret',
      programs: ['check_fmod_ret'],
      reason: `${withoutStop(instead)}; this kernel does not preempt (${preemption}), so the eBPF program is never skipped.`,
    };
  if (!isAtLeast(version, 5, 12))
    return {
      problem:
        `Kernel ${facts.release} preempts tasks inside the kernel and is older than 5.12. ` +
        'The kernel could skip or disturb the eBPF program that checks each exec. Boot a kernel without preemption, or 5.12 or later.',
    };
  const preempts = `${withoutStop(instead)}; this kernel preempts (${preemption})`;
  const copies: Attachment = {
    kind: 'fmod_ret',
    programs: ['check_fmod_ret', 'check_copy', 'check_late_copy'],
    reason: `${preempts}, so two further eBPF programs are attached.`,
    degraded: describeDegradation(facts),
  };
  if (!isAtLeast(version, 6, 2)) return withSkipCause(copies, 'old_kernel');
  if (isRealtime(facts)) return withSkipCause(copies, 'realtime');
  const { returnProbe } = facts;
  if (!returnProbe.works) {
    const cause = returnProbe.code === NOT_CALLED ? 'probes_failed' : 'probes_refused';
    return withSkipCause(copies, cause, returnProbe.message);
  }
  return {
    kind: 'fmod_ret',
    programs: PROBE_PROGRAMS.check,
    reason: `${preempts}, so the check runs at a return probe, where the kernel cannot skip it.`,
    fallback: copies,
  };
}

/** Adds to a degraded attachment why it has no return probes. `problem` is the error that showed it. */
export function withSkipCause(copies: Attachment, skipCause: SkipCause, problem?: string): Attachment {
  const error = problem === undefined ? '' : ` The error was: ${withoutStop(problem)}.`;
  return {
    ...copies,
    skipCause,
    degraded: `${copies.degraded ?? ''} ${explainSkipCause(skipCause)}${error}`,
  };
}

/** Returns why the LSM program does not work on this node, with the remedy, or undefined if it works. */
function whyNotLsm(facts: AttachmentFacts): string | undefined {
  if (!isAtLeast(parseKernelVersion(facts.release), 5, 12))
    return `kernel ${facts.release} is older than 5.12, which the eBPF program needs for atomic operations on the LSM hook.`;
  if (facts.lsmList === undefined && !facts.lsmCalled)
    return (
      whyNotLoaded(facts, facts.lsmProgram) ??
      `the BPF LSM is not active (the kernel does not call its programs); boot with ${bootOption(undefined)}.`
    );
  if (!isBpfLsmActive(facts))
    return `the BPF LSM is not active (lsm is '${facts.lsmList ?? ''}'); boot with ${bootOption(facts.lsmList)}.`;
  return whyNotLoaded(facts, facts.lsmProgram);
}

/** Returns why a test program could not be loaded and attached, with the remedy, or undefined if it could. */
function whyNotLoaded(facts: AttachmentFacts, attempt: Attempt): string | undefined {
  if (attempt.works) return undefined;
  const version = parseKernelVersion(facts.release);
  if (facts.architecture === 'arm64' && version !== undefined && !isAtLeast(version, 6, 4))
    return `arm64 kernels can attach eBPF programs to functions from 6.4 on, and this is ${facts.release}; update the kernel.`;
  return `the probe program cannot be attached (${attempt.message}); ${REMEDIES[attempt.code] ?? OTHER_REMEDY}.`;
}

function describeDegradation(facts: AttachmentFacts): string {
  const known =
    preemptionOf(facts) === 'unknown'
      ? 'may preempt (its model could not be read; mount debugfs)'
      : 'preempts';
  const remedies = [withLsm(facts), withoutPreemption(facts)].filter((remedy) => remedy !== undefined);
  const remedy = remedies.length > 0 ? `${remedies.join(', or ')}.` : whyNotLoaded(facts, facts.lsmProgram);
  const why = skipsLsmPrograms(facts) ? 'lacks a fix of Linux 6.2' : 'the BPF LSM is not in use';
  return (
    `This kernel ${known} and ${why}: the kernel can skip the check in rare races, and what it ` +
    `skips is allowed. ${capitalized(remedy ?? '')}`
  );
}

/**
 * Returns what an administrator can do so that the kernel runs the agent's LSM program for every exec, such as "update
 * to Linux 6.2 or later". Returns undefined if this kernel cannot load LSM programs at all.
 */
function withLsm(facts: AttachmentFacts): string | undefined {
  const { lsmProgram, lsmList } = facts;
  if (!lsmProgram.works) return undefined;
  if (skipsLsmPrograms(facts)) {
    const option = isBpfLsmActive(facts) ? '' : ` and boot it with ${bootOption(lsmList)}`;
    return `update to Linux 6.2 or later${option}`;
  }
  return `boot with ${bootOption(lsmList)}`;
}

/**
 * Returns what an administrator can do to turn kernel preemption off, such as "boot with preempt=voluntary". Returns
 * undefined for Linux 7.0 and later, where it cannot be turned off.
 */
function withoutPreemption(facts: AttachmentFacts): string | undefined {
  const offers = facts.schedPreempt?.includes('voluntary') ?? obeysBootOption(facts);
  if (isAtLeast(parseKernelVersion(facts.release), 7, 0)) return undefined;
  return offers ? 'boot with preempt=voluntary' : 'use a kernel that is built without preemption';
}

/**
 * Returns the `lsm=` boot option that keeps all active security modules and adds the BPF LSM. If the active modules are
 * unknown, it returns a text that says how to find that option.
 *
 * The option always includes `integrity`, which kernels 5.12 to 6.3 never list, but without which they panic at boot if
 * an IMA policy is loaded. Kernels that lack the module ignore the name.
 */
function bootOption(lsmList: string | undefined): string {
  if (lsmList === undefined)
    return `the boot option that agent check prints once securityfs is mounted (${MOUNT_SECURITYFS})`;
  const others = lsmList.split(',').filter((name) => !['', 'integrity', 'bpf'].includes(name));
  return `lsm=${[...others, 'integrity', 'bpf'].join(',')}`;
}

function withoutStop(sentence: string): string {
  return sentence.replace(/\.$/, '');
}

export function capitalized(sentence: string): string {
  return sentence.charAt(0).toUpperCase() + sentence.slice(1);
}
