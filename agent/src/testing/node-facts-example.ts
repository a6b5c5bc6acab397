import type { Attempt, NodeFacts } from '../kernel/load/node-facts.ts';

/** The facts of a current Debian node that meets all requirements. */
export const EXAMPLE_FACTS: NodeFacts = {
  architecture: 'x64',
  release: '6.12.117-cloud-amd64',
  version: '#1 SMP PREEMPT_DYNAMIC Debian 6.12.117-1',
  kernelBtf: true,
  effectiveCapabilities: '000001ffffffffff',
  seccompFiltered: false,
  seesProcesses: true,
  lockdown: '[none] integrity confidentiality',
  lsmList: 'lockdown,capability,landlock,yama,apparmor,bpf',
  ringBuffer: { works: true },
  largeKeys: { works: true },
  lsmCalled: false,
  lsmProgram: { works: true },
  fmodRetProgram: { works: true },
  returnProbe: { works: true },
  lsmReentry: true,
  bpfFsMagic: 0xcafe4a11,
  schedPreempt: 'none (voluntary) full',
  ftraceSwitch: '1',
  commandLine: 'root=/dev/vda1 quiet',
  kernelConfig: undefined,
};

/** For tests: an attempt that the kernel refused. */
export function refused(code: string): Attempt {
  return { works: false, code, message: `attach program 'probe': refused (${code})` };
}
