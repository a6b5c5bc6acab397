import { PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { expect, it } from 'vitest';
import { toClusterPod, withImplicitPolicies } from './cluster-pod.ts';

const metadata = {
  name: 'web-1',
  namespace: 'shop',
  uid: 'uid-1',
  creationTimestamp: '2026-01-31T12:00:00Z',
};

it('is read with every container that has or had an id', () => {
  const pod = toClusterPod({
    metadata: { ...metadata, labels: { app: 'web' } },
    spec: { nodeName: 'node-1' },
    status: {
      phase: 'Running',
      podIP: '10.0.0.1',
      initContainerStatuses: [
        {
          name: 'init',
          containerID: 'containerd://i1',
          state: { terminated: { containerID: 'containerd://i1' } },
        },
      ],
      containerStatuses: [
        {
          name: 'app',
          containerID: 'cri-o://a2',
          state: { running: {} },
          lastState: { terminated: { containerID: 'cri-o://a1' } },
        },
        { name: 'late', state: { waiting: {} } },
      ],
      ephemeralContainerStatuses: [{ name: 'debug', containerID: 'containerd://d1', state: { running: {} } }],
    },
  });
  expect(pod).toEqual({
    id: 'uid-1',
    name: 'web-1',
    namespace: 'shop',
    nodeName: 'node-1',
    phase: 'Running',
    labels: new Map([['app', 'web']]),
    containers: [
      { name: 'init', id: 'i1', isRunning: false },
      { name: 'app', id: 'a2', isRunning: true },
      { name: 'app', id: 'a1', isRunning: false },
      { name: 'debug', id: 'd1', isRunning: true },
    ],
    address: '10.0.0.1',
    isDeleting: false,
    createdAt: Date.parse('2026-01-31T12:00:00Z'),
  });
});

it('uses the mirror annotation as the id of a static pod', () => {
  const annotations = { 'kubernetes.io/config.mirror': 'hash-1' };
  const pod = toClusterPod({ metadata: { ...metadata, annotations }, spec: { nodeName: 'node-1' } });
  expect(pod?.id).toBe('hash-1');
});

it('is skipped if unscheduled, and tolerates a malformed status', () => {
  expect(toClusterPod({ metadata, spec: {} })).toBeUndefined();
  const status = {
    containerStatuses: [7, { name: 5 }, { name: 'x', containerID: 3, state: 'running' }],
    podIP: 1,
  };
  expect(toClusterPod({ metadata, spec: { nodeName: 'n' }, status })).toMatchObject({
    containers: [],
    address: undefined,
    phase: '',
  });
});

it("expects a namespace's default for pods without a label, except for the product's own", () => {
  const policy = policyWith({}, { binding: { namespaceDefault: true } });
  const status = {
    containerStatuses: ['app', 'other'].map((name) => ({ name, containerID: `containerd://${name}` })),
  };
  const pods = [{}, { [PRODUCT_LABEL]: PRODUCT }].flatMap(
    (labels) =>
      toClusterPod({
        metadata: { name: 'web', namespace: 'shop', labels },
        spec: { nodeName: 'n1' },
        status,
      }) ?? [],
  );
  const expected = withImplicitPolicies(pods, [policy], 'shop').flatMap(({ containers }) =>
    containers.map(({ defaultPolicy }) => defaultPolicy),
  );
  expect(expected).toEqual(['shop/web', undefined, undefined, undefined]);
});
