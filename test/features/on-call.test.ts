// `unprotect --for` by a user who may only view and pause the policies of the namespace `shop`. The cluster in memory has
// no admission policies, so test/cluster/kubectl/on-call.api.test.ts checks what the API server refuses this user.
import { exceptionKey } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  API_VERSION,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
  TEMPORARY_EXCEPTIONS_KEY,
} from '@runtime-enforcer/api/resources/api-names';
import { formatPauseRequest } from '@runtime-enforcer/api/resources/pause-request';
import {
  MAX_TEMPORARY_BYTES,
  readStoredExceptions,
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { POLICIES } from '../../kubectl-plugin/src/cluster/objects.ts';
import { type Action, parseAction } from '../../kubectl-plugin/src/ui/server/actions.ts';
import { reviewPermission } from '../../kubectl-plugin/src/ui/server/permissions.ts';
import { runAction } from '../../kubectl-plugin/src/ui/server/run-action.ts';
import { CONTROLLER_USER } from '../harness/memory-cluster/cluster-parts.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { MINER } from './rounds/scene.ts';

const [OLGA, OMAR] = [{ user: 'olga' }, { user: 'omar' }];
const ON_CALL = [OLGA.user, OMAR.user];
const HOUR_MS = 3_600_000;
const PAUSE_WEB = 'unprotect deploy/web --for 10m --reason incident';
const END_WEB = 'unprotect deploy/web --for 0';
/** The WorkloadPolicy that each form of `protect` puts into the namespace. */
const POLICY_NAMES = { cluster: 'cluster-policy', 'namespace shop': 'only-images' } as const;
type Scope = keyof typeof POLICY_NAMES;

async function startProtected(...scopes: readonly Scope[]) {
  const cluster = await startCluster();
  const [web, cart] = await Promise.all([cluster.deploy('web'), cluster.deploy('cart')]);
  for (const scope of scopes) await cluster.run(`protect ${scope} --mode protect`);
  await cluster.untilQuiet();
  cluster.api.authorize = (user, { verb, namespace }) =>
    ON_CALL.includes(user) ? verb === 'pause' && namespace === 'shop' : verb !== 'pause';
  cluster.api.intercept = (_, { method = 'GET', path }, user) => {
    if (!ON_CALL.includes(user) || path.includes('/selfsubject') || !/\/v1\w*\/\w/.test(path)) return;
    const isPatch = method === 'PATCH' && path.includes('/workloadpolicies/');
    if (!path.includes('/namespaces/shop') || !(method === 'GET' || isPatch))
      throw new ApiError(path, 403, {});
  };
  const outcomes = () => [web.exec(...MINER), cart.exec(...MINER)];
  return { cluster, web, outcomes };
}

function messagesOf(cluster: MemoryCluster, reason: string): unknown[] {
  return cluster.events().flatMap((event) => (event['reason'] === reason ? [event['message']] : []));
}

async function writeRequest(cluster: MemoryCluster, name: string, text: string): Promise<void> {
  await cluster.request({
    method: 'PATCH',
    path: objectPath({ resource: POLICIES, namespace: 'shop', name }),
    patchType: 'application/merge-patch+json',
    body: { metadata: { annotations: { [PAUSE_REQUEST_ANNOTATION]: text } } },
  });
}

function requestAt(offsetMs: number, spanMs = HOUR_MS): string {
  const at = (ms: number) => new Date(Date.now() + offsetMs + ms).toISOString();
  return formatPauseRequest({ user: 'admin', time: at(0), until: at(spanMs), reason: 'by hand' });
}

/** Previews an action of the browser page, lets the user read for a while, and confirms it. */
async function actOnPage(cluster: MemoryCluster, username: string, given: Action): Promise<string> {
  const action = parseAction(given);
  const target = { client: cluster.api.connect({ username }), signal: new AbortController().signal };
  expect(await cluster.finish(reviewPermission(target.client, action))).toEqual({});
  const { changes, error } = await cluster.finish(runAction(target, action, { kind: 'preview' }));
  expect(error).toEqual([]);
  await cluster.advance('45s');
  const applied = await cluster.finish(runAction(target, action, { kind: 'apply', changes }));
  expect(applied.error).toEqual([]);
  await cluster.untilQuiet();
  return applied.output.join('\n');
}

describe.each<Scope>(['cluster', 'namespace shop'])('under protect %s', (scope) => {
  const name = POLICY_NAMES[scope];

  it('pauses one workload, names the user in the alert, and ends by itself', async () => {
    const { cluster, web, outcomes } = await startProtected(scope);
    const stored = cluster.clusterPolicy('only-images')?.metadata.annotations;
    const exported = await cluster.run('export');
    expect(await cluster.run(`${PAUSE_WEB} --dry-run=server`, OLGA)).toContain('Would switch');
    expect(cluster.policy(name)?.metadata.annotations?.[PAUSED_BY_ANNOTATION]).toBeUndefined();

    const output = await cluster.run(PAUSE_WEB, OLGA);
    expect(output).toMatch(/^Switched .*web.* \(in 10 minutes\)\.\n.* only reports until/);
    expect(output).not.toContain('warning');
    expect(web.exec(...MINER)).toBe('reported');
    await cluster.untilQuiet();
    expect(await cluster.alerts()).toMatchObject([{ outcome: 'ran', opened_by: 'olga' }]);
    expect(await cluster.controller.series('runtime_enforcer_exceptions')).toMatchObject([
      { labels: { k8s_namespace_name: 'shop', policy_name: 'only-images', kind: 'opening' }, value: 1 },
    ]);
    expect(messagesOf(cluster, 'ExceptionGranted')).toEqual([expect.stringContaining('added by olga')]);
    for (const user of [OLGA, {}])
      expect(await cluster.run('policy exceptions', user)).toMatch(/olga.*incident/);
    expect((await cluster.tryRun('doctor')).stdout.replaceAll(/\s+/g, ' ')).toContain('made by olga');
    expect(await cluster.run('export')).toBe(exported);
    expect(cluster.clusterPolicy('only-images')?.metadata.annotations).toEqual(stored);
    expect(outcomes()).toEqual(['reported', 'denied']);

    await cluster.advance('10m');
    expect(outcomes()).toEqual(['denied', 'denied']);
    expect(cluster.policy(name)?.metadata.labels?.[TEMPORARY_EXCEPTIONS_KEY]).toBeUndefined();
    expect(messagesOf(cluster, 'ExceptionEnded')).toHaveLength(1);
  });

  it('keeps the pauses of two people apart, and lets each renew or end those of the other', async () => {
    const { cluster, outcomes } = await startProtected(scope);
    await Promise.all([cluster.run(PAUSE_WEB, OLGA), cluster.run(PAUSE_WEB.replace('web', 'cart'), OMAR)]);
    expect(outcomes()).toEqual(['reported', 'reported']);
    await cluster.controller.restart();
    await cluster.untilQuiet();
    await cluster.run('unprotect deploy/web --for 1h', OMAR);
    await cluster.run('unprotect deploy/cart --for 0', OLGA);
    await cluster.skip('11m');
    await cluster.untilQuiet();
    expect(outcomes()).toEqual(['reported', 'denied']);
    expect(messagesOf(cluster, 'ExceptionExtended')).toEqual([expect.stringMatching(/by omar .* incident/)]);
  });

  it("ends no administrator's pause, whereas an administrator ends both", async () => {
    const { cluster, outcomes } = await startProtected(scope);
    await cluster.run('unprotect deploy/web --for 1h --reason maintenance');
    expect(await cluster.run(PAUSE_WEB, OLGA)).toContain('another exception keeps');
    const { code, stdout, stderr } = await cluster.tryRun(END_WEB, OLGA);
    expect([code, stdout, stderr]).toEqual([
      1,
      expect.stringContaining('Ended'),
      expect.stringContaining('you may not change'),
    ]);
    expect(await cluster.run('policy exceptions')).not.toContain('olga');
    expect(outcomes()).toEqual(['reported', 'denied']);

    await cluster.run(PAUSE_WEB, OLGA);
    for (const [option, line] of [
      ['--dry-run=client', /^Would end /gm],
      ['', /^Ended .*\n.* has taken effect/gm],
    ] as const) {
      const output = await cluster.run(`${END_WEB} ${option}`);
      expect(output.match(line), output).toHaveLength(1);
      expect(output.match(/temporary monitor mode of/g), output).toHaveLength(option === '' ? 2 : 1);
    }
    expect(outcomes()).toEqual(['denied', 'denied']);
  });

  it("shortens a request that exceeds the limit, and leaves an administrator's longer pause alone", async () => {
    const { cluster, outcomes } = await startProtected(scope);
    await cluster.run('unprotect deploy/cart --for 24h --reason maintenance');
    await cluster.run('unprotect deploy/web --for 4h --reason incident', OLGA);
    await writeRequest(cluster, name, requestAt(0, 1_000 * HOUR_MS));
    await cluster.untilQuiet();
    expect(messagesOf(cluster, 'PauseShortened')).toEqual([
      expect.stringMatching(/in namespace shop .* names admin/),
    ]);
    expect(await cluster.run('policy exceptions')).toMatch(/admin +in 4 hours +by hand/);
    await cluster.skip('239m');
    await cluster.untilQuiet();
    expect(outcomes()).toEqual(['reported', 'reported']);
    await cluster.advance('1m');
    expect(outcomes()).toEqual(['denied', 'reported']);
  });

  it('shortens a stored pause that exceeds the limit, and keeps its author', async () => {
    const { cluster, outcomes } = await startProtected(scope);
    await cluster.run(PAUSE_WEB.replace('web', 'cart'), OLGA);
    await cluster.controller.stop();
    const { metadata } = cluster.policy(name) ?? expect.fail();
    const [honest = {}] = readStoredExceptions(metadata).exceptions;
    const forged = {
      ...honest,
      workload: { kind: 'Deployment', name: 'web' },
      until: '2099-01-01T00:00:00Z',
    };
    const pausedBy = JSON.stringify({ olga: [exceptionKey(honest)], root: [exceptionKey(forged)] });
    const annotations = { [PAUSED_BY_ANNOTATION]: pausedBy };
    await cluster.request({
      method: 'PATCH',
      path: objectPath({ resource: POLICIES, namespace: 'shop', name }),
      patchType: 'application/merge-patch+json',
      body: { metadata: withStoredExceptions({ annotations }, toStoredExceptions([honest, forged])) },
    });
    await cluster.controller.start();
    await cluster.untilQuiet();
    expect(messagesOf(cluster, 'PauseShortened')).toEqual([expect.stringContaining('instead of 2099')]);
    const listed = await cluster.run('policy exceptions');
    expect(listed).toMatch(/root +in 4 hours/);
    expect(listed).toMatch(/olga +in 10 minutes/);
    await cluster.skip('4h');
    await cluster.untilQuiet();
    expect(outcomes()).toEqual(['denied', 'denied']);
  });

  it.each([OLGA, { user: 'alice' }])(
    'names $user for an exec in a pause that no scrape saw, whoever pauses next',
    async (first) => {
      const { cluster, web } = await startProtected(scope);
      await cluster.run(PAUSE_WEB, first);
      web.exec(...MINER);
      await cluster.advance('3s');
      await cluster.run(END_WEB, first);
      await cluster.run(PAUSE_WEB, OMAR);
      await cluster.untilQuiet();
      expect(await cluster.alerts()).toMatchObject([{ outcome: 'ran', opened_by: first.user }]);
      web.exec(...MINER);
      await cluster.untilQuiet();
      expect(await cluster.alerts()).toMatchObject([{ outcome: 'ran', opened_by: 'omar' }]);
    },
  );

  it('names nobody for an exec in lasting monitor mode that follows a pause', async () => {
    const { cluster, web } = await startProtected(scope);
    await cluster.run(PAUSE_WEB, OLGA);
    await cluster.run(END_WEB, OLGA);
    await cluster.run(`unprotect ${scope} --mode monitor --yes`);
    await cluster.advance('1m');
    web.exec(...MINER);
    await cluster.untilQuiet();
    const alerts = await cluster.alerts();
    expect(alerts).toMatchObject([{ outcome: 'ran' }]);
    expect(JSON.stringify(alerts)).not.toContain(OLGA.user);
  });

  it('adds up the pauses of a workload and of its namespace, until there is a break', async () => {
    const { cluster } = await startProtected(scope);
    const hoursLeft = async () => {
      const series = await cluster.controller.series('runtime_enforcer_pause_limit_timestamp_seconds');
      const ofWeb = series.filter(({ labels }) => JSON.stringify(labels).includes('web'));
      return ofWeb.map(({ value }) => Math.round((value * 1_000 - Date.now()) / HOUR_MS));
    };
    const pause = async (operands: string, user: typeof OLGA) => {
      await cluster.run(`unprotect ${operands} --for 2h --reason incident`, user);
      await cluster.skip('119m');
      await cluster.untilQuiet();
      return await hoursLeft();
    };
    expect(await pause('deploy/web', OLGA)).toEqual([2]);
    expect(await pause('deploy/web', OMAR)).toEqual([0]);
    expect(await pause('namespace shop', OLGA)).toEqual([-2]);
    await cluster.skip('10m');
    await cluster.untilQuiet();
    expect(await hoursLeft()).toEqual([]);
    expect(await pause('deploy/web', OLGA)).toEqual([2]);
  });

  it('survives changes of the rules, of which policy protect says that they do not end it', async () => {
    const { cluster, web } = await startProtected(scope);
    await cluster.run(PAUSE_WEB, OLGA);
    await cluster.run('policy allow only-images app /data/tool --workload deploy/cart --wait');
    await cluster.run('policy allow only-images app /data/other --workload deploy/cart --for 5m --wait');
    expect(await cluster.run('policy protect only-images --workload deploy/web', { exitCode: 1 })).toMatch(
      /--for 0/,
    );
    await cluster.advance('6m');
    expect(web.exec(...MINER)).toBe('reported');
    expect(await cluster.run('policy exceptions')).toContain('olga');
  });

  it('fails without a controller, and changes nothing when the controller returns', async () => {
    const { cluster, outcomes } = await startProtected(scope);
    await cluster.controller.stop();
    const output = await cluster.run(`${PAUSE_WEB} --no-wait`, { ...OLGA, exitCode: 1 });
    expect(output).toMatch(/^error: .* was not changed, because no controller/);
    await cluster.controller.start();
    await cluster.untilQuiet();
    expect(outcomes()).toEqual(['denied', 'denied']);
  });

  it.each(['olga', 'alice'])('lets %s pause and resume in the browser page', async (user) => {
    const { cluster, outcomes } = await startProtected(scope);
    const place = { namespace: 'shop', isManaged: scope === 'cluster' };
    const web = { ...place, workload: { kind: 'Deployment', name: 'web' } };
    const pause = { kind: 'pause', time: '1h', reason: 'incident' } as const;
    expect(await actOnPage(cluster, user, { ...pause, ...web })).toContain('Switched');
    expect(outcomes()).toEqual(['reported', 'denied']);
    await actOnPage(cluster, user, { ...pause, ...place });
    expect(outcomes()).toEqual(['reported', 'reported']);
    await actOnPage(cluster, user, { kind: 'closeOpening', ...place });
    await actOnPage(cluster, user === 'olga' ? 'alice' : user, { kind: 'closeOpening', ...web });
    expect(outcomes()).toEqual(['denied', 'denied']);
  });
});

it('pauses and resumes several workloads and a namespace in all their policies', async () => {
  const { cluster, outcomes } = await startProtected('namespace shop', 'cluster');
  for (const operands of ['deploy/web deploy/cart', 'namespace shop']) {
    await cluster.run(`unprotect ${operands} --for 1h --reason incident`, OLGA);
    expect(outcomes()).toEqual(['reported', 'reported']);
    await cluster.run(`unprotect ${operands} --for 0`, OLGA);
    expect(outcomes()).toEqual(['denied', 'denied']);
  }
});

it('keeps a pause and the pause of the whole cluster from ending each other', async () => {
  const { cluster, outcomes } = await startProtected('cluster');
  await cluster.run(PAUSE_WEB, OLGA);
  await cluster.run('unprotect cluster --for 1h --reason outage');
  await cluster.run('unprotect namespace shop --for 0', { ...OLGA, exitCode: 1 });
  expect(outcomes()).toEqual(['reported', 'reported']);
  await cluster.run('unprotect cluster --for 0');
  expect(outcomes()).toEqual(['reported', 'denied']);
});

it('does not bring an ended pause back when it updates a copy from a cache that is behind', async () => {
  const { cluster, outcomes } = await startProtected('cluster');
  await cluster.run(PAUSE_WEB, OLGA);
  const held = cluster.api.holdEvents(
    ({ path }, user) => user === CONTROLLER_USER && path.endsWith('/workloadpolicies'),
  );
  await cluster.run(`${END_WEB} --no-wait`);
  await cluster.run('policy allow only-images app /data/tool --workload deploy/cart');
  await cluster.advance('5s');
  expect(JSON.stringify(cluster.policy('cluster-policy')?.['spec'])).toContain('/data/tool');
  expect(outcomes()).toEqual(['denied', 'denied']);
  held.release();
  await cluster.untilQuiet();
  expect(outcomes()).toEqual(['denied', 'denied']);
});

it('keeps a pause when git applies the policy, and lets no file name its user', async () => {
  const { cluster, web } = await startProtected();
  const spec = {
    mode: 'protect',
    binding: { allPods: true },
    defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } },
  };
  const file = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'own' }, spec };
  await cluster.apply(file);
  await cluster.run(PAUSE_WEB, OLGA);
  await cluster.apply({ ...file, metadata: { name: 'own', annotations: { [PAUSED_BY_ANNOTATION]: '{}' } } });
  await cluster.untilQuiet();
  expect(web.exec(...MINER)).toBe('reported');
  await cluster.run(END_WEB, OLGA);
  expect(web.exec(...MINER)).toBe('denied');
});

