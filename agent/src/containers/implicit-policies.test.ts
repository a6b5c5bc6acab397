import { MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { policyAt } from '../base/bound-container.ts';
import {
  createExampleAgent,
  ENDED_PROCESSES,
  defaultPolicy,
  examplePolicies,
  startContainer,
} from '../testing/agent-example.ts';
import type { ExampleContainer } from '../testing/container-example.ts';
import { PolicyNotReadyError } from './container-binder.ts';
import { REFUSED_POLICY_ID } from './slot-entry.ts';

const WEB = { [POLICY_LABEL]: 'web' };
const { OWN, ALL, CLUSTER } = examplePolicies();

describe("a namespace's default", () => {
  it.each([true, false])('binds and releases running containers (learning: %s)', async (learning) => {
    const agent = await createExampleAgent({ learning });
    const [plain, empty, own] = [
      startContainer('plain'),
      startContainer('empty', { [POLICY_LABEL]: '' }),
      startContainer('own'),
    ];
    own.pod.uid = 'own';
    for (const each of [plain, empty, own]) await agent.bind(each);
    await agent.apply(defaultPolicy('base', 2026));
    expect(agent.late).toEqual(['plain', 'empty']);
    const policies = [{ role: 'default', key: 'shop/base' }];
    expect(agent.bound(plain)).toMatchObject({ state: 'enforced', policies, isLearned: learning });
    expect(agent.inKernel(own)).toBeUndefined();
    await agent.applier.remove('shop/base');
    expect(agent.bound(plain)?.state).toBe(learning ? 'learning' : 'unbound');
    expect(agent.inKernel(plain)?.policy ?? 0).toBe(0);
  });

  it('is the oldest candidate', async () => {
    const agent = await createExampleAgent();
    const example = startContainer('app');
    await agent.bind(example);
    for (const [name, year] of [
      ['a', 2025],
      ['z', 2024],
      ['b', 2026],
    ] as const)
      await agent.apply(defaultPolicy(name, year));
    expect(agent.bound(example)?.policies[0]?.key).toBe('shop/z');
    await agent.apply(defaultPolicy('z', 2024, { binding: {} }));
    expect(agent.bound(example)?.policies[0]?.key).toBe('shop/a');
    expect(agent.late).toEqual(['app']);
  });

  it("takes only the containers that the pod's own policy leaves unrestricted", async () => {
    const agent = await createExampleAgent();
    const [app, debug] = [startContainer('app', WEB), startContainer('debug', WEB)];
    await agent.apply(defaultPolicy('base', 2026));
    await expect(agent.bind(debug)).rejects.toThrow('the policy does not exist');
    await agent.apply(policyWith({}));
    await agent.bind(app);
    expect([agent.bound(app)?.policies[0]?.key, agent.bound(debug)?.policies[0]?.key]).toEqual([
      'shop/web',
      'shop/base',
    ]);
    await agent.apply(policyWith({}, { unlistedContainers: 'deny' }));
    expect(agent.bound(debug)?.policies[0]?.key).toBe('shop/web');
  });

  it('keeps its slots under the next agent, as do default rules whose policy is not known yet', async () => {
    const first = await createExampleAgent();
    const examples = [startContainer('plain'), startContainer('one', WEB), startContainer('two', WEB)];
    await first.apply(defaultPolicy('base', 2026));
    await first.apply(policyWith({}, { defaultRules: {} }));
    for (const each of examples) await first.bind(each);
    const before = examples.map(first.inKernel);
    const next = await createExampleAgent({ maps: first.maps });
    await next.apply(defaultPolicy('base', 2026));
    const report = await next.binder.reconcile(
      examples.map(({ pod }) => pod),
      examples.map(({ container }) => container),
    );
    expect(report).toMatchObject({ kept: 3, boundLate: [], waiting: [] });
    expect(examples.map(next.inKernel)).toEqual(before);
  });
});

describe('policies for all pods', () => {
  it('are added to running containers and taken away again, each in its own slot', async () => {
    const agent = await createExampleAgent();
    const [plain, own] = [
      startContainer('plain'),
      startContainer('own', { ...WEB, [MODE_LABEL]: 'monitor' }),
    ];
    await agent.apply(OWN);
    for (const each of [plain, own]) await agent.bind(each);
    const replaced: string[] = [];
    agent.binder.onReplaced(({ containerName }) => void replaced.push(containerName));
    await agent.apply(CLUSTER);
    expect(replaced).toEqual(['plain', 'own']);
    await agent.apply(ALL);
    expect(agent.enforced(plain)).toEqual(['/all', '/cluster']);
    expect(agent.enforced(own)).toEqual(['/web canary', '/all', '/cluster']);
    expect(agent.checked).toEqual(['shop/cluster', 'shop/cluster', 'shop/all', 'shop/all']);
    expect([agent.bound(plain)?.isLearned, agent.bound(own)?.isLearned]).toEqual([true, false]);
    expect(
      agent
        .bound(own)
        ?.policies.map(
          ({ slot, generation }) =>
            policyAt(agent.binder.lookup(slot, generation) ?? expect.fail(), slot)?.key,
        ),
    ).toEqual(['shop/web', 'shop/all', 'shop/cluster']);
    await agent.applier.remove('shop/all');
    expect(agent.enforced(own)).toEqual(['/web canary', '/cluster']);
    await agent.applier.remove('shop/cluster');
    expect(agent.enforced(own)).toEqual(['/web canary']);
    expect(agent.bound(plain)?.state).toBe('learning');
    await expect.poll(() => [...agent.table.states().keys()]).toEqual(['shop/web']);
  });

  it.each(['missing', 'Not A Name'])('hold for a pod whose label is %j', async (label) => {
    const agent = await createExampleAgent();
    const example = startContainer('app', { [POLICY_LABEL]: label });
    await agent.apply(ALL);
    await expect(agent.bind(example)).rejects.toThrow(PolicyNotReadyError);
    expect(agent.bound(example)?.state).toBe('waiting');
    expect(agent.enforced(example)).toEqual(['/all']);
    const next = await createExampleAgent({ maps: agent.maps });
    await next.apply(ALL);
    expect((await next.reconcile(example)).waiting).toHaveLength(1);
    expect(next.inKernel(example)).toEqual(agent.inKernel(example));
    expect(next.enforced(example)).toEqual(['/all']);
  });

  it('report a running container as bound late although its own policy is missing', async () => {
    const agent = await createExampleAgent();
    await agent.apply(ALL);
    const one = [{}];
    expect(await agent.reconcile(startContainer('app', WEB))).toMatchObject({ boundLate: one, waiting: one });
  });

  it('apply once, beside the default and without the mode label, to a pod that names one', async () => {
    const agent = await createExampleAgent();
    const example = startContainer('app', { [POLICY_LABEL]: 'all', [MODE_LABEL]: 'monitor' });
    for (const policy of [defaultPolicy('base', 2026), ALL]) await agent.apply(policy);
    await agent.bind(example);
    expect(agent.enforced(example)).toEqual(['/base canary', '/all']);
  });

  it('keep their slots under the next agent, which adds and removes what has changed meanwhile', async () => {
    const first = await createExampleAgent();
    const examples = [startContainer('plain'), startContainer('own', WEB)];
    for (const policy of [OWN, ALL]) await first.apply(policy);
    for (const each of examples) await first.bind(each);
    const before = examples.map(first.inKernel);
    const second = await createExampleAgent({ maps: first.maps });
    await second.apply(ALL);
    expect(await second.reconcile(...examples)).toMatchObject({ kept: 2, boundLate: [], repaired: [] });
    expect(examples.map(second.inKernel)).toEqual(before);
    expect(examples.map((each) => second.enforced(each))).toEqual([['/all'], ['/web', '/all']]);
    const third = await createExampleAgent({ maps: first.maps });
    await third.apply(CLUSTER);
    const boundLate = [{ containerName: 'plain' }, { containerName: 'own', latePolicies: ['shop/cluster'] }];
    expect(await third.reconcile(...examples)).toMatchObject({ boundLate, failed: [] });
    expect(examples.map((each) => third.enforced(each))).toEqual([['/cluster'], ['/web', '/cluster']]);
  });

  it('reach a container that is being bound when they arrive', async () => {
    const agent = await createExampleAgent();
    const example = startContainer('app');
    await agent.apply(ALL);
    const acquire = agent.table.acquire.bind(agent.table);
    vi.spyOn(agent.table, 'acquire').mockImplementationOnce(async (...args) => {
      await agent.apply(CLUSTER);
      return await acquire(...args);
    });
    await agent.bind(example);
    expect(agent.enforced(example)).toEqual(['/all', '/cluster']);
    await agent.binder.unbind(example.container.id);
    for (const key of ['shop/all', 'shop/cluster']) await agent.applier.remove(key);
    await agent.settled();
    expect([...agent.table.states().keys()]).toEqual([]);
  });

  it('do not hide an edit of its own policy from a container that waits for them', async () => {
    const agent = await createExampleAgent();
    const example = startContainer('side', WEB);
    for (const policy of [policyWith({}), ALL]) await agent.apply(policy);
    const acquire = agent.table.acquire.bind(agent.table);
    vi.spyOn(agent.table, 'acquire')
      .mockImplementationOnce(acquire)
      .mockImplementationOnce(async (...args) => {
        await agent.apply(OWN);
        return await acquire(...args);
      });
    await agent.bind(example);
    expect(agent.enforced(example)).toEqual(['/web', '/all']);
  });

  it('get the late records of an ended container for an hour', async () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const agent = await createExampleAgent();
    await agent.apply(ALL);
    const run = async (name: string) => {
      const example = startContainer(name);
      await agent.bind(example);
      const { slot, generation } = agent.bound(example) ?? expect.fail();
      await agent.binder.unbind(example.container.id);
      return () => agent.binder.lookup(slot, generation)?.containerName;
    };
    const findFirst = await run('first');
    vi.advanceTimersByTime(3_599_999);
    await run('second');
    expect(findFirst()).toBe('first');
    vi.advanceTimersByTime(1);
    await run('third');
    expect(findFirst()).toBeUndefined();
  });

  it('name each policy that cannot be enforced at the start', async () => {
    const agent = await createExampleAgent();
    const defaultRules = { executables: { drift: 'Deny' } };
    await agent.apply(defaultPolicy('all', 2026, { binding: { allPods: true }, defaultRules }));
    await expect(agent.bind(startContainer('app', WEB))).rejects.toMatchObject({
      errors: [{ policy: 'shop/web' }, { policy: 'shop/all', name: 'NotEnforceableError' }],
    });
  });
});

