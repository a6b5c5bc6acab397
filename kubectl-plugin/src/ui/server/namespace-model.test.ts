import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { Printer } from '../../base/line.ts';
import { policyOf } from '../../cluster/objects.ts';
import { Namespace } from '../../model/namespace.ts';
import { toNamespaceModel } from './namespace-model.ts';

const OWNER = { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'db', uid: '', controller: true };
const POD = {
  metadata: { name: 'db-0', namespace: 'shop', ownerReferences: [OWNER] },
  spec: { containers: [{ name: 'app' }] },
};
const RECORD = {
  id: 0,
  podName: 'db-0',
  containerName: 'app',
  nodeName: 'node-1',
  executablePath: '/usr/bin/id',
  action: 'protect',
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
};

it.each([
  { workloadKind: 'StatefulSet', workloadName: 'db' },
  { workloadKind: 'Pod', workloadName: 'db-0' },
])('shows a violation under the workload of its pod, if the agent has named %j', (named) => {
  const policy = policyOf({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'db', namespace: 'shop' },
    spec: { mode: 'protect', defaultRules: { executables: { allowed: [] } } },
    status: { violations: [{ ...RECORD, ...named }] },
  });
  const shop = new Namespace({ name: 'shop', pods: [POD], policies: [policy] });
  const { violations } = toNamespaceModel(shop, [], new Printer());
  expect(violations.map(({ workload }) => workload)).toEqual(['StatefulSet/db']);
});