it('applies a file that was saved while a request was waiting, and ignores that request', async () => {
  const { cluster, web } = await startProtected();
  const fileOf = (allowed: string, request: string) => ({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'own', annotations: { [PAUSE_REQUEST_ANNOTATION]: request } },
    spec: {
      mode: 'protect',
      binding: { allPods: true },
      defaultRules: { executables: { allowed: [allowed] } },
    },
  });
  for (const file of [fileOf('/old', requestAt(-86_400_000)), fileOf('/new', requestAt(0))]) {
    await cluster.apply(file);
    await cluster.untilQuiet();
    expect(cluster.policy('own')?.['spec']).toMatchObject(file.spec);
    expect(web.exec(...MINER)).toBe('denied');
  }
});

it("pauses although the leader's watch of the policies has stalled", async () => {
  const { cluster, outcomes } = await startProtected('cluster');
  // The watches that are open now are those that get a bookmark. Later ones work.
  const stalled = new Set<unknown>();
  cluster.api.sendBookmarks((request, user) => {
    if (user === CONTROLLER_USER && request.path.endsWith('/workloadpolicies')) stalled.add(request);
    return true;
  });
  await cluster.advance('1ms');
  cluster.api.holdEvents((request) => stalled.has(request));
  await cluster.run(PAUSE_WEB, OLGA);
  expect(outcomes()).toEqual(['reported', 'denied']);
});

