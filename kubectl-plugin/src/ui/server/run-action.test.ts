import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { listExceptions } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import {
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { describe, expect, it } from 'vitest';
import { toPlainText } from '../../base/line.ts';
import { createStoredDefault } from '../../testing/namespace-default.ts';
import { POLICIES, policyOf, PROPOSALS } from '../../cluster/objects.ts';
import { parseWorkload } from '../../cluster/workloads.ts';
import { type Action, type Outcome, parseAction } from './actions.ts';
import { isChanged, type ActionPhase } from './confirmed-writes.ts';
import { createActionHandlers } from './action-handlers.ts';
import { runAction } from './run-action.ts';

const WEB = { namespace: 'shop', name: 'web' };
const POLICY = objectPath({ resource: POLICIES, ...WEB });
const PROPOSAL = objectPath({ resource: PROPOSALS, ...WEB });
const ALLOW: Action = {
  kind: 'allow',
  namespace: 'shop',
  container: 'app',
  executable: '/bin/a b',
  policies: [{ name: 'web', ids: [0], addContainer: false, isManaged: false }],
};

function createScene() {
  const api = createMemoryApi();
  const target = { client: api.client, signal: new AbortController().signal };
  return {
    api,
    run: async (action: Action, phase: ActionPhase = { kind: 'preview' }) =>
      await runAction(target, action, phase),
  };
}

function withPaths(kind: string, allowed: readonly string[], spec = {}) {
  return {
    apiVersion: API_VERSION,
    kind,
    metadata: WEB,
    spec: { ...spec, rulesByContainer: { app: { executables: { allowed } } } },
  };
}

describe('an action', () => {
  const REMOVE: Action = {
    kind: 'removeEntry',
    ...WEB,
    container: 'app',
    list: 'allowed',
    executable: '/app',
  };

  it('warns in its preview if the change belongs in git', async () => {
    const { api, run } = createScene();
    const metadata = { ...WEB, annotations: { 'meta.helm.sh/release-name': 'shop' } };
    api.put(POLICY, { ...withPaths('WorkloadPolicy', ['/app'], { mode: 'protect' }), metadata });
    const { notes, warnings } = await run(REMOVE);
    expect(warnings.flat()).toContainEqual(expect.stringMatching(/^Helm manages WorkloadPolicy "web"/));
    expect(warnings.flat()).toContainEqual(expect.stringMatching(/^ {2}- +- \/\S+$/));
    expect(notes).toEqual([]);
  });

  it('shows one write, and passes its fields to the tool that applies the policy on the server', async () => {
    const { api, run } = createScene();
    const sync = async () =>
      await api.client.request({
        method: 'PATCH',
        path: POLICY,
        query: { fieldManager: 'deployer' },
        patchType: 'application/apply-patch+yaml',
        body: withPaths('WorkloadPolicy', ['/app'], { mode: 'protect' }),
      });
    await sync();
    const action = parseAction({ kind: 'setMode', ...WEB, mode: 'monitor' });
    const { changes, warnings } = await run(action);
    expect(changes).toHaveLength(1);
    expect(warnings.flat()).toContainEqual(
      expect.stringContaining('the next apply of that file undoes this change'),
    );
    await run(action, { kind: 'apply', changes });
    expect(api.get(POLICY)).toMatchObject({ spec: { mode: 'monitor' } });
    expect(await sync()).toMatchObject({ spec: { mode: 'protect' } });
  });

  it.each([0, 1])('withdraws exception %i of a policy, after showing it', async (index) => {
    const { api, run } = createScene();
    const lasting = { container: 'app', mode: 'monitor' };
    const opening = { mode: 'monitor', until: '2999-01-01T00:00:00Z', temporary: true } as const;
    const stored = api.put(POLICY, {
      ...withPaths('WorkloadPolicy', ['/app'], { mode: 'protect', exceptions: [lasting] }),
      metadata: { ...WEB, ...withStoredExceptions({}, toStoredExceptions([opening])) },
    });
    const key = listExceptions(policyOf(stored), 0)[index]?.key;
    const action = parseAction({ kind: 'withdrawException', ...WEB, key });
    const { changes, diff } = await run(action);
    expect(diff).toContainEqual({
      change: 'removed',
      text: expect.stringContaining('mode: monitor') as unknown,
    });
    expect((await run(action, { kind: 'apply', changes })).error).toEqual([]);
    expect(policyOf(api.get(POLICY) ?? stored).spec.exceptions).toEqual(
      [lasting, opening].toSpliced(index, 1),
    );
    expect((await run(action)).error.join()).toContain('no longer has this exception');
  });

  const TOOL = { container: 'app', executables: { allowed: ['/data/tool'] } };
  it.each([
    [
      'protect',
      [TOOL],
      '/data/tool will be denied in every container app in namespace shop, unless another rule allows it.',
    ],
    [
      'protect',
      [{ container: 'app', mode: 'monitor' }],
      'Every program that the policy does not allow will be denied in',
    ],
    [
      'protect',
      [{ executables: { drift: 'Allow', shellCallers: ['/app'] } }],
      /^What .*shellCallers.* allows will be denied/,
    ],
    ['protect', [TOOL, { ...TOOL, reason: 'twin' }], 'Nothing more will be denied in'],
    ['protect', [{ executables: { denied: ['/bin/su'] } }], 'Nothing more will be denied in'],
    ['protect', [{ ...TOOL, until: '2020-01-01T00:00:00Z' }], 'the exception has ended'],
    ['monitor', [TOOL], 'because the policy is in monitor mode there'],
  ])('says what a withdrawal denies in %s mode: %j', async (mode, exceptions, sentence) => {
    const { api, run } = createScene();
    const stored = api.put(POLICY, withPaths('WorkloadPolicy', ['/app'], { mode, exceptions }));
    const key = listExceptions(policyOf(stored), 0)[0]?.key;
    const { notes } = await run(parseAction({ kind: 'withdrawException', ...WEB, key }));
    expect(notes).toHaveLength(1);
    expect(notes[0]).toMatch(sentence);
  });

  it('writes nothing after it was stopped', async () => {
    const { api, run } = createScene();
    const before = api.put(POLICY, withPaths('WorkloadPolicy', ['/app'], { mode: 'protect' }));
    const { changes } = await run(REMOVE);
    const { error } = await runAction({ client: api.client, signal: AbortSignal.abort() }, REMOVE, {
      kind: 'apply',
      changes,
    });
    expect([error.join(), api.get(POLICY)]).toEqual([expect.stringContaining('stopped on request'), before]);
  });

  it('writes nothing in its preview, and then what the preview showed', async () => {
    const { api, run } = createScene();
    const violation = {
      id: 0,
      podName: 'web-0',
      containerName: 'app',
      nodeName: 'node-1',
      executablePath: '/bin/a b',
      action: 'protect',
      lastObservedTimestamp: '2026-01-01T00:00:00Z',
    };
    const status = { violations: [violation] };
    const before = api.put(POLICY, { ...withPaths('WorkloadPolicy', ['/app'], { mode: 'protect' }), status });
    const { diff, changes } = await run(ALLOW);
    expect(diff.filter(isChanged).map(({ text }) => text.trim())).toEqual(['- /bin/a b']);
    expect(api.get(POLICY)).toEqual(before);
    expect(await run(ALLOW, { kind: 'apply', changes })).toMatchObject({ error: [] });
    expect(api.get(POLICY)).toHaveProperty('spec.rulesByContainer.app.executables.allowed', [
      '/app',
      '/bin/a b',
    ]);
  });

  it.each<[Action, string]>([[{ kind: 'protectCluster', mode: 'monitor' }, 'kind: ClusterWorkloadPolicy']])(
    'previews and applies %j',
    async (action, line) => {
      const { api, run } = createScene();
      const policy = createStoredDefault('monitor');
      api.put(objectPath({ resource: POLICIES, ...policy.metadata }), policy);
      const { diff, changes } = await run(parseAction(action));
      expect(diff.filter(isChanged).map(({ text }) => text.trim())).toContain(line);
      expect(await run(action, { kind: 'apply', changes })).toMatchObject({ error: [] });
    },
  );

  it('removes a pattern from the default rules', async () => {
    const { api, run } = createScene();
    const defaultRules = { executables: { allowedPatterns: ['/opt/*/run', '/srv/*'] } };
    api.put(POLICY, withPaths('WorkloadPolicy', ['/app'], { mode: 'protect', defaultRules }));
    const entry = { container: '*', list: 'allowedPatterns', executable: '/srv/*' };
    const action = parseAction({ kind: 'removeEntry', ...WEB, ...entry });
    const { changes } = await run(action);
    expect(await run(action, { kind: 'apply', changes })).toMatchObject({ error: [] });
    expect(api.get(POLICY)).toHaveProperty('spec.defaultRules.executables.allowedPatterns', ['/opt/*/run']);
  });

  it('changes nothing for a selected workload that no longer exists', async () => {
    const workloads = [{ ...WEB, kind: 'Deployment' }];
    expect(await createScene().run({ kind: 'protectWorkloads', workloads, mode: 'monitor' })).toMatchObject({
      changes: [],
      plan: { steps: [], leftOut: [{ name: 'web', reason: 'it no longer exists' }] },
    });
  });

  it.each(['namespace', 'kind', 'name'])('rejects an option as the %s of a workload', (field) => {
    const workloads = [{ ...WEB, kind: 'Deployment', [field]: '--ignore-gaps' }];
    expect(() => parseAction({ kind: 'protectWorkloads', workloads, mode: 'monitor' })).toThrow(field);
  });

  it('does not promote a path that was learned after the preview', async () => {
    const { api, run } = createScene();
    const promote: Action = { kind: 'promote', ...WEB, mode: 'protect' };
    api.put(PROPOSAL, withPaths('WorkloadPolicyProposal', ['/app']));
    const { changes } = await run(promote);
    const learned = api.put(PROPOSAL, withPaths('WorkloadPolicyProposal', ['/app', '/tmp/x']));
    expect((await run(promote, { kind: 'apply', changes })).error[0]).toContain('changed since the preview');
    expect(api.get(PROPOSAL)).toEqual(learned);
  });

  it.each(['kind', 'namespace', 'policies', 'container'])('rejects an invalid %s', (field) => {
    expect(parseAction(ALLOW)).toEqual(ALLOW);
    const value =
      field === 'policies' ? [{ name: '../x', ids: [0], addContainer: false, isManaged: false }] : '../x';
    expect(() => parseAction({ ...ALLOW, [field]: value })).toThrow();
  });
});

describe('the terminal', () => {
  const READY = { phase: 'Ready', observedGeneration: 1 };

  async function protectShops(failing?: string) {
    const { api, run } = createScene();
    const workloads = ['cart', 'web'].map((name) => ({ namespace: 'shop', kind: 'Deployment', name }));
    for (const { namespace, kind, name } of workloads) {
      const metadata = { namespace, name };
      const template = {
        metadata: { labels: { [POLICY_LABEL]: name } },
        spec: { containers: [{ name: 'app' }] },
      };
      const { resource } = parseWorkload(`${kind}/${name}`);
      api.put(objectPath({ resource, ...metadata }), { kind, metadata, spec: { template } });
      const policy = withPaths('WorkloadPolicy', ['/app'], { mode: 'monitor' });
      api.put(objectPath({ resource: POLICIES, ...metadata }), { ...policy, metadata, status: READY });
    }
    const action: Action = { kind: 'protectWorkloads', workloads, mode: 'protect' };
    const { changes } = await run(action);
    api.intercept = (moment, { method = 'GET', path }) => {
      if (method === 'GET') return;
      if (path.endsWith(`/${failing}`)) throw new Error('no answer\u001B[2J');
      const stored = api.get(path);
      if (moment === 'before' || stored === undefined) return;
      api.put(path, { ...stored, status: { ...READY, observedGeneration: stored.metadata['generation'] } });
    };
    const lines: string[] = [];
    const { handlers } = createActionHandlers(
      { client: api.client, signal: new AbortController().signal },
      { note: (line) => void lines.push(toPlainText(line)) },
    );
    const outcome = await handlers['POST /api/apply']?.({ query: '', body: { action, changes, id: '1' } });
    return { outcome: outcome as Outcome, shown: lines.join('\n') };
  }

  it('shows why an action failed and what it changed, because the page may be closed', async () => {
    const { outcome, shown } = await protectShops('web');
    expect(outcome.written).toContainEqual(expect.stringContaining('shop/cart'));
    for (const line of outcome.written) expect(shown).toContain(line);
    expect(shown).toMatch(/no answer.*error: /s);
    expect(shown).not.toContain('\u001B');
  });

  it('shows nothing for an action that succeeded', async () => {
    const { outcome, shown } = await protectShops();
    expect([outcome.error, outcome.written.length, shown]).toEqual([[], 2, '']);
  });
});
