import { expect, it } from 'vitest';
import { findings, healthy, known, METRICS, node, pod } from '../testing/doctor-facts.ts';
import type { ClusterFacts } from './facts.ts';
import { rebootLines, startupLines } from './startup-checks.ts';

/** One node for each value, named n1, n2 and so on, and a pod with a policy. */
function clusterWith(...coverages: readonly string[]): Partial<ClusterFacts> {
  const names = coverages.map((_, index) => `n${index + 1}`);
  const metricsOf = (index: number) =>
    known(`${METRICS}\nruntime_enforcer_gate_reboot_info{coverage="${coverages[index] ?? ''}"} 1`);
  return {
    nodes: known(names.map((name) => node(name))),
    agents: known(names.map((name) => pod(`agent-${name}`, name))),
    agentMetrics: new Map(names.map((name, index) => [`runtime-enforcer/agent-${name}`, metricsOf(index)])),
    boundPods: known([
      { metadata: { name: 'web', namespace: 'shop' }, spec: { containers: [{ name: 'app' }] } },
    ]),
  };
}

it('has no finding and no advice for nodes on which a reboot is covered', async () => {
  const change = clusterWith('covered', 'covered');
  const facts = { ...(await healthy()), ...change };
  expect(await findings(change)).toEqual([]);
  expect(rebootLines(facts)).toEqual([
    'After a reboot of 2 nodes (n1, n2), protected containers wait for the agent.',
  ]);
  expect(startupLines(facts).join('\n')).not.toContain('requireNriPlugin');
});

it.each([
  ['unproven', /^It is not proven yet/, undefined],
  ['switched-off', /run unchecked.*installOnHost is false/, 'kubectl runtime-enforcer doctor -o wide'],
  ['old-runtime', /run unchecked.*Upgrade the runtime/, 'kubectl get nodes -o wide'],
  ['not-installed', /run unchecked.*read-only.*noexec/, 'kubectl logs agent-n2 -n runtime-enforcer -c gate'],
])('has one note for all nodes that report %s', async (coverage, message, repair) => {
  expect(await findings(clusterWith('covered', coverage, coverage))).toEqual([
    {
      check: 'reboot',
      severity: 'note',
      subject: '2 nodes (n2, n3)',
      message: expect.stringMatching(message) as unknown,
      repair,
    },
  ]);
});

it('names every node in the wide output, and advises on those without the file', async () => {
  const change = clusterWith(
    'unproven',
    'not-installed',
    ...new Array<string>(6).fill('covered'),
    'of-a-later-release',
  );
  expect(startupLines({ ...(await healthy()), ...change })).toEqual([
    'Nodes on which the gate covers a reboot: n3, n4, n5, n6, n7, n8',
    'Nodes on which the gate is not yet proven to cover a reboot: n1',
    'Nodes on which the gate does not cover a reboot: n2',
    expect.stringMatching(/^New nodes: /),
    expect.stringMatching(/^Rebooted nodes that the gate does not cover: .*requireNriPlugin/),
  ]);
});