it('fails if the leader cannot read the policies, and the leader later drops the request', async () => {
  const { cluster, outcomes } = await startProtected('cluster');
  const events = cluster.api.holdEvents((_, user) => user === CONTROLLER_USER);
  const { intercept } = cluster.api;
  cluster.api.intercept = async (moment, request, user) => {
    if (user === CONTROLLER_USER && request.path.endsWith('/workloadpolicies'))
      throw new ApiError(request.path, 503, {});
    await intercept(moment, request, user);
  };
  expect(await cluster.run(PAUSE_WEB, { ...OLGA, exitCode: 1 })).toContain(
    'has not carried out your request in time',
  );
  cluster.api.intercept = intercept;
  events.release();
  await cluster.advance('1m');
  await cluster.untilQuiet();
  expect(outcomes()).toEqual(['denied', 'denied']);
  expect(messagesOf(cluster, 'PauseRefused')).toEqual([expect.stringContaining("controller's clock")]);
  await cluster.run(PAUSE_WEB, OLGA);
});

it('fails if the API server refuses the write of the controller', async () => {
  const { cluster, outcomes } = await startProtected('namespace shop');
  const { intercept } = cluster.api;
  cluster.api.intercept = async (moment, request, user) => {
    if (user === CONTROLLER_USER && JSON.stringify(request.body ?? '').includes(PAUSED_BY_ANNOTATION))
      throw new ApiError(request.path, 422, { message: 'forbidden here' });
    await intercept(moment, request, user);
  };
  expect(await cluster.run(PAUSE_WEB, { ...OLGA, exitCode: 1 })).toContain('reason=PauseRefused');
  await cluster.untilQuiet();
  expect(messagesOf(cluster, 'PauseRefused')).toEqual([expect.stringContaining('forbidden here')]);
  expect(outcomes()).toEqual(['denied', 'denied']);
});

