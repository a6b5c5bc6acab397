// The binder and a container whose start overtakes the agent's work.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { createExampleAgent, examplePolicies, startContainer } from '../testing/agent-example.ts';

async function createScene() {
  const agent = await createExampleAgent();
  await agent.apply(examplePolicies().OWN);
  const example = startContainer('app', { [POLICY_LABEL]: 'web' });
  return { agent, example, ...example };
}

it('reports a container as bound late if it starts while it is being bound', async () => {
  const { agent, example, pod, container } = await createScene();
  const started = new AbortController();
  const binding = agent.binder.bind(pod, container, started.signal);
  started.abort(new Error('too late'));
  await expect(binding).rejects.toThrow('too late');
  expect(agent.bound(example)).toBeUndefined();

  const report = await agent.binder.bindRunning([pod], [{ ...container, state: 'running' }]);
  expect(report.boundLate).toMatchObject([{ latePolicies: ['shop/web'] }]);
  expect(agent.enforced(example)).toEqual(['/web']);
});

it("keeps denying a refused container that started after the runtime's list was made", async () => {
  const { agent, example, pod, container } = await createScene();
  await agent.binder.refuse(pod, container);
  const report = await agent.binder.reconcile([pod], [{ ...container, state: 'created', pid: 0 }]);
  expect([report.removed, agent.bound(example)?.state]).toEqual([0, 'refused']);
});
