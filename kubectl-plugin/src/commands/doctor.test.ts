import { REQUIRED_PLUGINS_ANNOTATION } from '../doctor/required-plugins.ts';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { NODES, PODS, POLICIES } from '../cluster/objects.ts';
import { componentPod } from '../testing/component-pod.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';

/** Returns a function that prints the output of a command, in a cluster with one pod that has a policy. */
function clusterWithPod(annotations: object = {}) {
  const cluster = createFakeCluster();
  cluster.put(NODES, { metadata: { name: 'node-1' } });
  for (const component of ['agent', 'controller'] as const) cluster.put(PODS, componentPod(component));
  const spec = { mode: 'protect', defaultRules: {} };
  cluster.put(POLICIES, { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'web' }, spec });
  cluster.put(PODS, {
    metadata: { name: 'web-0', labels: { [POLICY_LABEL]: 'web' }, annotations },
    spec: { nodeName: 'node-1', containers: [{ name: 'app' }] },
  });
  return async (line: string) => (await cluster.run(line)).stdout;
}

it('says in two lines, before its last line, that pods start unchecked after a reboot', async () => {
  const print = clusterWithPod();
  expect((await print('doctor')).split('\n').slice(-4)).toEqual([
    'After a node reboots, its pods can start before the agent, and run unchecked.',
    'To see how to prevent that: kubectl runtime-enforcer doctor -o wide',
    expect.stringMatching(/ found\.$/),
    '',
  ]);
  expect(await print('doctor -o wide')).toMatch(
    /^Rebooted nodes that the gate does not cover: .* To prevent that, /m,
  );
  expect(await print('doctor -o wide')).not.toContain('After a node reboots');
  expect(await print('doctor -o json')).not.toContain('reboot');
});

it('says nothing about a reboot if the pods wait for the agent', async () => {
  const output = await clusterWithPod({ [REQUIRED_PLUGINS_ANNOTATION]: '[runtime-enforcer-agent]' })(
    'doctor',
  );
  expect(output).toMatch(/ found\.\n$/);
  expect(output).not.toMatch(/reboot/i);
});
