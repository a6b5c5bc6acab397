import {
  API_VERSION,
  EVIDENCE_ANNOTATION,
  PROMOTE_LABEL,
  PROMOTED_FROM_LABEL,
  POLICY_NAME_ANNOTATION,
} from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import type { ApiRequest } from '@runtime-enforcer/kube/api-client';
import { ApiError, ConnectionError } from '@runtime-enforcer/kube/api-error';
import { afterEach, describe, expect, it } from 'vitest';
import { createLeaderClient } from '../leadership/leader-client.ts';
import { eventually } from '../testing/eventually.ts';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { createEventCollector, SILENT_LOG } from '../testing/silent.ts';
import { createPromotion, type Promotion } from './promotion-loop.ts';
import { conditionsOf } from './proposal-summary.ts';
import { Watches } from '../watches.ts';

const ROOT = '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/shop';
const PROPOSALS = `${ROOT}/workloadpolicyproposals`;
const POLICIES = `${ROOT}/workloadpolicies`;
const RULES = { app: { executables: { allowed: ['/bin/ls', String.raw`/opt/\xff`] } }, init: {} };
const backOff = { baseMs: 1, maxMs: 5, jitter: 0 };

const running: Watches[] = [];
afterEach(async () => {
  await Promise.all(running.splice(0).map(async (watches) => await watches.stop()));
});

function world() {
  const api = createMemoryApi();
  const events = createEventCollector();
  const errors: unknown[] = [];
  const log = {
    ...SILENT_LOG,
    warn(fields: object) {
      if ('err' in fields) errors.push(fields.err);
    },
  };
  return {
    api,
    events,
    /** Errors thrown by promotion steps. */
    errors,
    start: (client = api.client) => {
      const watches = new Watches({ client, log, timings: { backOff } });
      const promotion = createPromotion({ client, watches, events: events.recorder, log, backOff });
      const views = [WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS].map((resource) =>
        watches.view({ resource, transform: () => undefined }),
      );
      running.push(watches);
      watches.start();
      return {
        ...promotion,
        stop: () => watches.stop(),
        synced: Promise.all(views.map(({ synced }) => synced)),
      };
    },
    propose: (name: string, promote?: string, fields: object = {}) =>
      api.put(`${PROPOSALS}/${name}`, {
        apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
        kind: 'WorkloadPolicyProposal',
        metadata: {
          name,
          generation: 1,
          annotations: { theirs: 'x' },
          labels: { team: 'a', ...(promote !== undefined && { [PROMOTE_LABEL]: promote }) },
        },
        spec: { rulesByContainer: RULES },
        ...fields,
      }),
    policy: (name: string, labels: Record<string, string> = {}) =>
      api.put(`${POLICIES}/${name}`, {
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name, labels },
        spec: { mode: 'monitor', rulesByContainer: RULES },
      }),
    failure: (name: string) => conditionsOf(api.get(`${PROPOSALS}/${name}`) ?? { metadata: { name } })[0],
    /** Resolves when all earlier changes are reconciled: a later one, in another namespace, has been. */
    caughtUp: async (promotion: Promotion) => {
      const later = `${ROOT}-later/workloadpolicyproposals/later`;
      api.put(`${ROOT}-later/workloadpolicies/later`, {
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { labels: { [PROMOTED_FROM_LABEL]: 'later' } },
        spec: { mode: 'monitor' },
      });
      api.put(later, { apiVersion: API_VERSION, kind: 'WorkloadPolicyProposal', spec: {} });
      await eventually('the queue is empty', () => api.get(later) === undefined && promotion.depth() === 0);
    },
  };
}

