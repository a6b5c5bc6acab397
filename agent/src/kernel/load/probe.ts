import {
  capitalized,
  chooseAttachment,
  type Attachment,
  type AttachmentKind,
  type NoAttachment,
} from './attachment.ts';
import { isAtLeast, parseKernelVersion } from './kernel-version.ts';
import type { Native } from '../native.ts';
import { gatherNodeFacts, isBpfFs, type FactSources, type NodeFacts } from './node-facts.ts';
import { describeNotCalled } from './self-test.ts';

const OLDEST_KERNEL = { major: 5, minor: 10 } as const;
const CAP_SYS_ADMIN = 21n;
/** The capabilities, with their bit numbers, that a process without CAP_SYS_ADMIN needs in order to use BPF. */
const BPF_CAPABILITIES = { CAP_BPF: 39n, CAP_PERFMON: 38n } as const;

/** The result of checking one requirement of the node, such as the kernel version. */
export interface Finding {
  readonly name:
    | 'kernel'
    | 'btf'
    | 'permission'
    | 'processes'
    | 'lockdown'
    | 'ring-buffer'
    | 'hook'
    | 'bpffs'
    | 'key-size';
  /**
   * Whether the node meets this requirement. With `limited`, the agent runs but has a limitation. With `missing`, the
   * agent cannot run on this node.
   */
  readonly state: 'ok' | 'limited' | 'missing';
  /** The result in words. If the state is `missing`, it includes the remedy. */
  readonly sentence: string;
}

/** Whether and how the product can run on this node. */
export interface NodeReport {
  readonly facts: NodeFacts;
  readonly findings: readonly Finding[];
  /** Whether the agent can run on this node, which it can if no finding has the state `missing`. */
  readonly usable: boolean;
  /** Whether allow-list keys may have more than 512 bytes, so that paths of up to 4,095 bytes fit. */
  readonly largeKeys: boolean;
  readonly attachment: Attachment | NoAttachment;
}

/** Checks whether this node meets the agent's requirements. It loads test programs into the kernel for a moment. */
export function probeNode(native: Native, sources: FactSources, forced?: AttachmentKind): NodeReport {
  return assessNode(gatherNodeFacts(native, sources), forced);
}

export function assessNode(facts: NodeFacts, forced?: AttachmentKind): NodeReport {
  const attachment = chooseAttachment(facts, forced);
  const findings = [
    judgeKernel(facts),
    judgeBtf(facts),
    judgePermission(facts),
    judgeProcesses(facts),
    judgeLockdown(facts),
    judgeRingBuffer(facts),
    judgeHook(attachment, facts),
    judgeBpfFs(facts),
    judgeKeySize(facts),
  ];
  return {
    facts,
    findings,
    usable: findings.every(({ state }) => state !== 'missing'),
    largeKeys: facts.largeKeys.works,
    attachment,
  };
}

function judgeKernel({ release }: NodeFacts): Finding {
  const version = parseKernelVersion(release);
  const { major, minor } = OLDEST_KERNEL;
  if (version === undefined)
    return missing(
      'kernel',
      `The kernel's release '${release}' is not a version; Linux ${major}.${minor} or later is needed.`,
    );
  if (!isAtLeast(version, major, minor))
    return missing('kernel', `Kernel ${release} is too old; update to Linux ${major}.${minor} or later.`);
  return ok('kernel', `Kernel ${release}.`);
}

function judgeBtf({ kernelBtf }: NodeFacts): Finding {
  return kernelBtf
    ? ok('btf', 'The kernel describes its types (BTF).')
    : missing(
        'btf',
        'The kernel has no BTF: /sys/kernel/btf/vmlinux is missing or not readable. ' +
          'Use a kernel built with CONFIG_DEBUG_INFO_BTF=y (every current distribution has one), and mount /sys into the container.',
      );
}

function judgePermission({ effectiveCapabilities }: NodeFacts): Finding {
  const held = BigInt(`0x${effectiveCapabilities ?? '0'}`);
  const holds = (capability: bigint): boolean => ((held >> capability) & 1n) === 1n;
  const lacking = Object.entries(BPF_CAPABILITIES)
    .filter(([, capability]) => !holds(capability))
    .map(([name]) => name);
  if (holds(CAP_SYS_ADMIN) || lacking.length === 0) return ok('permission', 'This process may use BPF.');
  return missing(
    'permission',
    `This process may not use BPF: it lacks ${lacking.join(' and ')}. ` +
      'Run it as root with CAP_SYS_ADMIN, or with CAP_BPF and CAP_PERFMON (securityContext.capabilities.add; kernels before 5.8 know CAP_SYS_ADMIN only).',
  );
}

