import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  type FakeApiServer,
  type FakeRequest,
  fakeObject,
  fakeStatus,
  startFakeApiServer,
} from './testing/fake-api-server.ts';
import { type KubeObject, withoutManagedFields } from './kube-object.ts';
import { createObjectStore, type PreparedObject, type StoreChange } from './object-store.ts';
import {
  type Reflector,
  type ReflectorOptions,
  type ReflectorTimings,
  createReflector,
} from './reflector.ts';
import { waitFor } from './testing/wait-for.ts';

const THINGS = { group: '', version: 'v1', plural: 'things' };
const FAST: Partial<ReflectorTimings> = {
  backOff: { baseMs: 20, maxMs: 200, jitter: 0 },
  silenceMs: 120_000,
  stableMs: 1_000,
};

let server: FakeApiServer | undefined;
let running: Reflector | undefined;
afterEach(async () => {
  await running?.stop();
  await server?.stop();
});

async function reflect(
  answer: (request: FakeRequest, watches: number) => void,
  options: Partial<ReflectorOptions<StoreChange<KubeObject>, PreparedObject<KubeObject>>> = {},
) {
  let watches = 0;
  const fake = await startFakeApiServer((request) => {
    if (request.url.searchParams.has('watch')) watches++;
    answer(request, watches);
  });
  server = fake;
  const changes: string[] = [];
  const errors: string[] = [];
  const store = createObjectStore<KubeObject>({ transform: withoutManagedFields });
  const mine = createReflector({
    client: fake.client,
    resource: THINGS,
    store,
    onChange: ({ type, key, value }: StoreChange<KubeObject>) =>
      changes.push(`${type} ${key} ${value.metadata.resourceVersion ?? ''}`),
    onError: (error) => errors.push((error as Error).message),
    initial: 'list',
    ...options,
    timings: { ...FAST, ...options.timings },
  });
  running = mine;
  mine.start();
  return { fake, reflector: mine, store, changes, errors };
}

const listOf = (version: number, ...items: unknown[]) => ({
  metadata: { resourceVersion: String(version) },
  items,
});
const bookmark = (version: number, end = false) => ({
  metadata: {
    resourceVersion: String(version),
    ...(end && { annotations: { 'k8s.io/initial-events-end': 'true' } }),
  },
});