describe('promotion', () => {
  it('creates the policy in the requested mode and deletes the proposal', async () => {
    const { api, events, start, propose } = world();
    propose('deploy-web', 'protect');
    propose('deploy-other');
    start();
    await eventually('the proposal is deleted', () => api.get(`${PROPOSALS}/deploy-web`) === undefined);
    const policy = api.get(`${POLICIES}/deploy-web`);
    expect(policy).toMatchObject({
      metadata: { labels: { [PROMOTED_FROM_LABEL]: 'deploy-web' } },
      spec: {
        mode: 'protect',
        rulesByContainer: { app: { executables: { allowed: ['/bin/ls', String.raw`/opt/\xff`] } } },
      },
    });
    expect(Object.keys(policy?.metadata.annotations ?? {})).toEqual([EVIDENCE_ANNOTATION]);
    expect(policy?.metadata.labels).not.toHaveProperty('team');
    await eventually('it is reported', () => events.notes.length === 1);
    expect(events.notes[0]).toMatchObject({
      type: 'Normal',
      reason: 'Promoted',
      subject: { kind: 'WorkloadPolicy', name: 'deploy-web', uid: policy?.metadata.uid },
    });
    expect(api.list(PROPOSALS).map(({ metadata }) => metadata.name)).toEqual(['deploy-other']);
  });

  it('handles a label that is set later, and a recreated proposal', async () => {
    const { api, errors, start, propose } = world();
    propose('deploy-web');
    await start().synced;
    propose('deploy-web', 'monitor');
    await eventually('promoted', () => api.list(POLICIES).length === 1 && api.list(PROPOSALS).length === 0);
    propose('deploy-web');
    await eventually('the leftover proposal is deleted', () => api.list(PROPOSALS).length === 0);
    expect(api.list(POLICIES)).toHaveLength(1);
    expect(errors).toEqual([]);
  });

  it('reports a request to promote a leftover proposal', async () => {
    const { api, events, errors, start, propose, policy } = world();
    policy('mine', { [PROMOTED_FROM_LABEL]: 'deploy-web' });
    propose('deploy-web', 'protect');
    start();
    await eventually('it is reported', () => events.notes.length === 1);
    expect(api.list(PROPOSALS)).toEqual([]);
    expect(api.list(POLICIES)).toHaveLength(1);
    expect(events.notes[0]).toMatchObject({
      reason: 'AlreadyPromoted',
      message: expect.stringContaining('policy mine was created') as string,
    });
    expect(errors).toEqual([]);
  });

  it('reports no leftover while the cache still has the proposal that it promoted', async () => {
    const { api, events, start, propose } = world();
    propose('deploy-web', 'protect');
    const creation = api.hold(({ method }) => method === 'POST');
    const promotion = start();
    await creation.arrived;
    api.holdEvents(({ path }) => path.endsWith('/workloadpolicyproposals'));
    creation.release();
    const reads = () => api.requests.filter((each) => each === `GET ${PROPOSALS}/deploy-web`).length;
    await eventually('it is reconciled again', () => reads() === 2 && promotion.depth() === 0);
    await promotion.stop();
    expect(events.notes.map(({ reason }) => reason)).toEqual(['Promoted']);
  });

  it('keeps a proposal whose deleted policy is still in the cache', async () => {
    const { api, start, propose, policy, caughtUp } = world();
    policy('deploy-web', { [PROMOTED_FROM_LABEL]: 'deploy-web' });
    const promotion = start();
    await promotion.synced;
    // The watch does not deliver the deletion.
    const asked: string[] = [];
    api.intercept = (moment, { method = 'GET', path }) => {
      asked.push(`${method} ${path}`);
      if (moment === 'before' && method === 'GET' && path === `${POLICIES}/deploy-web`) {
        throw new ApiError('GET', 404, { reason: 'NotFound' });
      }
    };
    propose('deploy-web');
    await eventually('the proposal is reconciled', () => asked.includes(`GET ${POLICIES}/deploy-web`));
    await caughtUp(promotion);
    expect(api.list(PROPOSALS)).toHaveLength(1);
  });

  it.each([
    ['InvalidMode', 'deploy-web', 'yes', {}],
    [
      'NameTooLong',
      'deploy-web',
      'monitor',
      {
        metadata: {
          generation: 1,
          labels: { [PROMOTE_LABEL]: 'monitor' },
          annotations: { [POLICY_NAME_ANNOTATION]: 'w'.repeat(64) },
        },
      },
    ],
    ['InvalidProposal', 'deploy-web', 'monitor', { spec: { rulesByContainer: { 'No Name': {} } } }],
  ])('reports %s once with a remedy, and does not retry', async (reason, name, promote, fields) => {
    const { api, events, start, propose, failure, caughtUp } = world();
    propose(name, promote, fields);
    const first = start();
    await eventually('it is reported', () => failure(name) !== undefined && events.notes.length > 0);
    await caughtUp(first);
    expect(failure(name)).toMatchObject({
      type: 'PromotionFailed',
      status: 'True',
      reason,
      observedGeneration: 1,
    });
    expect(events.notes).toEqual([
      expect.objectContaining({ type: 'Warning', reason: 'PromotionFailed' }) as object,
    ]);
    await first.stop();
    const before = api.requests.length;
    await caughtUp(start());
    const writes = api.requests.slice(before).filter((request) => !request.startsWith('GET'));
    expect(writes.filter((request) => request.includes(`${ROOT}/`))).toEqual([]);
    expect(api.list(POLICIES)).toEqual([]);
  });

  it('promotes as soon as the conflicting policy is deleted', async () => {
    const { api, events, start, propose, policy, failure } = world();
    policy('deploy-web');
    propose('deploy-web', 'monitor');
    start();
    await eventually('it is reported', () => failure('deploy-web') !== undefined);
    expect(failure('deploy-web')).toMatchObject({ reason: 'PolicyExists' });
    expect(api.get(`${POLICIES}/deploy-web`)?.metadata).not.toHaveProperty('labels');
    api.remove(`${POLICIES}/deploy-web`);
    await eventually('promoted', () => api.list(PROPOSALS).length === 0);
    expect(api.get(`${POLICIES}/deploy-web`)?.metadata.labels).toEqual({
      [PROMOTED_FROM_LABEL]: 'deploy-web',
    });
    expect(events.notes.map(({ reason }) => reason)).toEqual(['PromotionFailed', 'Promoted']);
  });

  it('clears the failure when the label is removed or corrected', async () => {
    const { api, start, propose, failure } = world();
    propose('deploy-web', 'no');
    propose('deploy-db', 'no');
    start();
    await eventually(
      'reported',
      () => failure('deploy-web') !== undefined && failure('deploy-db') !== undefined,
    );
    const status = api.get(`${PROPOSALS}/deploy-web`)?.['status'];
    propose('deploy-web', undefined, { status });
    propose('deploy-db', 'protect', { status });
    await eventually('the failures are cleared', () => failure('deploy-web') === undefined);
    await eventually('promoted', () => api.get(`${POLICIES}/deploy-db`) !== undefined);
  });

  it('delays the retry of a rejected policy, even if the error message varies', async () => {
    const { api, start, propose, failure, caughtUp } = world();
    let refusals = 0;
    api.intercept = (moment, { method, path }) => {
      if (moment === 'before' && method === 'POST' && path === POLICIES) {
        throw new ApiError('POST', 403, { message: `quota, request ${++refusals}` });
      }
    };
    propose('deploy-web', 'monitor');
    const promotion = start();
    await eventually('reported', () => failure('deploy-web') !== undefined);
    await caughtUp(promotion);
    expect(refusals).toBe(1);
    expect(failure('deploy-web')).toMatchObject({
      reason: 'PolicyRefused',
      message: expect.stringContaining('quota') as string,
    });
    api.intercept = () => undefined;
    propose('deploy-web', 'protect', { status: api.get(`${PROPOSALS}/deploy-web`)?.['status'] });
    await eventually('a change is tried at once', () => api.list(POLICIES).length === 1);
  });

  it('skips a terminating namespace', async () => {
    const { api, start, propose, failure, caughtUp } = world();
    api.intercept = (_, { method, path }) => {
      if (method === 'POST' && path === POLICIES) {
        const details = { causes: [{ reason: 'NamespaceTerminating' }] };
        throw new ApiError('POST', 403, { message: 'it ends', details });
      }
    };
    propose('deploy-web', 'monitor');
    await caughtUp(start());
    expect(failure('deploy-web')).toBeUndefined();
  });

  it('recovers after an outage', async () => {
    const { api, start, propose } = world();
    propose('deploy-web', 'monitor');
    let failures = 0;
    api.intercept = (moment, { method = 'GET' }) => {
      if (moment === 'before' && method !== 'GET' && ++failures <= 40) {
        throw new ApiError(method, 500, { message: 'etcd is unavailable' });
      }
    };
    start();
    await eventually('promoted', () => api.list(POLICIES).length === 1 && api.list(PROPOSALS).length === 0);
  });

  it('writes nothing when it does not lead', async () => {
    const { api, errors, start, propose } = world();
    propose('deploy-web', 'monitor');
    propose('deploy-db', 'no');
    start(createLeaderClient(api.client, () => false));
    await eventually('both writes are refused', () =>
      [`POST ${POLICIES}`, `${PROPOSALS}/deploy-db`].every((write) => errors.join('\n').includes(write)),
    );
    expect(api.requests.every((request) => request.startsWith('GET'))).toBe(true);
  });
});

