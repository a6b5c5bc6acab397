import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import { expect, it } from 'vitest';
import { createExampleAgent, defaultPolicy, startContainer } from '../testing/agent-example.ts';

const ROLLOUT = { kind: 'Rollout', name: 'cart' };
const IMAGE = 'example.org/cart:1';

function start() {
  return startContainer('app', { [POLICY_LABEL]: 'web' });
}

/** An agent whose policy allows `/web`, and `/base` in the scope of an exception. */
async function createAgent(scope: object) {
  const agent = await createExampleAgent();
  const exceptions = [{ ...scope, executables: { allowed: ['/base'] } }];
  await agent.apply(defaultPolicy('web', 2026, { binding: {}, exceptions }));
  return agent;
}

it.each([
  { workload: ROLLOUT },
  { workload: { kind: 'Pod', name: 'Rollout/cart' } },
  { image: 'example.org/cart' },
])('gives a running container the exception for %j once its identity is known', async (scope) => {
  const agent = await createAgent(scope);
  const example = start();
  let identity = { workload: { kind: 'Pod', name: 'cart-1' }, image: 'mirror.example/cart:1' };
  agent.binder.identifyBy(() => identity);
  await agent.bind(example);
  expect(agent.enforced(example)).toEqual(['/web']);

  identity = { workload: ROLLOUT, image: IMAGE };
  const report = await agent.binder.identitiesChanged([example.container.id]);
  expect(agent.enforced(example)).toEqual(['/web', '/base']);
  expect(agent.bound(example)).toMatchObject(identity);
  expect(report.boundLate).toEqual([]);
});

it('does not miss an identity that arrives during the bind', async () => {
  const agent = await createAgent({ workload: ROLLOUT });
  const example = start();
  let changed: Promise<unknown> | undefined;
  agent.binder.identifyBy(() => {
    if (changed !== undefined) return { workload: ROLLOUT, image: IMAGE };
    changed = Promise.resolve().then(() => agent.binder.identitiesChanged([example.container.id]));
    return { workload: { kind: 'Pod', name: 'cart-1' }, image: IMAGE };
  });
  await agent.bind(example);
  await changed;
  expect(agent.enforced(example)).toEqual(['/web', '/base']);
});

it('keeps an exception for one pod of a workload from its other pods', async () => {
  const agent = await createAgent({ workload: { kind: 'Pod', name: 'cart-1' } });
  const [first, second] = [start(), start()];
  agent.binder.identifyBy(({ containerId }) => {
    const name = containerId === first.container.id ? 'cart-1' : 'cart-2';
    const workload: PodWorkload = { ...ROLLOUT, alias: { kind: 'Pod', name } };
    return { workload, image: IMAGE };
  });
  for (const example of [first, second]) await agent.bind(example);
  expect([first, second].map((each) => agent.enforced(each))).toEqual([['/web', '/base'], ['/web']]);
});

it.each([
  ['alone', 0],
  ['with another container', 1],
])(
  'applies a later exception by the identity that a container got after it was bound %s',
  async (_, others) => {
    const agent = await createAgent({ image: 'example.org/other' });
    const [example, unidentified] = [start(), Array.from({ length: others }, start)];
    const known = new Set<string>();
    agent.binder.identifyBy(({ containerId }) => ({
      workload: ROLLOUT,
      image: known.has(containerId) ? IMAGE : '',
    }));
    for (const each of [example, ...unidentified]) await agent.bind(each);
    const slot = agent.inKernel(example)?.slot;
    known.add(example.container.id);
    await agent.binder.identitiesChanged([...known]);
    expect(agent.inKernel(example)?.slot === slot).toBe(others === 0);

    const exceptions = [{ image: 'example.org/cart', executables: { allowed: ['/base'] } }];
    await agent.table.apply(defaultPolicy('web', 2026, { binding: {}, exceptions }));
    expect(agent.enforced(example)).toEqual(['/web', '/base']);
    for (const each of unidentified) expect(agent.enforced(each)).toEqual(['/web']);
  },
);
