import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { clusterPolicyOf } from '../../cluster/objects.ts';
import { foldCopies, listClusterExceptions, type PolicyRow } from './policy-view.ts';

const source = (spec: object, status: object = { observedGeneration: 2 }) =>
  clusterPolicyOf({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'base', generation: 2 },
    spec: { mode: 'protect', executables: { imageFiles: 'All' }, ...spec },
    status,
  });
const managed = (namespace: string, more: Partial<PolicyRow> = {}): PolicyRow => ({
  namespace,
  name: 'cluster-policy',
  managedBy: 'base',
  role: 'cluster',
  mode: 'monitor',
  rollout: 'ready',
  reach: '',
  pods: 2,
  pausedWorkloads: 0,
  isScheduled: false,
  violations: 1,
  ...more,
});

it.each<[string, Partial<PolicyRow>, object | undefined, Partial<PolicyRow>]>([
  ['all are ready', {}, undefined, { rollout: 'ready', mode: 'protect', pods: 4, violations: 2 }],
  ['one has failed', { rollout: 'failed' }, undefined, { rollout: 'failed', reach: 'in 1 of 2 namespaces' }],
  ['one is not confirmed', { rollout: 'notConfirmed' }, undefined, { rollout: 'notConfirmed' }],
  ['a change is not copied', {}, { observedGeneration: 1 }, { rollout: 'notConfirmed' }],
  [
    'one could not be created',
    {},
    { observedGeneration: 2, failedNamespaces: 1 },
    { rollout: 'notConfirmed' },
  ],
  ['a status is unreadable', { violations: null }, undefined, { violations: null }],
])('folds managed policies into one row when %s', (_, second, status, row) => {
  const rows = [managed('mail'), managed('news', second), managed('news', { managedBy: undefined })];
  expect(foldCopies([source({}, status)], rows)).toMatchObject([{ row: { name: 'base', ...row } }]);
});

it('lists every change of an exception', () => {
  const executables = {
    denied: ['/b', '/a'],
    drift: 'Allow',
    allowedCommands: [{ command: ['sh', '-c', 'ok'] }],
  };
  const exceptions = [
    { namespace: 'mail', container: 'app', mode: 'monitor', executables },
    { namespace: 'other' },
  ];
  expect(
    foldCopies([source({ exceptions })], [managed('mail')]).flatMap((each) =>
      listClusterExceptions(each, [], ''),
    ),
  ).toMatchObject([
    {
      namespace: 'mail',
      container: 'app',
      changes: [
        'mode: monitor',
        'drift: Allow',
        'denied: /a',
        'denied: /b',
        'allowedCommands: ["sh","-c","ok"]',
      ],
      hasEffect: true,
    },
    { namespace: 'other', changes: [], hasEffect: false },
  ]);
});