describe('a promotion that is interrupted', () => {
  /** Ends the process before or after its n-th request takes effect. @returns whether it reached that request */
  async function interrupted(n: number, moment: 'before' | 'after'): Promise<boolean> {
    const { api, start, propose, policy } = world();
    const made: string[] = [];
    let requests = 0;
    let isDead = false;
    let isCut = false;
    api.intercept = (at, request: ApiRequest) => {
      const { method = 'GET', path } = request;
      const counts = !isCut && (method !== 'GET' || path.startsWith(PROPOSALS) || path.startsWith(POLICIES));
      if (at === 'after' && method === 'POST' && path === POLICIES) made.push(path);
      if (isDead) throw new ConnectionError(path, new Error('the process has ended'));
      if (!counts || at !== moment || ++requests < n) return;
      isDead = isCut = true;
      throw new ConnectionError(path, new Error('the process ends'));
    };
    propose('deploy-web', 'protect');
    policy('in-the-way');
    propose('in-the-way', 'protect');
    const first = start();
    await eventually(
      'the promotion is interrupted or complete',
      () => isCut || api.list(PROPOSALS).length === 1,
    );
    await first.stop();
    isDead = false;
    start();
    await eventually('the next one completes it', () => api.list(PROPOSALS).length === 1);
    expect(made.length).toBe(1);
    expect(api.get(`${POLICIES}/deploy-web`)).toMatchObject({
      metadata: { labels: { [PROMOTED_FROM_LABEL]: 'deploy-web' } },
      spec: { mode: 'protect' },
    });
    expect(api.get(`${POLICIES}/in-the-way`)?.metadata).not.toHaveProperty('labels');
    return isCut;
  }

  it.each(['before', 'after'] as const)(
    '%s any of its requests is completed by the next, once',
    async (moment) => {
      let steps = 0;
      while (await interrupted(steps + 1, moment)) steps++;
      // Read, create, delete at the least.
      expect(steps).toBeGreaterThanOrEqual(3);
    },
  );
});
