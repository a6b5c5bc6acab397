import { join } from 'node:path';
import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { addSessions, type execSessions } from '@runtime-enforcer/api/status/violations/exec-sessions';
import { toKnownPolicy } from '@runtime-enforcer/controller/status/known-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { FEATURES } from '@runtime-enforcer/rpc/reported';
import { expect, it, onTestFinished } from 'vitest';
import { UNTAGGED_RELEASES } from '../../../tools/release/version.ts';
import { createBoundPod } from '../../harness/controller/simulated-agents.ts';
import { releasedController } from '../../harness/released/released-programs.ts';
import { releasedSources } from '../../harness/released/released-sources.ts';
import { NAMESPACE, startOneAgent } from './one-agent.ts';

const POLICY = 'web';
const POD = 'web-1';
const release =
  UNTAGGED_RELEASES.find(({ version }) => version === '0.2.0') ?? expect.fail('no such release');

it('keeps counts and acknowledgements across a rollout from 0.2.0, a rollback and the next rollout', async () => {
  const released = await releasedController(release);
  const one = await startOneAgent();
  onTestFinished(() => one.stop());
  const { client } = one.plane.admin;
  await one.createPolicy(POLICY);
  await createBoundPod(client, {
    namespace: NAMESPACE,
    name: POD,
    nodeName: one.agent.nodeName,
    policy: POLICY,
  });
  const patch = (body: object) =>
    client.request({
      method: 'PATCH',
      path: objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name: POLICY }),
      patchType: 'application/merge-patch+json',
      body,
    });
  // Each controller must get the digest that it computes for a policy with a role.
  const { digest } = toKnownPolicy((await patch({ spec: { binding: { allPods: true } } })) as KubeObject);
  const state = { state: 'ready', mode: 'protect', paths: 1, digest, roles: ['namespaceWide'] } as const;
  one.agent.policies.set(`${NAMESPACE}/${POLICY}`, state);
  const setRuntime = (node: { readonly runtimeConnected: boolean }): void => {
    one.agent.node = { ...one.agent.node, ...node, features: FEATURES };
    one.agent.changed();
  };
  const status = () => one.statusNow(POLICY);
  const violate = (executablePath: string, occurrences: number): void =>
    one.violate({ policy: POLICY, pod: POD, executablePath, occurrences });

  const reasons: string[] = [];
  for (const script of [released, undefined, released, undefined]) {
    const term = reasons.length + 1;
    setRuntime({ runtimeConnected: true });
    const controller = await one.startController(undefined, script);
    violate('/bin/repeated', 10 * term);
    violate(`/bin/once-${term}`, 1);
    await expect.poll(status).toMatchObject({ violationCount: 11 * term, activeViolationCount: 2 });
    const id = (await status())?.violations.find(({ occurrences }) => occurrences === 1)?.id;
    reasons.unshift(`term ${term}`);
    await patch({ metadata: { annotations: { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}`]: reasons[0] } } });
    await expect.poll(status).toMatchObject({
      phase: 'Ready',
      violationCount: 11 * term,
      violations: [{ id: 0, executablePath: '/bin/repeated', occurrences: 10 * term }],
      acknowledgedViolations: reasons.map((reason) => ({ reason })),
    });
    // The next controller starts on a status with a node that is not confirmed.
    setRuntime({ runtimeConnected: false });
    if (script === undefined) await expect.poll(status).toMatchObject({ transitioningNodes: 1 });
    await controller.stop();
  }
});

it('stores sessions in a list that 0.2.0 reads whole, also when they were joined', async () => {
  const module = join(await releasedSources(release), 'lib/api/src/status/exec-sessions.ts');
  const released = (await import(module)) as { readonly execSessions: typeof execSessions };
  const now = Date.now();
  const common = { container: 'app', user: 'ann', kind: 'command', firstStart: now, lastStart: now } as const;
  const many = Array.from({ length: 700 }, (_, at) => ({
    ...common,
    namespace: `team-${at % 7}`,
    pod: `web-${at}`,
  }));
  const { sessions } = addSessions([], many, now);
  expect(sessions[0]?.pod).toBe('');
  expect(parseWith(released.execSessions, sessions)).toEqual({ ok: true, value: sessions });
});