it('calls a container not enforceable under conditions if its first process is unknown', async () => {
  const failures: string[] = [];
  const agent = await createExampleAgent({ countFailure: (place) => void failures.push(place) });
  const [known, example] = [startContainer('app', WEB), startContainer('app', WEB)];
  await agent.apply(policyWith({ executables: { allowedInScripts: ['/bin/sh'] } }));
  await agent.reconcile(known, { ...example, container: { ...example.container, pid: 0 } });
  expect(failures).toEqual(['container_process_unknown']);
  expect(agent.bound(known)?.state).toBe('enforced');
  expect(agent.bound(example)?.state).toBe('notEnforceable');
  expect(agent.bound(example)?.problem).toContain('did not report its first process');
  expect(agent.inKernel(example)?.policy).toBeGreaterThan(0);
});

describe('an exception for an image', () => {
  const EXCEPTED = defaultPolicy('base', 2026, {
    exceptions: [{ image: 'example', executables: { allowed: ['/web'] } }],
  });
  const withImage = (example: ExampleContainer, image: string): ExampleContainer => ({
    ...example,
    container: { ...example.container, image },
  });

  it.each([true, false])('outlasts a scan that does not know the image (learning: %s)', async (learning) => {
    const agent = await createExampleAgent({ learning });
    const example = startContainer('app');
    const scan = () => agent.binder.bindRunning([example.pod], [withImage(example, '').container]);
    await agent.reconcile(example);
    await scan();
    await agent.apply(EXCEPTED);
    expect(agent.enforced(example)).toEqual(['/web', '/base']);
    await scan();
    expect(agent.enforced(example)).toEqual(['/web', '/base']);
  });

  it('applies to a running container once a clock that was ahead is corrected', async () => {
    vi.useFakeTimers({ toFake: ['Date'], now: Date.parse('2026-01-31T13:00:00Z') });
    onTestFinished(() => void vi.useRealTimers());
    const agent = await createExampleAgent();
    const example = startContainer('app');
    const exception = { image: 'example', executables: { allowed: ['/web'] }, until: '2026-01-31T12:00:00Z' };
    await agent.apply(defaultPolicy('base', 2026, { exceptions: [exception] }));
    await agent.bind(example);
    expect(agent.enforced(example)).toEqual(['/base']);
    vi.setSystemTime('2026-01-31T11:00:00Z');
    await agent.binder.verify();
    expect(agent.enforced(example)).toEqual(['/web', '/base']);
  });

  it('follows the image that is reported later', async () => {
    const agent = await createExampleAgent();
    const example = startContainer('app');
    await agent.apply(EXCEPTED);
    await agent.reconcile(withImage(example, ''));
    expect(agent.enforced(example)).toEqual(['/base']);
    await agent.reconcile(example);
    expect(agent.enforced(example)).toEqual(['/web', '/base']);
    await agent.reconcile(withImage(example, 'other:1'));
    expect(agent.enforced(example)).toEqual(['/base']);
  });
});

