// After an upgrade, the new gate reads the list that the previous release's agent has left on the node. During an
// upgrade and after a rollback, the gates of two releases run side by side, and share the new agent's files.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { GATE_LASTING_DIRECTORY } from '@runtime-enforcer/agent/gate/gate-files';
import { expect, it, onTestFinished } from 'vitest';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { buildGate } from '../../../tools/release/images/gate-build.ts';
import { GateNode } from '../../harness/gate/gate-node.ts';
import { releasedSources } from '../../harness/released/released-sources.ts';
import { LAST_RELEASE, LAST_WITHOUT_GATE, UNTAGGED_RELEASES } from '../../harness/released/releases.ts';
import { countRegistrations, createNode, startRuntime, untilRegistered } from './gate-fixture.ts';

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

it('the gate of the last release reads the new list, and passes its connection to the new gate and back', async () => {
  const program = await buildGate(hostArchitecture(), await releasedSources(LAST_RELEASE));
  const node = await createNode();
  const released = new GateNode(program, node.path('/'));
  onTestFinished(() => released.stop());
  const runtime = await startRuntime(node);
  let connected = released.startPodGate('released');
  await untilRegistered(runtime);
  expect(await runtime.run()).toBe('creation refused');

  for (const [release, pod] of [
    [node, 'upgraded'],
    [released, 'rolled-back'],
  ] as const) {
    const next = release.startPodGate(pod);
    await connected.leave();
    await connected.stop();
    connected = next;
    expect(await runtime.run()).toBe('creation refused');
    expect(await runtime.run({ labels: {} })).toBe('started');
  }
  expect(countRegistrations(runtime)).toBe(1);
});
