import { expect, it } from 'vitest';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { workloadOf } from '../../harness/chart/rendered-pods.ts';

async function renderAgent(values: object = {}) {
  const { pod, container: agent } = workloadOf(await renderChart({ values }), 'agent');
  const gate = pod.containers.find(({ name }) => name === 'gate') ?? expect.fail('the pod has no gate');
  const hostPathOf = (name: string): unknown => pod.volumes.find((each) => each.name === name)?.['hostPath'];
  return { agent, gate, hostPathOf, flags: agent.args?.filter((arg) => arg.startsWith('--gate')) };
}

it.each([
  ['the defaults', {}],
  ['stored values that lack agent.gate', { agent: { gate: null } }],
])('%s run the gate, and give only the gate the mount of /opt', async (_, values) => {
  const { agent, gate, hostPathOf, flags } = await renderAgent(values);
  expect(flags).toEqual(['--gate-max-wait=10m', '--gate-on-host', '--gate-exempt-namespaces=cert-manager']);
  expect(gate.image).toBe(agent.image);
  expect(Object.keys(gate).filter((field) => field.endsWith('Probe'))).toEqual([]);
  // With a type, the kubelet would fail the pod on a node that has no /opt.
  expect(hostPathOf('host-opt')).toEqual({ path: '/opt' });
  expect(gate.volumeMounts).toContainEqual({ name: 'host-opt', mountPath: '/host/opt' });
  expect(agent.volumeMounts.map(({ name }) => name)).not.toContain('host-opt');
});

it('the values remove the limit and the file on the host, and do not move the list', async () => {
  const gate = { maxWait: 'none', installOnHost: false };
  const { hostPathOf, flags } = await renderAgent({ agent: { gate, stateDir: '/data' } });
  expect(flags).toEqual(['--gate-max-wait=none', '--gate-exempt-namespaces=cert-manager']);
  expect(hostPathOf('host-opt')).toBeUndefined();
  expect(hostPathOf('gate-list')).toMatchObject({ path: '/var/lib/runtime-enforcer/gate' });
});

it.each(['', '0s', '10', 'never'])(
  'the chart rejects the limit %j, which the agent would not accept',
  async (maxWait) => {
    await expect(renderAgent({ agent: { gate: { maxWait } } })).rejects.toThrow('maxWait');
  },
);

it('nriFailopen reaches the gate itself, because the agent may not start', async () => {
  expect((await renderAgent({ agent: { nriFailopen: true } })).gate.args).toEqual(['--fail-open']);
  expect((await renderAgent()).gate.args).toBeUndefined();
});

it.each([true, false])(
  'with nriFailopen=%s, the wait on a new node follows the gate',
  async (nriFailopen) => {
    const rendered = JSON.stringify(await renderChart({ values: { agent: { nriFailopen } } }));
    expect(/wait-for-agent|waiting-pod/.test(rendered)).toBe(!nriFailopen);
  },
);

it.each([
  ['10%', '--leave'],
  [0, '--leave-soon'],
  ['0%', '--leave-soon'],
])('with maxSurge %j, the gate of a deleted pod gets %s', async (maxSurge, option) => {
  const { gate } = await renderAgent({ agent: { maxSurge } });
  expect(gate).toMatchObject({ lifecycle: { preStop: { exec: { command: [expect.any(String), option] } } } });
});

it("the gate keeps the pod's class Guaranteed", async () => {
  const limits = { cpu: '1', memory: '256Mi' };
  const { resources } = (await renderAgent({ agent: { resources: { limits, requests: limits } } })).gate;
  expect(resources['requests']).toEqual(resources['limits']);
  expect((await renderAgent()).gate.resources['requests']).toEqual({ cpu: '1m', memory: '4Mi' });
});

it("agent.gate.resources replaces the gate's resources as a whole, and leaves the agent's alone", async () => {
  const resources = { requests: { cpu: '10m', memory: '64Mi' } };
  const { agent, gate } = await renderAgent({ agent: { gate: { resources } } });
  // The default limit of 32Mi must not remain, because it is below the request.
  expect(gate.resources).toEqual(resources);
  expect(agent.resources).toEqual((await renderAgent()).agent.resources);
});
