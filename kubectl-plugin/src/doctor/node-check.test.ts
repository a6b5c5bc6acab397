import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { expect, it } from 'vitest';
import { toPlainText } from '../base/line.ts';
import { checkNodes, createCheckPod, mergeNodeFindings, parseCheckOutput } from './node-check.ts';
import { toPrintedFinding } from './printed-finding.ts';

const toOutput = (...checks: (readonly [name: string, state: string, sentence: string])[]): string =>
  JSON.stringify({ checks: checks.map(([name, state, sentence]) => ({ name, state, sentence })) });
const OUTPUT = toOutput(
  ['kernel', 'ok', 'Kernel 6.12.'],
  ['hook', 'limited', 'This kernel preempts.'],
  ['nri', 'missing', 'NRI is off.'],
  ['validator', 'unknown', 'Not known.'],
);
const NODE = { metadata: { name: 'n' } };

it('reports every line of agent check that is not ok', () => {
  expect(parseCheckOutput(OUTPUT, NODE)).toEqual([
    { check: 'node-hook', severity: 'warning', message: 'hook: This kernel preempts.' },
    { check: 'node-nri', severity: 'error', message: 'nri: NRI is off.' },
    { check: 'node-validator', severity: 'note', message: 'validator: Not known.' },
  ]);
});

it('reads the report of an agent, whatever else its log holds', () => {
  const checks = [
    { name: 'kernel', state: 'ok', sentence: 'Kernel 6.12.' },
    { name: 'nri', state: 'missing', sentence: 'NRI is off.\nMISSING hook Two lines.', later: true },
  ];
  expect(parseCheckOutput(`libbpf: a warning\n{\n${JSON.stringify({ checks })}\n`, NODE)).toEqual([
    { check: 'node-nri', severity: 'error', message: 'nri: NRI is off.\nMISSING hook Two lines.' },
  ]);
});

it.each(['', '{"checks":7}\n', 'ok  kernel  Kernel 6.12.\n', 'exec format error\n'])(
  'does not pass a node that prints %j',
  (text) => {
    expect(parseCheckOutput(text, NODE)).toMatchObject([{ check: 'node-check', severity: 'error' }]);
  },
);

it.each([
  ['nri', 'kubernetes.azure.com/cluster', 'Ubuntu 22.04.5 LTS', '5.15.0-1091-azure', 'amd64', 'on AKS'],
  [
    'hook',
    'a',
    'Amazon Linux 2023.8.20250721',
    '6.1.141-165.249.amzn2023.aarch64',
    'arm64',
    'on EKS with Graviton',
  ],
  ['nri', 'a', 'Bottlerocket OS 1.42.0 (aws-k8s-1.32)', '6.1.140', 'arm64', 'use a Bottlerocket variant'],
  ['lockdown', 'a', 'Talos (v1.13.2)', '6.18.9-talos', 'amd64', 'upgrade Talos'],
  [
    'hook',
    'minikube.k8s.io/name',
    'Buildroot 2025.02',
    '6.6.95',
    'arm64',
    'create the cluster with minikube',
  ],
  ['nri', 'a', 'Ubuntu 22.04.5 LTS', '5.15.0-140-generic', 'amd64', undefined],
  ['hook', 'a', 'Amazon Linux 2023.8.20250721', '6.12.37-61.105.amzn2023.aarch64', 'arm64', undefined],
  ['bpffs', 'a', 'Talos (v1.13.2)', '6.18.9-talos', 'amd64', undefined],
])(
  'gives the step for %s with the label %s on %s',
  (check, label, osImage, kernelVersion, architecture, step) => {
    const nodeInfo = { osImage, kernelVersion, architecture };
    const node: KubeObject = { metadata: { name: 'n', labels: { [label]: 'x' } }, status: { nodeInfo } };
    const [finding] = parseCheckOutput(toOutput([check, 'missing', 'No.']), node);
    expect(
      toPlainText(finding?.message ?? '')
        .split(' For this platform: ')[1]
        ?.slice(0, step?.length),
    ).toBe(step);
  },
);

it('reports a finding of several nodes once', () => {
  const findings = parseCheckOutput(OUTPUT, NODE);
  const results = ['a', 'b', 'c', 'd'].map((node) => ({
    node,
    findings: findings.slice(0, node === 'b' ? 2 : 1),
  }));
  expect(
    mergeNodeFindings(results)
      .map((each) => toPrintedFinding(each))
      .map(({ subject }) => subject),
  ).toEqual(['4 nodes (a, b, c, d)', 'node b']);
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

it('deletes its pods and its namespace when it is interrupted, and skips a node that is not ready', async () => {
  const interruption = new AbortController();
  const requests: string[] = [];
  const client: ApiClient = {
    async request({ method = 'GET', path }) {
      requests.push(`${method} ${path}`);
      if (path.endsWith('/pods')) interruption.abort();
      return await Promise.resolve({ metadata: { name: 'check' } });
    },
    stream: async () => await Promise.reject(new Error('no log is read')),
  };
  const nodes: KubeObject[] = ['False', 'True'].map((status) => ({
    metadata: { name: status },
    status: { conditions: [{ type: 'Ready', status }] },
  }));
  const check = { client, image: 'agent', namespace: undefined, signal: interruption.signal };
  await expect(checkNodes(nodes, check)).rejects.toMatchObject({ name: 'AbortError' });
  expect(requests).toEqual([
    'POST /api/v1/namespaces',
    'POST /api/v1/namespaces/check/pods',
    'DELETE /api/v1/namespaces/check/pods/check',
    'DELETE /api/v1/namespaces/check',
  ]);
});

it.each([
  ['kind://docker/kind/kind-worker', 'note'],
  ['aws:///eu-west-1a/i-0a', 'error'],
])('reports a missing BPF file system on %s as a %s', (providerID, severity) => {
  const text = toOutput(['bpffs', 'missing', 'No BPF file system is mounted.']);
  expect(parseCheckOutput(text, { ...NODE, spec: { providerID } })).toMatchObject([{ severity }]);
});
