import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { describe, expect, it } from 'vitest';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { ClusterReader } from './cluster-reader.ts';
import { withNewReader } from './connection.ts';
import { findObject, listObjects, PODS } from './objects.ts';

function setUp(forbiddenPath?: string) {
  const cluster = createFakeCluster();
  cluster.put(PODS, { metadata: { namespace: 'shop', name: 'web', labels: { 'example.com/tier': 'web' } } });
  cluster.put(PODS, { metadata: { namespace: 'shop', name: 'bare' } });
  cluster.put(PODS, { metadata: { namespace: 'bank', name: 'db', labels: { 'example.com/tier': 'db' } } });
  const sent: string[] = [];
  const request: ApiClient['request'] = async (given) => {
    sent.push(given.path);
    if (given.path === forbiddenPath) throw new ApiError(given.path, 403, {});
    return await cluster.api.client.request(given);
  };
  const { client } = cluster.api;
  return { client, sent, reader: new ClusterReader({ ...client, request }) };
}

describe('a ClusterReader', () => {
  it.each([
    [undefined, undefined],
    ['shop', undefined],
    [undefined, 'example.com/tier'],
    ['shop', '!example.com/tier'],
    [undefined, 'example.com/tier=db'],
  ])('takes the pods of namespace %s with the selector %s from the list of all', async (scope, selector) => {
    const { client, sent, reader } = setUp();
    const [, selected] = await Promise.all([
      reader.list(PODS, undefined),
      reader.list(PODS, scope, selector),
    ]);
    expect(selected).toEqual(await listObjects(client, PODS, scope, selector));
    expect(sent).toEqual(['/api/v1/pods']);
  });

  it('leaves any other selector to the API server', async () => {
    const { sent, reader } = setUp();
    await reader.list(PODS, undefined);
    const selected = await reader.list(PODS, undefined, 'example.com/tier,example.com/tier!=db');
    expect(selected.map(({ metadata }) => metadata.name)).toEqual(['web']);
    expect(sent).toHaveLength(2);
  });

  it('lists one namespace for a user who may not list all', async () => {
    const { reader } = setUp('/api/v1/pods');
    await expect(reader.list(PODS, undefined)).rejects.toThrow(ApiError);
    expect(await reader.list(PODS, 'shop')).toHaveLength(2);
  });

  it("sees a write of its connection's client, but not a dry run or another client's write", async () => {
    const { client: other } = setUp();
    const { client, reader } = withNewReader({
      client: other,
      namespace: 'shop',
      close: () => Promise.resolve(),
    });
    const remove = (name: string) =>
      ({ method: 'DELETE', path: `/api/v1/namespaces/shop/pods/${name}` }) as const;
    await listObjects(reader, PODS, 'shop');
    await other.request(remove('bare'));
    await client.request({ ...remove('web'), query: { dryRun: 'All' } });
    expect(await listObjects(reader, PODS, 'shop')).toHaveLength(2);
    await client.request(remove('web'));
    expect(await listObjects(reader, PODS, 'shop')).toEqual([]);
  });

  it('fetches an object once, and refuses to write', async () => {
    const { sent, reader } = setUp();
    const web = { namespace: 'shop', name: 'web' };
    expect(await findObject(reader, PODS, web)).toBe(await findObject(reader, PODS, web));
    await expect(reader.request({ method: 'DELETE', path: sent[0] ?? '' })).rejects.toThrow('cannot send');
    expect(sent).toHaveLength(1);
  });
});
