// After an upgrade, the new gate reads the list that the previous release's agent has left on the node.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { GATE_LASTING_DIRECTORY } from '@runtime-enforcer/agent/gate/gate-files';
import { expect, it } from 'vitest';
import { LAST_WITHOUT_GATE, UNTAGGED_RELEASES } from '../../harness/released/releases.ts';
import { createNode, startRuntime, untilRegistered } from './gate-fixture.ts';

const STORED = join(import.meta.dirname, '../../harness/released/stored');
const WITH_GATE = UNTAGGED_RELEASES.slice(UNTAGGED_RELEASES.indexOf(LAST_WITHOUT_GATE) + 1);

it.each(WITH_GATE)('the gate decides by the list that $name stored', async ({ name }) => {
  const node = await createNode();
  await node.files.writeList(
    await readFile(join(STORED, name, 'gate', GATE_LASTING_DIRECTORY, 'list'), 'utf8'),
  );
  const runtime = await startRuntime(node);
  node.startPodGate('first');
  await untilRegistered(runtime);

  expect(await runtime.run({ name: 'db-0' })).toBe('creation refused');
  expect(await runtime.run({ namespace: 'pay', labels: {} })).toBe('creation refused');
  expect(await runtime.run({ labels: {} })).toBe('started');
  expect(await runtime.run({ name: 'web-1' })).toBe('started');
  expect(await runtime.run({ namespace: 'kube-system', labels: {} })).toBe('started');
  expect(await node.passed()).toMatchObject([{ reason: 'undecided' }, { reason: 'exempt' }]);
});
