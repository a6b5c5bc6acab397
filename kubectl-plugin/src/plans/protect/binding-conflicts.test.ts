import type { ApiClient, ApiRequest } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it } from 'vitest';
import { changeTemplate } from './binding.ts';
import { parseWorkload } from '../../cluster/workloads.ts';

const { resource } = parseWorkload('deployment/web');

/** A server with optimistic concurrency. One of `writes` precedes each patch. */
function serverWith(writes: readonly ('status' | 'spec' | 'recreate')[]): {
  readonly client: ApiClient;
  readonly shown: KubeObject;
  readonly patches: unknown[];
} {
  const waiting = [...writes];
  const patches: unknown[] = [];
  let version = 1;
  let generation = 1;
  let uid = 'first';
  const current = (): KubeObject => ({
    metadata: { name: 'web', namespace: 'shop', uid, generation, resourceVersion: String(version) },
  });
  const request = ({ method = 'GET', body }: ApiRequest): Promise<unknown> => {
    if (method === 'GET') return Promise.resolve(current());
    const write = waiting.shift();
    if (write !== undefined) version++;
    if (write === 'spec') generation++;
    if (write === 'recreate') uid = 'second';
    const { metadata } = body as KubeObject;
    if (metadata.resourceVersion !== String(version))
      return Promise.reject(new ApiError('PATCH', 409, { reason: 'Conflict' }));
    patches.push(body);
    return Promise.resolve(current());
  };
  const stream = (): Promise<never> => Promise.reject(new Error('nothing is watched'));
  return { client: { request, stream }, shown: current(), patches };
}

describe('changeTemplate', () => {
  it('sets the label despite concurrent status updates', async () => {
    const { client, shown, patches } = serverWith(['status', 'status', 'status']);
    await changeTemplate(client, resource, shown, 'web');
    expect(patches).toEqual([
      expect.objectContaining({
        spec: {
          template: { metadata: { labels: { 'runtimeenforcer.kubewarden.io/policy': 'web' } } },
        },
      }),
    ]);
  });

  it.each(['spec', 'recreate'] as const)(
    'fails if the workload changed after confirmation (%s)',
    async (write) => {
      const { client, shown, patches } = serverWith(['status', write]);
      await expect(changeTemplate(client, resource, shown, undefined)).rejects.toThrow(
        'Deployment "web" in namespace "shop" was modified concurrently',
      );
      expect(patches).toEqual([]);
    },
  );

  it('gives up after repeated conflicts', async () => {
    const { client, shown } = serverWith(Array.from({ length: 100 }, () => 'status' as const));
    await expect(changeTemplate(client, resource, shown, 'web')).rejects.toThrow('modified concurrently');
  });
});
