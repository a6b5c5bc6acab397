import { readdirSync } from 'node:fs';
import { release } from 'node:os';

import { expect, test } from 'vitest';

import { mountBpfFs, PROBE_OBJECT } from '../../testing/native-test-objects.ts';
import { loadNative } from '../addon.ts';
import { gatherNodeFacts, isBpfFs } from './node-facts.ts';

const native = loadNative();

test('gathers the facts of this node and leaks no descriptor', () => {
  gatherNodeFacts(native, { objectPath: PROBE_OBJECT });
  const before = readdirSync('/proc/self/fd').length;
  const facts = gatherNodeFacts(native, { objectPath: PROBE_OBJECT });
  expect(readdirSync('/proc/self/fd').length).toBe(before);
  expect(facts).toMatchObject({ release: release(), kernelBtf: true, ringBuffer: { works: true } });
  expect(facts.effectiveCapabilities).toMatch(/^[0-9a-f]{16}$/);
  expect(facts.commandLine).not.toBe('');
});

test('reads the given mount point', () => {
  const bpfFs = mountBpfFs();
  try {
    const facts = gatherNodeFacts(native, {
      objectPath: PROBE_OBJECT,
      bpfFs: bpfFs.path,
    });
    expect(isBpfFs(facts.bpfFsMagic)).toBe(true);
  } finally {
    bpfFs.remove();
  }
});

test('an unreadable probe object fails with its file name', () => {
  const { lsmProgram, fmodRetProgram } = gatherNodeFacts(native, { objectPath: '/nowhere/probe.bpf.o' });
  for (const attempt of [lsmProgram, fmodRetProgram])
    expect(attempt).toMatchObject({
      works: false,
      code: 'ENOENT',
      message: expect.stringContaining('/nowhere/probe.bpf.o') as string,
    });
});
