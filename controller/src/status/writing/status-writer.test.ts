import { ApiError, ConnectionError } from '@runtime-enforcer/kube/api-error';
import { beforeEach, describe, expect, it } from 'vitest';
import { NotLeaderError } from '../../leadership/leader-client.ts';
import {
  createSelfWriteFilter,
  type SelfWriteFilter,
  type StatusWriteFailures,
  createStatusWriteFailures,
} from './status-writer.ts';

const MINUTE_MS = 60_000;
const answer = (code: number, message = ''): ApiError => new ApiError('PUT /x', code, { message });

describe('write failures', () => {
  let nowMs: number;
  let failures: StatusWriteFailures;
  beforeEach(() => {
    nowMs = 0;
    failures = createStatusWriteFailures(() => nowMs);
  });
  /** The minute at which a failure that repeats every minute becomes permanent; undefined if not within ten. */
  const givenUpAfter = (error: unknown, isAgentHeldBack = false): number | undefined =>
    Array.from({ length: 10 }, (_, minute) => minute).find((minute) => {
      nowMs = minute * MINUTE_MS;
      return failures.add('shop/web', error, isAgentHeldBack);
    });

  it.each<[string, unknown]>([
    ['the object cannot be read', new Error('no such field')],
    ['the API server refuses it', answer(422)],
    ['it is too large for etcd', answer(500, 'etcdserver: request is too large')],
    [
      'it is too large for the etcd client',
      answer(500, 'rpc error: trying to send message larger than max (2135210 vs. 2097152)'),
    ],
  ])(
    'are permanent after five minutes, or after three attempts while an agent is held back: %s',
    (_, error) => {
      expect(givenUpAfter(error)).toBe(6);
      failures.end('shop/web');
      expect(givenUpAfter(error, true)).toBe(2);
    },
  );

  it.each<[string, unknown]>([
    ['no answer', new ConnectionError('PUT /x', new Error('reset'))],
    ['too many requests', answer(429)],
    ['an unknown token', answer(401)],
    [
      'a missing right',
      answer(403, 'User "x" cannot update resource "workloadpolicies/status" in API group "y"'),
    ],
    ['a broken API server', answer(500, 'etcdserver: mvcc: database space exceeded')],
    ['lost leadership', new NotLeaderError('PUT /x')],
  ])('are never permanent if they affect all objects: %s', (_, error) => {
    expect(givenUpAfter(error, true)).toBeUndefined();
  });

  it('are counted from zero after a general outage', () => {
    expect(failures.add('shop/web', answer(403), false)).toBe(false);
    nowMs = 4 * MINUTE_MS;
    failures.add('shop/web', answer(503), false);
    nowMs = 8 * MINUTE_MS;
    expect(failures.add('shop/web', answer(403), false)).toBe(false);
  });
});

describe('self-write filter', () => {
  const KEY = 'shop/web';
  let foreign: string[];
  let writes: SelfWriteFilter;
  beforeEach(() => {
    foreign = [];
    writes = createSelfWriteFilter((key) => foreign.push(key));
  });

  it('ignores its own write, whether the watch event or the response arrives first', () => {
    writes.begin(KEY);
    writes.end(KEY, '7');
    writes.observe(KEY, '7');
    writes.begin(KEY);
    writes.observe(KEY, '8');
    writes.end(KEY, '8');
    expect(foreign).toEqual([]);
  });

  it('reports other writes and a repeated version', () => {
    writes.observe(KEY, '1');
    writes.begin(KEY);
    writes.end(KEY, '7');
    writes.observe(KEY, '7');
    writes.observe(KEY, '7');
    expect(foreign).toEqual([KEY, KEY]);
  });

  it('reports versions after its own write, but not earlier ones', () => {
    writes.begin(KEY);
    writes.observe(KEY, '6');
    writes.observe(KEY, '7');
    writes.end(KEY, '7');
    expect(foreign).toEqual([]);
    writes.begin(KEY);
    writes.observe(KEY, '8');
    writes.observe(KEY, '9');
    writes.end(KEY, '8');
    expect(foreign).toEqual([KEY]);
  });

  it('reports a change during a reconcile that wrote nothing', () => {
    writes.begin(KEY);
    writes.observe(KEY, '2');
    writes.end(KEY, undefined);
    expect(foreign).toEqual([KEY]);
  });

  it('reports its own write if a later reconcile has not seen it', () => {
    writes.begin(KEY);
    writes.end(KEY, '7');
    writes.begin(KEY);
    writes.end(KEY, undefined);
    writes.observe(KEY, '7');
    expect(foreign).toEqual([KEY]);
  });

  it('reports a missing version, and the version of a recreated object', () => {
    writes.begin(KEY);
    writes.end(KEY, '7');
    writes.forget(KEY);
    writes.observe(KEY, '7');
    writes.begin(KEY);
    writes.observe(KEY, undefined);
    writes.end(KEY, undefined);
    expect(foreign).toEqual([KEY, KEY]);
  });
});
