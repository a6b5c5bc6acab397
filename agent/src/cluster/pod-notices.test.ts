import { startFakeApiServer, type FakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { fakeContainer, fakeReporting } from '../testing/fake-kernel.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { NodeViolation } from '../violations/node-violation.ts';
import { createPodNotices, type PodNotices } from './pod-notices.ts';

const UID = '0c7f4e3e-7c0f-4d38-9a52-5b4a5a1d2c3b';

interface WrittenEvent {
  readonly involvedObject: Readonly<Record<string, unknown>>;
  readonly reason: string;
  readonly message: string;
}

let server: FakeApiServer;
let events: WrittenEvent[];
let notices: PodNotices;
beforeEach(async () => {
  events = [];
  server = await startFakeApiServer((request) => {
    events.push(JSON.parse(request.body) as WrittenEvent);
    request.reply(201, {});
  });
  notices = createPodNotices({
    client: server.client,
    nodeName: 'n1',
    log: fakeReporting().log,
    container: (containerId) => (containerId === 'c1' ? { podUid: UID, policies: [] } : undefined),
  });
});
afterEach(async () => {
  vi.restoreAllMocks();
  await notices.stop();
  await server.stop();
});

function pod(change: Partial<NriPodSandbox> = {}): NriPodSandbox {
  return {
    id: 'p1',
    name: 'web-1',
    uid: UID,
    namespace: 'shop',
    annotations: new Map(),
    labels: new Map(),
    cgroupParent: '',
    runtimeHandler: '',
    pid: 1,
    ...change,
  };
}
const container: NriContainer = {
  id: 'c1',
  podSandboxId: 'p1',
  name: 'main',
  labels: new Map(),
  annotations: new Map(),
  state: 'created',
  args: [],
  cgroupsPath: '/c1',
  pid: 2,
  image: '',
};
const violation: NodeViolation = {
  namespace: 'shop',
  podName: 'web-1',
  containerName: 'main',
  containerId: 'c1',
  nodeName: 'n1',
  policyName: 'web',
  executablePath: '/bin/id\n',
  action: 'protect',
  occurrences: 1,
  firstObservedTimestamp: '2026-01-01T00:00:00Z',
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
};

it('records why a container was refused', async () => {
  notices.refused?.(
    pod(),
    container,
    'pod shop/web-1 has policy web associated, but the policy does not exist',
  );
  await notices.flush();
  expect(events).toHaveLength(1);
  expect(events[0]?.involvedObject).toEqual({
    apiVersion: 'v1',
    kind: 'Pod',
    namespace: 'shop',
    name: 'web-1',
    uid: UID,
    fieldPath: 'spec.containers{main}',
  });
  expect(events[0]).toMatchObject({ reason: 'ContainerRefused', type: 'Warning' });
  expect(events[0]?.message).toContain('the policy does not exist');
});

it('records the start of a previously refused container', async () => {
  notices.refused?.(pod(), container, 'its policy does not exist');
  notices.boundAfterRefusal?.(pod(), container);
  await notices.flush();
  expect(events.at(-1)).toMatchObject({ reason: 'ContainerBound', type: 'Normal' });
});

it('omits the node-local UID of a static pod', async () => {
  notices.unenforced?.(pod({ uid: '9f86d081884c7d659a2feaa0c55ad015' }), container, 'it has no cgroup');
  await notices.flush();
  expect(events[0]?.involvedObject).toEqual({
    apiVersion: 'v1',
    kind: 'Pod',
    namespace: 'shop',
    name: 'web-1',
    fieldPath: 'spec.containers{main}',
  });
});

it('ignores invalid pod names', async () => {
  notices.refused?.(pod({ name: '../../secrets' }), container, 'x');
  notices.refused?.(pod({ namespace: 'a/b' }), container, 'x');
  await notices.flush();
  expect(events).toEqual([]);
});

it('records a late binding only for enforced containers', async () => {
  notices.boundLate?.(fakeContainer({ podUid: UID }));
  notices.boundLate?.(fakeContainer({ state: 'learning' }));
  notices.waiting?.(fakeContainer({ state: 'waiting' }), 'the policy does not exist');
  await notices.flush();
  expect(events.map(({ reason }) => reason)).toEqual(['ContainerBoundLate', 'ContainerUnchecked']);
});

it('names the caller of a denial, and never its arguments', async () => {
  notices.violation({ ...violation, reason: 'Command', caller: 'Runtime', arguments: ['id', 'secret'] });
  await notices.flush();
  expect(events[0]?.message).toMatch(
    / denied .*\. The caller was the runtime\. Cause: .* only with a command that the policy lists\. If the workload needs the exec that was denied, ask the policy's owner to allow the command\./,
  );
  expect(JSON.stringify(events)).not.toContain('secret');
});

it.each<[Partial<typeof violation>, RegExp]>([
  [
    { executablePath: '/bin/dash', reason: 'Caller' },
    /may not start a shell, .* call the program without a shell/,
  ],
  [
    { executablePath: '/bin/busybox', reason: 'Caller' },
    /may not start a shell, .* call the program without a shell/,
  ],
  [{ executablePath: '/bin/dash', reason: 'Unlisted' }, /call the program without a shell/],
  [{ executablePath: '/bin/dash', reason: 'Caller', callerChanged: true }, /its caller \S+ was changed/],
  [{ executablePath: '/usr/bin/xargs', reason: 'Caller' }, /may not start a program that can start a shell/],
  [
    { executablePath: '/tmp/tool', reason: 'Changed', fileState: 'Created' },
    /created in the container.* put the file into the image/,
  ],
  [{ executablePath: '/usr/bin/apt', reason: 'Denied' }, /use another program/],
])('gives a developer the cause and the next step for %j', async (facts, expected) => {
  notices.violation({ ...violation, caller: '/app/server', arguments: ['sh', '-c', 'secret'], ...facts });
  await notices.flush();
  expect(events[0]?.message).toMatch(expected);
  expect(events[0]?.message).not.toContain('secret');
  // The limit of an Event's length has not cut off the last sentence.
  expect(events[0]?.message).toMatch(/in the manual of Runtime Enforcer\.$/);
});

it('escapes the path of a denial and ignores overflow entries', async () => {
  notices.violation(violation);
  notices.violation({ ...violation, action: 'monitor', containerId: 'c2' });
  notices.violation({ ...violation, overflow: true, executablePath: '' });
  await notices.flush();
  expect(events.map(({ reason, message }) => [reason, message])).toEqual([
    [
      'ExecutableDenied',
      String.raw`Policy web denied "/bin/id\n" in container main. If the workload needs the exec that was denied, ask the policy's owner to allow the file. If not, report the denial as a possible attack. See docs/guides/for-developers.md in the manual of Runtime Enforcer.`,
    ],
    [
      'ExecutableNotAllowed',
      String.raw`Policy web does not allow "/bin/id\n" in container main. The violation was only reported, and nothing was denied.`,
    ],
  ]);
  expect(events[0]?.involvedObject['uid']).toBe(UID);
  expect(events[1]?.involvedObject['uid']).toBeUndefined();
});

it('rate limits violation Events per pod and per node, and counts the rest', async () => {
  for (let i = 0; i < 500; i++) notices.violation({ ...violation, executablePath: `/bin/${i}` });
  await notices.flush();
  expect(events).toHaveLength(3);
  for (let i = 0; i < 500; i++) notices.violation({ ...violation, podName: `web-${i}` });
  await notices.flush();
  expect(events.length).toBeGreaterThanOrEqual(6);
  expect(events.length).toBeLessThan(10);
  const { written, suppressed } = notices.counters();
  expect(written + suppressed).toBe(1_000);
});

it('records a denial although monitor mode has reached the rate limits of its pod and node', async () => {
  vi.spyOn(performance, 'now').mockReturnValue(0);
  for (let i = 0; i < 100; i++)
    notices.violation({
      ...violation,
      action: 'monitor',
      podName: i < 10 ? violation.podName : `staging-${i}`,
    });
  await notices.flush();
  notices.violation(violation);
  await notices.flush();
  expect(events.at(-1)?.reason).toBe('ExecutableDenied');
  expect(notices.counters()).toMatchObject({ written: 9, suppressed: 92 });
});

it('rate limits Events of late bindings', async () => {
  for (let i = 0; i < 500; i++) {
    notices.boundLate?.(fakeContainer({ podName: `web-${i}`, podUid: UID }));
    notices.waiting?.(fakeContainer({ podName: `db-${i}`, state: 'waiting' }), 'the policy does not exist');
  }
  await notices.flush();
  expect(events.length).toBeGreaterThanOrEqual(8);
  expect(events.length).toBeLessThan(12);
  expect(notices.counters().suppressed).toBe(1_000 - events.length);
});

it('records refusals regardless of the rate limit for violations', async () => {
  for (let i = 0; i < 500; i++) notices.violation({ ...violation, podName: `web-${i}` });
  notices.refused?.(pod(), container, 'the policy does not exist');
  await notices.flush();
  expect(events.at(-1)?.reason).toBe('ContainerRefused');
});

it('writes rate-limited Events of unenforceable containers later, and renews them before they expire', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0);
  const containers = Array.from({ length: 6 }, (_, i) =>
    fakeContainer({ containerId: `c${i}`, podName: `sandboxed-${i}`, state: 'notEnforceable' }),
  );
  const countWrites = async (action: () => void): Promise<number> => {
    const previous = events.length;
    action();
    await notices.flush();
    return events.length - previous;
  };
  const renew = (present = containers) =>
    countWrites(() => notices.renew([fakeContainer({ containerId: 'other' }), ...present]));
  for (let i = 0; i < 20; i++) notices.violation({ ...violation, podName: `noisy-${i}` });
  await notices.flush();
  expect(await countWrites(() => containers.forEach((each) => notices.notEnforceable?.(each)))).toBe(0);
  expect([await renew(), await renew(), await renew()]).toEqual([4, 2, 0]);
  now.mockReturnValue(29 * 60_000);
  expect(await renew()).toBe(0);
  now.mockReturnValue(30 * 60_000);
  expect(await renew(containers.slice(0, 1))).toBe(1);
});

