import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { expect, it } from 'vitest';
import { createCheckPod } from './node-check-pod.ts';
import { mergeNodeFindings, parseCheckOutput } from './node-check.ts';

const OUTPUT = `ok       kernel     Kernel 6.12.
limited  hook       This kernel preempts.
MISSING  nri        NRI is off.
unknown  validator  Not known.
This node cannot run the agent as it is.
`;

it('reports every line of agent check that is not ok', () => {
  expect(parseCheckOutput(OUTPUT)).toEqual([
    { check: 'node-hook', severity: 'warning', message: 'hook: This kernel preempts.' },
    { check: 'node-nri', severity: 'error', message: 'nri: NRI is off.' },
    { check: 'node-validator', severity: 'note', message: 'validator: Not known.' },
  ]);
});

it.each(['', 'ok  kernel  Kernel 6.12.\n', 'exec format error\n'])(
  'does not pass a node that prints %j',
  (text) => {
    expect(parseCheckOutput(text)).toMatchObject([{ check: 'node-check', severity: 'error' }]);
  },
);

it('reports a finding of several nodes once', () => {
  const findings = parseCheckOutput(OUTPUT);
  const results = ['a', 'b', 'c', 'd'].map((node) => ({
    node,
    findings: findings.slice(0, node === 'b' ? 2 : 1),
  }));
  expect(mergeNodeFindings(results).map(({ subject }) => subject)).toEqual([
    '4 nodes (a, b, c, …)',
    'node b',
  ]);
});

it.each([
  ['containerd://2.1.4', 'v1.34.3', '/etc/containerd'],
  ['cri-o://1.33.1', 'v1.33.2', '/etc/crio'],
  ['containerd://2.0.5-k3s1', 'v1.33.1+k3s1', '/var/lib/rancher/k3s/agent/etc/containerd'],
  ['containerd://2.0.5-k3s1', 'v1.33.1+rke2r1', '/var/lib/rancher/rke2/agent/etc/containerd'],
])('mounts the configuration of %s on %s', (containerRuntimeVersion, kubeletVersion, path) => {
  const node: KubeObject = {
    metadata: { name: 'n' },
    status: { nodeInfo: { containerRuntimeVersion, kubeletVersion } },
  };
  expect(createCheckPod(node, 'agent').spec?.volumes?.at(-1)?.hostPath).toEqual({ path });
});
