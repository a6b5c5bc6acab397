import { expect, it } from 'vitest';
import { API_VERSION } from '../resources/api-names.ts';
import { RUNTIME } from '../resources/exec-origin.ts';
import { parseWorkloadPolicy } from '../resources/workload-policy.ts';
import { findUnmetCondition } from './denied-commands.ts';
import { rulesIn } from '../testing/rules-example.ts';

const SHELL = { allowedInScripts: ['/usr/bin/dash'], allowedCommands: [{ command: ['sh', '-c', 'ok'] }] };
const ADD = 'add this entry to allowedCommands';

it.each<[readonly string[], object, string | undefined]>([
  [['sh', '-c', 'ok'], SHELL, undefined],
  [['sh', '-c', 'new'], SHELL, `${ADD}: ["sh","-c","new"]`],
  [['/bin/sh', '-c', 'ok'], SHELL, ADD],
  [['sh', '-c', 'x'.repeat(2_000)], SHELL, 'Move the command into a script'],
  [['ping'], SHELL, undefined],
  [['ping'], { ...SHELL, unlistedCommands: 'Deny' }, ADD],
  [['ping'], { allowedInScripts: ['/usr/bin/p*'] }, ADD],
  [['cat'], { allowedInScripts: ['/bin/busybox'] }, ADD],
  [['cat'], { allowedInScripts: ['/bin/busybox'], allowed: ['/opt/cat'] }, undefined],
  // Either file may be `sh`.
  [['sh'], { ...SHELL, allowed: ['/usr/bin/bash'] }, undefined],
  [['sh'], { allowed: [] }, undefined],
])('judges a probe by the name of its program: %j under %j', (command, executables, expected) => {
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'protect', defaultRules: { executables } },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  expect(findUnmetCondition(rulesIn(parsed.value.spec), { caller: RUNTIME, command })).toEqual(
    expected && expect.stringContaining(expected),
  );
});
