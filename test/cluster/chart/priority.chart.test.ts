// Tests which priority class the pods get, the quota that goes with a critical class, and the pace of an upgrade.
import { expect, it } from 'vitest';
import { objectsOf, podOf } from '../../harness/chart/component-values.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';

const CRITICAL = 'system-cluster-critical';
const NODE_CRITICAL = 'system-node-critical';
const EXISTING = { priorityClass: { enabled: false, name: NODE_CRITICAL } };
const OWN = 'runtime-enforcer-priorityclass';

it.each([
  [{}, CRITICAL, CRITICAL],
  [{ priorityClass: { description: 'ours' } }, CRITICAL, CRITICAL],
  [{ agent: { priorityClassName: 'high' } }, 'high', CRITICAL],
  [{ controller: { priorityClassName: OWN } }, CRITICAL, OWN],
  [{ global: { priorityClassName: 'high' } }, 'high', 'high'],
  [{ common: { priorityClassName: 'high' } }, 'high', 'high'],
  [{ priorityClass: { value: 7 } }, OWN, OWN],
  [{ priorityClass: { name: 'ours' } }, 'ours', 'ours'],
  [{ priorityClass: { globalDefault: true } }, OWN, OWN],
  [{ priorityClass: { enabled: false } }, undefined, undefined],
  [EXISTING, NODE_CRITICAL, NODE_CRITICAL],
  [{ priorityClass: { enabled: false, name: 'high' } }, 'high', 'high'],
  [{ ...EXISTING, agent: { priorityClassName: 'high' } }, 'high', NODE_CRITICAL],
  [{ ...EXISTING, global: { priorityClassName: 'high' } }, 'high', 'high'],
  [{ priorityClass: null }, undefined, undefined],
])('with %j, gives the agent the class %s, and the controller %s', async (values, agent, controller) => {
  const rendered = await renderChart({ values });

  expect(podOf('agent', 'priorityClassName')(rendered)).toBe(agent);
  expect(podOf('controller', 'priorityClassName')(rendered)).toBe(controller);
  const needsQuota = [agent, controller].some((name) => name === CRITICAL || name === NODE_CRITICAL);
  expect(objectsOf(rendered, 'ResourceQuota')).toHaveLength(needsQuota ? 1 : 0);
});

it('by default, renders the quota that GKE needs, and upgrades a tenth of the nodes at a time', async () => {
  const rendered = await renderChart({ namespace: 'security', values: { debugger: { enabled: true } } });

  const scope = { scopeName: 'PriorityClass', operator: 'In', values: [CRITICAL, NODE_CRITICAL] };
  expect(objectsOf(rendered, 'ResourceQuota')).toMatchObject([
    { metadata: { namespace: 'security' }, spec: { scopeSelector: { matchExpressions: [scope] } } },
  ]);
  expect(podOf('debugger', 'priorityClassName')(rendered)).toBe(OWN);
  expect(objectsOf(rendered, 'DaemonSet')).toMatchObject([
    { spec: { updateStrategy: { rollingUpdate: { maxSurge: '10%', maxUnavailable: 0 } } } },
  ]);
});