function judgeProcesses({ seesProcesses }: NodeFacts): Finding {
  return seesProcesses
    ? ok('processes', 'The processes of containers can be inspected.')
    : missing(
        'processes',
        'This process may not inspect container processes: /proc/1/ns/mnt cannot be read. Run it as root with ' +
          'CAP_SYS_PTRACE (securityContext.capabilities.add).',
      );
}

function judgeLockdown({ lockdown, lsmList }: NodeFacts): Finding {
  if (lockdown === undefined && lsmList === undefined)
    return {
      name: 'lockdown',
      state: 'limited',
      sentence:
        "Kernel lockdown is not known, because securityfs is not mounted. Only the level 'confidentiality' prevents enforcement.",
    };
  const level = /\[(\w+)\]/.exec(lockdown ?? '')?.[1];
  return level === 'confidentiality'
    ? missing(
        'lockdown',
        "Kernel lockdown is at 'confidentiality', which forbids BPF programs to read kernel memory. Boot with " +
          'lockdown=integrity or without lockdown.',
      )
    : ok('lockdown', `Kernel lockdown: ${level ?? 'not in this kernel'}.`);
}

function judgeRingBuffer({ ringBuffer, seccompFiltered }: NodeFacts): Finding {
  if (ringBuffer.works) return ok('ring-buffer', 'BPF ring buffers are available.');
  const seccomp = seccompFiltered
    ? 'The seccomp profile may refuse bpf(), as the default one of CRI-O up to 1.30 does: set ' +
      'agent.podSecurityContext.seccompProfile.type of the chart to Unconfined. Otherwise '
    : '';
  const remedy =
    ringBuffer.code === 'EPERM'
      ? `${seccomp}BPF is not permitted, or the limit on locked memory (RLIMIT_MEMLOCK) is too low: raise that limit, or run as root with CAP_SYS_RESOURCE.`
      : `Update to Linux ${OLDEST_KERNEL.major}.${OLDEST_KERNEL.minor} or later.`;
  return missing('ring-buffer', `A BPF ring buffer cannot be made: ${ringBuffer.message}. ${remedy}`);
}

function judgeHook(attachment: Attachment | NoAttachment, { ftraceSwitch }: NodeFacts): Finding {
  if ('problem' in attachment) return missing('hook', attachment.problem);
  if (ftraceSwitch === '0')
    return { name: 'hook', state: 'limited', sentence: `${capitalized(describeNotCalled(ftraceSwitch))}.` };
  return attachment.degraded === undefined
    ? ok('hook', `Execs are checked by ${attachment.programs.join(', ')}: ${attachment.reason}`)
    : { name: 'hook', state: 'limited', sentence: attachment.degraded };
}

function judgeBpfFs({ bpfFsMagic }: NodeFacts): Finding {
  return isBpfFs(bpfFsMagic)
    ? ok('bpffs', 'The BPF file system is mounted.')
    : missing(
        'bpffs',
        'No BPF file system is mounted at /sys/fs/bpf, so enforcement would end with the agent. Install the chart with ' +
          '--set agent.mountBpfFs=true, or run `mount -t bpf bpf /sys/fs/bpf` on the node.',
      );
}

function judgeKeySize({ largeKeys }: NodeFacts): Finding {
  if (largeKeys.works) return ok('key-size', 'Paths of up to 4,095 bytes can be listed.');
  return {
    name: 'key-size',
    state: 'limited',
    sentence:
      `This kernel takes map keys of at most 512 bytes (${largeKeys.code}). ` +
      'Paths of more than 508 bytes are therefore never found in an allow-list. Update to Linux 5.11 or later if you have longer paths.',
  };
}

function ok(name: Finding['name'], sentence: string): Finding {
  return { name, state: 'ok', sentence };
}

function missing(name: Finding['name'], sentence: string): Finding {
  return { name, state: 'missing', sentence };
}
