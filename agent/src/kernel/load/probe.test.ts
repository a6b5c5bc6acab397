import { describe, expect, test } from 'vitest';

import { EXAMPLE_FACTS, refused } from '../../testing/node-facts-example.ts';
import type { NodeFacts } from './node-facts.ts';
import { assessNode, type Finding } from './probe.ts';

function finding(name: Finding['name'], change: Partial<NodeFacts>): Finding {
  const found = assessNode({ ...EXAMPLE_FACTS, ...change }).findings.find((each) => each.name === name);
  if (found === undefined) throw new Error(`no finding '${name}'`);
  return found;
}

test('a supported node passes every check', () => {
  const report = assessNode(EXAMPLE_FACTS);
  expect(report.findings.map(({ state }) => state)).toEqual(Array(9).fill('ok'));
  expect(report).toMatchObject({ usable: true, largeKeys: true });
});

describe('each missing requirement makes the node unusable and has a remedy', () => {
  test.each<[Finding['name'], Partial<NodeFacts>, string]>([
    [
      'kernel',
      { release: '5.4.0-42-generic' },
      'Kernel 5.4.0-42-generic is too old; update to Linux 5.10 or later.',
    ],
    ['kernel', { release: 'unknown' }, "release 'unknown' is not a version"],
    ['btf', { kernelBtf: false }, 'CONFIG_DEBUG_INFO_BTF=y'],
    ['permission', { effectiveCapabilities: '00000000a80425fb' }, 'securityContext.capabilities.add'],
    [
      'permission',
      { effectiveCapabilities: undefined },
      'may not use BPF: it lacks CAP_BPF and CAP_PERFMON.',
    ],
    ['permission', { effectiveCapabilities: '0000008000000000' }, 'it lacks CAP_PERFMON.'],
    ['permission', { effectiveCapabilities: '0000004000000000' }, 'it lacks CAP_BPF.'],
    ['processes', { seesProcesses: false }, 'CAP_SYS_PTRACE (securityContext.capabilities.add)'],
    ['lockdown', { lockdown: 'none integrity [confidentiality]' }, 'lockdown=integrity'],
    ['ring-buffer', { ringBuffer: refused('EINVAL') }, 'Update to Linux 5.10 or later.'],
    ['ring-buffer', { ringBuffer: refused('EPERM') }, 'RLIMIT_MEMLOCK'],
    [
      'ring-buffer',
      { ringBuffer: refused('EPERM'), seccompFiltered: true },
      'agent.podSecurityContext.seccompProfile.type',
    ],
    ['hook', { lsmList: '', fmodRetProgram: refused('EPERM') }, 'No hook can deny an exec here.'],
    ['bpffs', { bpfFsMagic: 0x62656572 }, 'mount -t bpf bpf /sys/fs/bpf'],
    ['bpffs', { bpfFsMagic: undefined }, 'mount -t bpf bpf /sys/fs/bpf'],
  ])('%s', (name, change, words) => {
    expect(finding(name, change)).toMatchObject({ state: 'missing' });
    expect(finding(name, change).sentence).toContain(words);
    expect(assessNode({ ...EXAMPLE_FACTS, ...change }).usable).toBe(false);
  });
});

describe('limits leave the node usable', () => {
  test.each<[Finding['name'], Partial<NodeFacts>, string]>([
    ['key-size', { largeKeys: refused('E2BIG') }, 'Paths of more than 508 bytes'],
    ['hook', { ftraceSwitch: '0' }, 'No exec is checked, because the kernel does not call'],
    ['lockdown', { lockdown: undefined, lsmList: undefined }, 'because securityfs is not mounted'],
    [
      'hook',
      { lsmList: 'capability', schedPreempt: 'none voluntary (full)', returnProbe: refused('EACCES') },
      'Boot with lsm=capability,integrity,bpf',
    ],
  ])('%s', (name, change, words) => {
    expect(finding(name, change)).toMatchObject({ state: 'limited' });
    expect(finding(name, change).sentence).toContain(words);
    expect(assessNode({ ...EXAMPLE_FACTS, ...change }).usable).toBe(true);
  });
});

test('CAP_BPF with CAP_PERFMON is enough', () => {
  expect(finding('permission', { effectiveCapabilities: '000000c000000000' }).state).toBe('ok');
});

test('lockdown=confidentiality is named as what it is, whatever errors come of it', () => {
  const locked: Partial<NodeFacts> = {
    lockdown: 'none integrity [confidentiality]',
    ringBuffer: refused('EPERM'),
    lsmProgram: refused('EPERM'),
    fmodRetProgram: refused('EPERM'),
  };
  expect(finding('lockdown', locked).sentence).toBe(
    "Kernel lockdown is at 'confidentiality', which forbids BPF programs to read kernel memory. Boot with " +
      'lockdown=integrity or without lockdown.',
  );
  expect(assessNode({ ...EXAMPLE_FACTS, ...locked }).usable).toBe(false);
});

test('lockdown integrity, and a kernel without lockdown, are fine', () => {
  expect(finding('lockdown', { lockdown: 'none [integrity] confidentiality' }).state).toBe('ok');
  expect(finding('lockdown', { lockdown: undefined }).state).toBe('ok');
});
