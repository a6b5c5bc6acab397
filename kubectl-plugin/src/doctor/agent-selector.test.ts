import { describe, expect, it } from 'vitest';
import { WORKLOADS } from '../cluster/workloads.ts';
import { healthy, known, node, pod, webhook, withObjects } from '../testing/doctor-facts.ts';
import { checkAgents } from './agent-checks.ts';
import { separateExcludedNodes } from './excluded-nodes.ts';
import { toPrintedFinding } from './printed-finding.ts';
import type { ClusterFacts } from './facts.ts';

const LINUX = { 'kubernetes.io/os': 'linux' };
const PAUSED = { ...LINUX, 'example.org/paused': 'true' };
const PATCH = 'kubectl patch daemonset agent -n runtime-enforcer --type merge -p';
const patchOf = (selector: string) =>
  `${PATCH} '{"spec":{"template":{"spec":{"nodeSelector":${selector}}}}}'`;
const matching = (pattern: RegExp) => expect.stringMatching(pattern) as unknown;

function daemonSet(
  nodeSelector: object,
  namespace = 'runtime-enforcer',
  affinity?: object,
): Partial<ClusterFacts> {
  const metadata = { name: 'agent', namespace, labels: { 'app.kubernetes.io/part-of': 'runtime-enforcer' } };
  const resource = WORKLOADS.find(({ kind }) => kind === 'DaemonSet') ?? expect.fail();
  return {
    ...withObjects([
      { resource, object: { metadata, spec: { template: { spec: { nodeSelector, affinity } } } } },
    ]),
  };
}

/** Examines two nodes without agent pods. `ofChart` is the selector in the chart's values. */
async function examine(
  ofChart: object | undefined,
  change: Partial<ClusterFacts>,
  nodeSelectorTerms?: object,
) {
  const args = [`--agent-placement=${JSON.stringify({ nodeSelector: ofChart, nodeSelectorTerms })}`];
  const controller = { ...pod('controller-1', 'n1'), spec: { containers: [{ name: 'controller', args }] } };
  const labelled = (name: string) => ({
    ...node(name),
    metadata: { name, labels: { ...LINUX, pool: name } },
  });
  return checkAgents(
    separateExcludedNodes({
      ...(await healthy()),
      agents: known([]),
      controllers: known(ofChart === undefined ? [] : [controller]),
      nodes: known(['n1', 'n2'].map(labelled)),
      webhooks: known([webhook('', { clientConfig: { service: { namespace: 'runtime-enforcer' } } })]),
      ...change,
    }),
  ).map((each) => toPrintedFinding(each));
}

it.each([LINUX, undefined])('names a label that no node has, if the chart selects %j', async (ofChart) => {
  expect(await examine(ofChart, daemonSet(PAUSED))).toEqual([
    {
      check: 'agents',
      severity: 'error',
      subject: 'DaemonSet runtime-enforcer/agent',
      message: matching(/requires example.org\/paused=true, which no node has.*keep their rules/),
      repair: patchOf('{"example.org/paused":null}'),
    },
  ]);
});

it("restores the chart's value of a label that was overwritten", async () => {
  expect(await examine(LINUX, daemonSet({ 'kubernetes.io/os': 'none' }))).toMatchObject([
    { repair: patchOf('{"kubernetes.io/os":"linux"}') },
  ]);
});

it('names the nodes that an edited selector leaves out', async () => {
  const agents = known([pod('agent-1', 'n1')]);
  expect(await examine(LINUX, { ...daemonSet({ ...LINUX, pool: 'n1' }), agents })).toMatchObject([
    {
      message: matching(/requires pool=n1, .* no agent runs on node n2\./),
      repair: patchOf('{"pool":null}'),
    },
  ]);
});

it("changes the chart's values if the label comes from there", async () => {
  expect(await examine(PAUSED, daemonSet(PAUSED))).toMatchObject([
    { repair: matching(/^helm upgrade .* --set-json 'agent.nodeSelector={"example.org\/paused":null}'$/) },
  ]);
});

it("accepts the nodes that the chart's values leave out", async () => {
  const selector = { ...LINUX, pool: 'n1' };
  expect(await examine(selector, { ...daemonSet(selector), agents: known([pod('agent-1', 'n1')]) })).toEqual(
    [],
  );
});

it("ignores a tenant's DaemonSet with the chart's labels", async () => {
  expect(await examine(LINUX, daemonSet(PAUSED, 'shop'))).toMatchObject([{ subject: 'agent' }]);
});

describe('a node affinity', () => {
  const inPools = (...values: string[]) => [{ matchExpressions: [{ key: 'pool', operator: 'In', values }] }];
  const affinityOf = (nodeSelectorTerms: object) => ({
    nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } },
  });
  const requiring = (terms: object, selector = LINUX) => daemonSet(selector, undefined, affinityOf(terms));
  const BOTH = inPools('n1', 'n2');
  const RESTORE = `${PATCH} '${JSON.stringify({ spec: { template: { spec: { affinity: affinityOf(BOTH) } } } })}'`;

  it.each([
    ['a label', inPools('none')],
    ['a name', [{ matchFields: [{ key: 'metadata.name', operator: 'In', values: ['none'] }] }]],
    ['an empty term', [{}]],
  ])("gets the chart's terms back if it matches no node because of %s", async (_, terms) => {
    expect(await examine(LINUX, requiring(terms), BOTH)).toMatchObject([
      { severity: 'error', message: matching(/affinity matches no node.*keep their rules/), repair: RESTORE },
    ]);
  });

  it('is reported with the nodes that an edit leaves out', async () => {
    const agents = known([pod('agent-1', 'n1')]);
    expect(await examine(LINUX, { ...requiring(inPools('n1')), agents }, BOTH)).toMatchObject([
      { message: matching(/no agent runs on node n2\./), repair: RESTORE },
    ]);
  });

  it('is reported beside an edited selector', async () => {
    expect(await examine(LINUX, requiring(inPools('none'), PAUSED), BOTH)).toMatchObject([
      { repair: patchOf('{"example.org/paused":null}') },
      { repair: RESTORE },
    ]);
  });

  it("is removed from the chart's values if it comes from there", async () => {
    expect(await examine(LINUX, requiring(inPools('none')), inPools('none'))).toMatchObject([
      { repair: matching(/^helm upgrade .* --set-json 'agent.affinity=.*Execution":null}}'$/) },
    ]);
  });

  it("is undone if no controller tells the chart's values", async () => {
    expect(await examine(undefined, requiring(inPools('none')))).toMatchObject([
      { repair: 'kubectl rollout undo daemonset agent -n runtime-enforcer' },
    ]);
  });

  it("may leave out the nodes that the chart's values leave out", async () => {
    const agents = known([pod('agent-1', 'n1')]);
    expect(await examine(LINUX, { ...requiring(inPools('n1')), agents }, inPools('n1'))).toEqual([]);
  });
});