describe('reflector', () => {
  it('lists in pages, then watches from the version of the list', async () => {
    const {
      fake,
      reflector: mine,
      changes,
    } = await reflect((request) => {
      const token = request.url.searchParams.get('continue');
      if (request.url.searchParams.has('watch')) {
        const send = request.watch();
        send('MODIFIED', fakeObject('a', 11));
        send('DELETED', fakeObject('b', 12));
      } else if (token === null) {
        request.reply(200, {
          metadata: { resourceVersion: '10', continue: 'more' },
          items: [fakeObject('a', 1)],
        });
      } else request.reply(200, listOf(10, fakeObject('b', 2)));
    });
    await mine.synced;
    await waitFor(() => expect(changes).toHaveLength(4));
    expect(changes).toEqual(['added shop/a 1', 'added shop/b 2', 'updated shop/a 11', 'deleted shop/b 2']);
    expect(fake.requests[0]).toBe('GET /api/v1/things?limit=500');
    expect(fake.requests[1]).toBe('GET /api/v1/things?limit=500&continue=more');
    expect(fake.requests[2]).toMatch(
      /allowWatchBookmarks=true&timeoutSeconds=\d+&resourceVersion=10&watch=true$/,
    );
  });

  it('uses a streaming list if the server supports it', async () => {
    const {
      fake,
      reflector: mine,
      store,
      changes,
    } = await reflect(
      (request) => {
        const send = request.watch();
        send('ADDED', fakeObject('a', 1));
        send('ADDED', fakeObject('b', 2));
        send('BOOKMARK', bookmark(5, true));
        send('MODIFIED', fakeObject('a', 6));
      },
      { initial: 'watch' },
    );
    await mine.synced;
    await waitFor(() => expect(changes).toHaveLength(3));
    expect(store.size).toBe(2);
    expect(fake.requests).toHaveLength(1);
    expect(fake.requests[0]).toContain('sendInitialEvents=true&resourceVersionMatch=NotOlderThan');
  });

  it('falls back to a paged list', async () => {
    const { fake, reflector: mine } = await reflect(
      (request) => {
        if (request.url.searchParams.has('sendInitialEvents')) {
          request.reply(422, fakeStatus(422, 'Invalid', 'sendInitialEvents is forbidden'));
        } else if (request.url.searchParams.has('watch')) request.watch();
        else request.reply(200, listOf(10, fakeObject('a', 1)));
      },
      { initial: 'watch' },
    );
    await mine.synced;
    await waitFor(() => expect(fake.requests).toHaveLength(3));
    expect(mine.counters()).toMatchObject({ lists: 1, failures: 0 });
  });

  it.each([
    ['an answer', (request: FakeRequest) => request.reply(410, fakeStatus(410, 'Expired'))],
    ['an event', (request: FakeRequest) => request.watch()('ERROR', fakeStatus(410, 'Expired'))],
  ])('410 as %s: lists again and reports only differences', async (_, expired) => {
    let lists = 0;
    const { reflector: mine, changes } = await reflect((request, watches) => {
      if (!request.url.searchParams.has('watch')) {
        lists++;
        request.reply(
          200,
          lists === 1
            ? listOf(10, fakeObject('a', 1), fakeObject('b', 2), fakeObject('c', 3))
            : listOf(20, fakeObject('a', 1), fakeObject('b', 15)),
        );
      } else if (watches === 1) expired(request);
      else request.watch();
    });
    await waitFor(() => expect(changes).toHaveLength(5));
    expect(changes.slice(3)).toEqual(['deleted shop/c 3', 'updated shop/b 15']);
    expect(mine.counters()).toMatchObject({ lists: 2, expired: 1, failures: 0 });
  });

  it('resumes without a list after a lost connection', async () => {
    const { fake, changes } = await reflect((request, watches) => {
      if (!request.url.searchParams.has('watch')) request.reply(200, listOf(10));
      else {
        const send = request.watch();
        send('ADDED', fakeObject(`w${watches}`, 10 + watches));
        if (watches === 1) setTimeout(() => request.response.destroy(), 20);
      }
    });
    await waitFor(() => expect(changes).toEqual(['added shop/w1 11', 'added shop/w2 12']));
    expect(fake.requests.filter((request) => !request.includes('watch'))).toHaveLength(1);
    expect(fake.requests.at(-1)).toContain('resourceVersion=11&');
  });

  it('lists again after an outage, and reports a list that is older than the store', async () => {
    const listed: boolean[] = [];
    await reflect(
      (request, watches) => {
        if (!request.url.searchParams.has('watch')) request.reply(200, listOf(listed.length === 0 ? 10 : 7));
        else if (watches === 1) setTimeout(() => request.response.end(), 20);
        else if (watches === 2) request.response.destroy();
        else request.watch();
      },
      { onListed: ({ isOlder }) => listed.push(isOlder) },
    );
    await waitFor(() => expect(listed).toEqual([false, true]));
  });

  it('a bookmark advances the resource version', async () => {
    const { fake } = await reflect((request, watches) => {
      if (!request.url.searchParams.has('watch')) request.reply(200, listOf(10));
      else {
        request.watch()('BOOKMARK', bookmark(99));
        if (watches === 1) setTimeout(() => request.response.end(), 20);
      }
    });
    await waitFor(() => expect(fake.requests).toHaveLength(3));
    expect(fake.requests[2]).toContain('resourceVersion=99&');
  });

  it('closes a silent watch at its deadline', async () => {
    const { reflector: mine, errors } = await reflect(
      (request) => {
        if (!request.url.searchParams.has('watch')) request.reply(200, listOf(10));
        else request.watch();
      },
      { timings: { silenceMs: 100 } },
    );
    await waitFor(() => expect(mine.counters().silences).toBeGreaterThan(1));
    expect(errors[0]).toBe('watch of /api/v1/things: no event for 100 ms');
  });

  it.each<[string, (request: FakeRequest) => void]>([
    [
      'closes every watch at once',
      (request) => {
        request.watch();
        request.response.end();
      },
    ],
    ['answers every watch with 500', (request) => request.reply(500, fakeStatus(500, 'InternalError'))],
    ['answers every watch with 410', (request) => request.reply(410, fakeStatus(410, 'Expired'))],
    ['sends no JSON', (request) => void request.response.end('<html>\n')],
    ['sends events without an object', (request) => void request.response.end('{"type":"ADDED"}\n')],
    ['resets every connection', (request) => void request.response.destroy()],
  ])('backs off when the server %s', async (_, answer) => {
    const startMs = performance.now();
    const { fake } = await reflect((request) => {
      if (request.url.searchParams.has('watch')) answer(request);
      else request.reply(200, listOf(10));
    });
    // Six attempts are separated by waits of 20, 40, 80, 160 and 200 ms.
    await waitFor(() =>
      expect(fake.requests.filter((each) => each.includes('watch')).length).toBeGreaterThan(6),
    );
    expect(performance.now() - startMs).toBeGreaterThan(480);
  });

  it('waits as long as the server asks', async () => {
    const startMs = performance.now();
    const { fake } = await reflect((request) => {
      request.reply(429, fakeStatus(429, 'TooManyRequests'), { 'retry-after': '1' });
    });
    await waitFor(() => expect(fake.requests.length).toBeGreaterThan(1));
    expect(performance.now() - startMs).toBeGreaterThan(990);
  });

  it('reports a recreated object as deleted and added', async () => {
    const again = { ...fakeObject('a', 11), metadata: { ...fakeObject('a', 11).metadata, uid: 'other' } };
    const { changes } = await reflect((request) => {
      if (request.url.searchParams.has('watch')) request.watch()('MODIFIED', again);
      else request.reply(200, listOf(10, fakeObject('a', 1)));
    });
    await waitFor(() => expect(changes).toHaveLength(3));
    expect(changes).toEqual(['added shop/a 1', 'deleted shop/a 1', 'added shop/a 11']);
  });

  it('counts errors of onChange and continues', async () => {
    const seen: string[] = [];
    const { reflector: mine, errors } = await reflect(
      (request) => {
        if (request.url.searchParams.has('watch')) request.watch()('ADDED', fakeObject('b', 11));
        else request.reply(200, listOf(10, fakeObject('a', 1)));
      },
      {
        onChange: ({ key }) => {
          seen.push(key);
          throw new Error('handler');
        },
      },
    );
    await waitFor(() => expect(seen).toEqual(['shop/a', 'shop/b']));
    expect(mine.counters()).toMatchObject({ handlerErrors: 2, failures: 0, watches: 1 });
    expect(errors).toEqual(['handler', 'handler']);
  });

  it('compares everything again after its resync time', async () => {
    let lists = 0;
    const { changes } = await reflect(
      (request) => {
        if (request.url.searchParams.has('watch')) {
          request.watch();
          setTimeout(() => request.response.end(), 30);
        } else
          request.reply(200, ++lists === 1 ? listOf(10, fakeObject('a', 1)) : listOf(11, fakeObject('a', 2)));
      },
      { timings: { resyncMs: 60 } },
    );
    await waitFor(() => expect(changes.at(-1)).toBe('updated shop/a 2'));
    expect(changes).toHaveLength(2);
  });

  it('stops during a watch and sends no further request', async () => {
    const { fake, reflector: mine } = await reflect((request) => {
      if (request.url.searchParams.has('watch')) request.watch();
      else request.reply(200, listOf(10));
    });
    await waitFor(() => expect(fake.requests).toHaveLength(2));
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    await Promise.all([mine.stop(), vi.advanceTimersByTimeAsync(60_000)]).finally(() => vi.useRealTimers());
    await fake.client.request({ path: '/later' });
    expect(fake.requests.slice(2)).toEqual(['GET /later']);
  });

  it('lets other work run while thousands of events come', async () => {
    const { store } = await reflect((request) => {
      if (!request.url.searchParams.has('watch')) {
        request.reply(200, listOf(10));
        return;
      }
      const send = request.watch();
      for (let index = 0; index < 20_000; index++)
        send('ADDED', fakeObject(`n${index}`, 11 + index, { x: 'y'.repeat(200) }));
    });
    let longest = 0;
    // CPU time does not include the time in which other processes run.
    const cpuMs = (): number => process.threadCpuUsage().user / 1_000;
    let last = cpuMs();
    const ticker = setInterval(() => {
      longest = Math.max(longest, cpuMs() - last);
      last = cpuMs();
    }, 5);
    await waitFor(() => expect(store.size).toBeGreaterThan(0));
    longest = 0;
    await waitFor(() => expect(store.size).toBe(20_000));
    clearInterval(ticker);
    expect(longest).toBeLessThan(250);
  });
});
