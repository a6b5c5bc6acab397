import { REQUIRED_PLUGINS_ANNOTATION } from './required-plugins.ts';
import { describe, expect, it } from 'vitest';
import { findings, healthy, known, node, pod } from '../testing/doctor-facts.ts';
import type { ClusterFacts } from './facts.ts';
import { rebootLines, startupLines } from './startup-checks.ts';

const KEY = 'example.org/new';
const controller = (...args: string[]) => ({
  controllers: known([
    { ...pod('controller-1', 'n1'), spec: { containers: [{ name: 'controller', args }] } },
  ]),
});
const TAINTING = controller(`--startup-taint=${KEY}`);

describe('a node with the startup taint', () => {
  const tainted = (name: string, key: string, creationTimestamp = '2026-05-01T00:00:00Z') => ({
    ...node(name),
    metadata: { name, creationTimestamp },
    spec: { taints: [{ key, effect: 'NoSchedule' }] },
  });

  it('is no finding while it joins, with or without an agent', async () => {
    const nodes = known(['n1', 'n2'].map((name) => tainted(name, KEY, '2026-05-31T23:59:00Z')));
    expect(await findings({ ...TAINTING, nodes })).toEqual([]);
  });

  it('is a warning if it keeps the taint with a ready agent', async () => {
    expect(await findings({ ...TAINTING, nodes: known([tainted('n1', KEY)]) })).toMatchObject([
      { check: 'startup-taint', severity: 'warning', subject: 'node n1' },
    ]);
  });

  it('names the value if nothing removes the taint', async () => {
    const nodes = known([tainted('n1', 'runtimeenforcer.kubewarden.io/agent-not-ready')]);
    expect((await findings({ nodes }))[0]?.message).toContain("Set the chart's value startupTaint.enabled");
  });
});

describe('the window on new and rebooted nodes', () => {
  const workload = (metadata: object = {}, spec: object = {}) => ({
    metadata: { name: 'web', namespace: 'shop', ...metadata },
    spec: { containers: [{ name: 'app' }], ...spec },
  });
  const waiting = workload({ annotations: { [REQUIRED_PLUGINS_ANNOTATION]: '[runtime-enforcer-agent]' } });

  it.each<[string, Partial<ClusterFacts>, RegExp]>([
    ['no pod under a policy', {}, /^$/],
    [
      'the defaults',
      { boundPods: known([workload(), waiting]) },
      /^New nodes: .*unchecked.*set the chart's value startupTaint.enabled.*\nRebooted nodes that the gate does not cover: .*unchecked.*requireNriPlugin.*replace 1 pod\.$/,
    ],
    [
      'the wait for the agent of a new node',
      { ...controller('--admission-wait-for-agent'), boundPods: known([workload()]) },
      /^New nodes: Protected pods wait up to three minutes.* DaemonSets.* other schedulers.*unchecked.*startupTaint.enabled/,
    ],
    [
      'the taint alone',
      { ...TAINTING, boundPods: known([workload()]) },
      /^New nodes: Pods wait .* taint example.org\/new.*\nRebooted nodes that the gate does not cover: Pods can restart before the agent, and then run unchecked/,
    ],
    [
      'a runtime without a validator',
      { boundPods: known([waiting]), nodes: known([node('n1', 'containerd://2.1.9')]) },
      /^New nodes: .*unchecked.*\nRebooted nodes that the gate does not cover: .*upgrade 1 node to containerd 2.2 or cri-o 1.35\.$/,
    ],
    [
      'pods that require the agent, and pods that a node needs',
      {
        ...controller('--exempt-namespaces=a,calico'),
        boundPods: known([waiting, workload({}, { hostNetwork: true }), workload({ namespace: 'calico' })]),
      },
      /^New and rebooted nodes: Pods wait .* if NRI's validator is enabled .* does not apply to 2 pods that/,
    ],
  ])('with %s', async (_, change, expected) => {
    const facts = { ...(await healthy()), ...change };
    const lines = startupLines(facts).join('\n');
    expect(lines).toMatch(expected);
    expect(rebootLines(facts)).toHaveLength(lines.includes('Pods can restart before the agent') ? 2 : 0);
  });
});
