import { ROOT_CHART_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { findings, healthy, known, node, OF_RELEASE, pod } from '../testing/doctor-facts.ts';
import { itemsOf } from './facts.ts';

const RELEASE = { 'meta.helm.sh/release-name': 'guard', 'meta.helm.sh/release-namespace': 'security' };
const ROOT = { [ROOT_CHART_ANNOTATION]: 'true' };

/** The findings of an installation that needs each kind of repair by the chart. */
async function diagnoseBroken(metadata: object, ofPolicy = metadata) {
  const { webhooks } = await healthy();
  const state = { waiting: { reason: 'ImagePullBackOff' } };
  const containerStatuses = [{ image: 'localhost/runtime-enforcer/agent:1', state }];
  return await findings({
    webhooks: known(itemsOf(webhooks).map((each) => ({ ...each, metadata: { name: 'w', ...metadata } }))),
    admissionPolicies: known([{ metadata: { name: 'unbound', ...ofPolicy } }]),
    // As an earlier release has left it.
    customResources: known([{ metadata: { name: 'other', annotations: OF_RELEASE } }]),
    nodes: known([node('n1'), node('n2')]),
    pendingPods: known([pod('a', 'n1', { phase: 'Pending', containerStatuses })]),
    controllers: known([{ ...pod('controller-1', 'n1'), spec: { containers: [] } }]),
    webhookFailure: known('connection refused'),
  });
}

it('prints the Helm command for a release of this chart itself', async () => {
  const found = await diagnoseBroken({ annotations: { ...RELEASE, ...ROOT } });
  expect(found).toHaveLength(6);
  for (const { repair } of found)
    expect(repair).toContain(
      'helm upgrade --install guard charts/runtime-enforcer -n security --create-namespace',
    );
});

it.each([
  ['a parent chart', { annotations: RELEASE }, undefined],
  ['helm template', { annotations: ROOT }, undefined],
  ['Argo CD', { annotations: { ...RELEASE, ...ROOT, 'argocd.argoproj.io/tracking-id': 'a' } }, undefined],
  [
    'Flux',
    { annotations: { ...RELEASE, ...ROOT }, labels: { 'helm.toolkit.fluxcd.io/name': 'a' } },
    undefined,
  ],
  ['two releases', { annotations: { ...RELEASE, ...ROOT } }, { annotations: OF_RELEASE }],
])('names the values for an installation by %s', async (_, metadata, ofPolicy) => {
  const found = await diagnoseBroken(metadata, ofPolicy);
  expect(JSON.stringify(found)).not.toContain('helm ');
  expect(
    found.map(
      ({ message }) =>
        /\. ((?:Apply|Set) the chart.*), with the tool that installed the chart/.exec(message)?.[1],
    ),
  ).toEqual([
    'Apply the chart again',
    'Apply the chart again',
    "Set the chart's values from images/dist/values.yaml",
    "Set the chart's values controller.hostNetwork=true,controller.webhook.port=9443",
    `Set the chart's values agent.tolerations=[{"operator":"Exists"}]`,
    'Apply the chart again',
  ]);
});
