import { CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { EVENTS } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { type FakeCluster, createFakeCluster } from '../testing/fake-cluster.ts';

function clusterWith(...agentNodes: readonly string[]): FakeCluster {
  const cluster = createFakeCluster();
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: {
      mode: 'protect',
      unlistedContainers: 'deny',
      rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } },
    },
  });
  cluster.put(PODS, {
    metadata: { name: 'web-0', labels: { [POLICY_LABEL]: 'web' } },
    spec: { nodeName: 'node-1', containers: [{ name: 'app' }, { name: 'side' }] },
  });
  const labels = {
    // With the chart's nameOverride.
    'app.kubernetes.io/name': 'guard',
    'app.kubernetes.io/part-of': 'runtime-enforcer',
    'app.kubernetes.io/component': 'agent',
  };
  for (const nodeName of agentNodes) {
    cluster.put(PODS, {
      metadata: { name: `agent-${nodeName}`, labels },
      spec: { nodeName },
      status: { conditions: [{ type: 'Ready', status: 'True' }] },
    });
  }
  return cluster;
}

describe('explain', () => {
  it('reports a denial only if an agent is ready on the node', async () => {
    const there = await clusterWith('node-1').run('explain web-0 /bin/sh');
    expect(there.stdout).toContain('Does an agent run on node node-1? yes\n');
    expect(there.stdout).toContain('The exec is denied');
    expect(there.code).toBe(3);
    const elsewhere = await clusterWith('node-2').run('explain web-0 /bin/sh');
    expect(elsewhere.stdout).toContain('Does an agent run on node node-1? no agent is ready there\n');
    expect(elsewhere.stdout).not.toContain('denied');
    expect(elsewhere.code).toBe(0);
  });

  it.each([CONTAINER_EVENT.notEnforceable, CONTAINER_EVENT.unchecked, CONTAINER_EVENT.unenforced])(
    'reports no denial in a container with a %s Event',
    async (reason) => {
      const cluster = clusterWith('node-1');
      const message = 'Container app runs unchecked.';
      const involvedObject = { namespace: 'shop', name: 'web-0', fieldPath: 'spec.containers{app}' };
      cluster.put(EVENTS, { metadata: { name: 'web-0.1' }, involvedObject, reason, message });
      const { code, stdout } = await cluster.run('explain web-0 /bin/sh -c app');
      expect(stdout).toContain(`The exec is not checked. ${message}`);
      expect(code).toBe(0);
      const json = await cluster.run('explain web-0 /bin/sh -c app -o json');
      expect(JSON.parse(json.stdout)).toMatchObject({ outcome: 'unenforced' });
      expect((await cluster.run('explain web-0 /bin/sh -c side')).code).toBe(3);
    },
  );

  it.each(['app', 'side'])('suggests a command that allows the exec in container %s', async (container) => {
    const cluster = clusterWith('node-1');
    const denied = await cluster.run(`explain web-0 /bin/sh -c ${container}`);
    const [, printed = ''] = /^To allow it: kubectl runtime-enforcer (.*)$/m.exec(denied.stderr) ?? [];
    expect(await cluster.run(printed)).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^warning: \/bin\/sh starts .*\n$/) as string,
    });
    expect((await cluster.run(`explain web-0 /bin/sh -c ${container}`)).stdout).toContain('is allowed.');
  });
});
