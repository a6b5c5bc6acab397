// Helpers for the gate's tests in a guest, where the gate has the real paths.

import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { GatedPolicy } from '@runtime-enforcer/agent/gate/gate-list';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { eventually } from '../runner/eventually.ts';
import type { Cri } from '../runtime/cri.ts';
import { type PodSpec, removePod, runPod } from '../runtime/pod.ts';
import type { GateNode } from './gate-node.ts';

export const GATE_IN_GUEST = '/run/payload/gate';
export const REFUSED = /waits for the agent of Runtime Enforcer/;
const GATED_POLICY: GatedPolicy = {
  namespace: 'default',
  name: 'web',
  mode: 'protect',
  roles: [],
  spec: undefined,
};
export const GATED_POD = {
  name: 'web',
  labels: { [POLICY_LABEL]: 'web' },
  containers: [{ name: 'main', command: ['/opt/test/pause'] }],
} as const satisfies PodSpec;

/** Leaves the files of an agent that protected {@link GATED_POD}, and has died. */
export async function leaveAgentFiles(node: GateNode, pod: string): Promise<void> {
  await node.prepare();
  await node.setOwner(pod);
  // The guest's pods are on the host network, so they wait only after an agent has answered.
  node.files.mark('connected');
  await node.writeList([GATED_POLICY]);
}

export async function untilRecorded(
  node: GateNode,
  name: 'state' | 'host-file',
  fields: object,
): Promise<void> {
  let found: unknown;
  await eventually(
    () => `the gate's file ${name} has ${JSON.stringify(fields)}; it is ${JSON.stringify(found)}`,
    async () => isDeepStrictEqual((found = await node.read(name)), { version: 1, ...fields }) || undefined,
  );
}

/** Asserts that the gate refuses {@link GATED_POD}, and lets a pod without a policy start. */
export async function mustHoldOnlyProtectedPod(cri: Cri): Promise<void> {
  await assert.rejects(runPod(cri, GATED_POD), REFUSED);
  await removePod(cri, await runPod(cri, { ...GATED_POD, labels: {} }));
}