it('refuses a request by hand that is junk or starts in the future, and accepts a correct one', async () => {
  const { cluster, outcomes } = await startProtected('cluster');
  for (const [text, problem] of [
    ['{"mode":"monitor"}', 'is not a request'],
    [requestAt(0).replace('user=admin', 'user=root'), 'must name the user who writes it'],
    [requestAt(86_400_000), "controller's clock"],
    [requestAt(0).replace(/until=.*/, 'until=never'), 'is not a time'],
    [requestAt(0).replace('workload=', 'workload=a b/c'), 'workload.kind'],
    [requestAt(0).replace('by hand', ' '), 'gives no reason'],
  ] as const)
    await expect(writeRequest(cluster, 'cluster-policy', text)).rejects.toThrow(problem);
  await writeRequest(cluster, 'cluster-policy', requestAt(0));
  await cluster.untilQuiet();
  expect(outcomes()).toEqual(['reported', 'reported']);
});

it("leaves room for the administrator's pause, however many pauses are requested", async () => {
  const { cluster, outcomes } = await startProtected('cluster');
  for (let index = 0; index < 35; index++) {
    const text = requestAt(0).replace('workload=', `workload=Job/job-${index}`);
    await writeRequest(cluster, 'cluster-policy', text + 'x'.repeat(1_000));
    await cluster.advance('100ms');
  }
  await cluster.untilQuiet();
  expect(JSON.stringify(cluster.log)).toContain('the policy has no room');
  await cluster.run(PAUSE_WEB);
  expect(outcomes()).toEqual(['reported', 'denied']);
});