describe('a container whose root is no overlay', () => {
  const DRIFT = { executables: { drift: 'Deny' } };
  const probe = { ...ENDED_PROCESSES, namespaceSerial: () => 1 };

  it('is not confused with a container that has just ended', async () => {
    const agent = await createExampleAgent({ probe: ENDED_PROCESSES });
    await agent.apply(policyWith(DRIFT, { mode: 'monitor' }));
    const { problem } = (await agent.bind(startContainer('app', WEB))).container;
    expect(problem).toContain('its first process has ended');
    expect(problem).not.toContain('snapshotter');
  });

  it('is not enforceable while its rules compare files with the image, and keeps its allow-list', async () => {
    const agent = await createExampleAgent({ probe });
    const example = startContainer('app', WEB);
    await agent.apply(policyWith(DRIFT, { mode: 'monitor' }));
    expect((await agent.bind(example)).container.problem).toContain('not an overlay');
    await agent.apply(policyWith({}));
    expect(agent.bound(example)?.state).toBe('enforced');
    await agent.apply(policyWith(DRIFT));
    expect(agent.bound(example)?.state).toBe('notEnforceable');
    expect(agent.inKernel(example)?.policy).toBeGreaterThan(0);
  });

  it('is refused in protect mode, also if the runtime starts it anyway', async () => {
    const agent = await createExampleAgent({ probe });
    const example = startContainer('app', WEB);
    await agent.apply(policyWith(DRIFT));
    await expect(agent.bind(example)).rejects.toThrow('not an overlay');
    await agent.binder.refuse(example.pod, example.container);
    expect(agent.inKernel(example)?.policy).toBe(REFUSED_POLICY_ID);
  });
});