it('revokes the Event of a container that is enforceable again, once', async () => {
  notices.notEnforceable?.(fakeContainer({ state: 'notEnforceable', problem: 'it could not be bound' }));
  for (const state of ['waiting', 'enforced', 'enforced'] as const) {
    notices.renew([fakeContainer({ state })]);
    await notices.flush();
  }
  expect(events.map(({ reason }) => reason)).toEqual(['ContainerNotEnforceable', 'ContainerBound']);
});

it('does not report a container as running right after its refusal', async () => {
  notices.refused?.(pod(), container, 'it has its own kernel');
  notices.renew([fakeContainer({ containerId: container.id, state: 'notEnforceable' })]);
  await notices.flush();
  expect(events).toHaveLength(1);
});

it('does not say that a container was prevented from starting if the runtime starts it unchecked', async () => {
  notices.refused?.(pod(), container, 'the agent of this node is being replaced', true);
  await notices.flush();
  expect(events).toMatchObject([
    {
      reason: 'ContainerRefused',
      message:
        'Container main was refused, but the container runtime starts it anyway, so its programs can run unchecked: ' +
        'the agent of this node is being replaced.',
    },
  ]);
});

it.each([
  ['protect', 'ExecutableDenied', /^The agent denied "/],
  ['monitor', 'ExecutableNotAllowed', /^The agent did not deny "/],
] as const)(
  'names no policy for an exec with the action %s in a refused container',
  async (action, reason, text) => {
    notices.violation({ ...violation, policyName: '', action });
    await notices.flush();
    expect(events).toMatchObject([{ reason, message: expect.stringMatching(text) as unknown }]);
    expect(events[0]?.message).not.toMatch(/policy/i);
  },
);