it("does not take the last room of a policy that is almost full of an administrator's exceptions", async () => {
  const { cluster, outcomes } = await startProtected('namespace shop');
  await cluster.run(PAUSE_WEB.replace('web', 'cart'), OLGA);
  const { metadata } = cluster.policy('only-images') ?? { metadata: {} };
  const exceptions = [...readStoredExceptions(metadata).exceptions];
  const until = new Date(Date.now() + 3_600_000).toISOString();
  const roomLeft = () => MAX_TEMPORARY_BYTES - (toStoredExceptions(exceptions)?.text.length ?? 0);
  while (roomLeft() > 1_200) {
    const workload = { kind: 'Job', name: `job-${exceptions.length}` };
    exceptions.push({ workload, until, reason: 'x'.repeat(500), mode: 'monitor', temporary: true });
  }
  await cluster.request({
    method: 'PATCH',
    path: objectPath({ resource: POLICIES, namespace: 'shop', name: 'only-images' }),
    patchType: 'application/merge-patch+json',
    body: { metadata: withStoredExceptions({}, toStoredExceptions(exceptions)) },
  });
  const request = requestAt(0).replace('workload=', 'workload=Job/other');
  await writeRequest(cluster, 'only-images', request + 'x'.repeat(roomLeft() - 200));
  await cluster.untilQuiet();

  await cluster.run(PAUSE_WEB);
  await cluster.run(END_WEB.replace('web', 'cart'), OLGA);
  expect(outcomes()).toEqual(['reported', 'denied']);
});
