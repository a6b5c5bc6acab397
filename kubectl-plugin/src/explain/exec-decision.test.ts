import { describe, expect, it } from 'vitest';
import { API_VERSION, MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { rolloutOf } from '@runtime-enforcer/api/status/nodes/confirmation';
import { nodeStatus, decideState, type NodeFacts } from '@runtime-enforcer/api/status/nodes/node-status';
import { stateOfPod } from '@runtime-enforcer/api/status/workloads/workload-state';
import type { ExecQuery } from './known-file.ts';
import { followLink } from '../evidence/links.ts';
import { describeAnswer, decideExec } from './exec-decision.ts';

const READY = { phase: 'Ready', observedGeneration: 2 };
const LABELS = new Map([[POLICY_LABEL, 'web']]);
const NODE = { name: 'node-1', hasReadyAgent: true };
const TIME = '2026-01-01T00:00:00Z';

function policy(spec: object = {}, status: object = {}, name = 'web'): WorkloadPolicy {
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name, namespace: 'shop', generation: 2 },
    spec: { mode: 'protect', ...rules({ allowed: ['/usr/bin/ls', '/app'] }), ...spec },
    status: { ...READY, ...status },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

function rules(executables: object) {
  return { rulesByContainer: { app: { executables } } };
}

function seen(...records: readonly (readonly [string, object?])[]) {
  const place = { podName: 'web-0', containerName: 'app', nodeName: 'node-1', action: 'protect' };
  return {
    violations: records.map(([executablePath, facts], id) => ({
      id,
      executablePath,
      lastObservedTimestamp: TIME,
      ...place,
      ...facts,
    })),
  };
}

/** A policy with the status that the controller writes for a node. */
function reported(facts: NodeFacts): WorkloadPolicy {
  const verdict = decideState({ mode: 'protect', digest: 'new', denies: true, isNew: false }, facts);
  const { nodesWithIssues, ...status } = nodeStatus([{ nodeName: NODE.name, ...verdict }], undefined, TIME);
  return policy({}, { ...status, nodesWithIssues: Object.fromEntries(nodesWithIssues) });
}

function onNode(override: string, loaded: object = {}): WorkloadPolicy {
  const facts = { state: 'ready', mode: 'protect', message: '', digest: 'new', ...loaded } as const;
  return reported({ kind: 'reported', node: { attached: true, override }, policy: facts });
}

type Case = Partial<ExecQuery> & { readonly policy?: WorkloadPolicy };

const judge = ({ policy: named = policy(), ...exec }: Case) =>
  decideExec({
    podName: 'web-0',
    labels: LABELS,
    node: NODE,
    container: 'app',
    path: '/usr/bin/ls',
    nowMs: 0,
    policies: [named],
    ...exec,
  });

const stateOf = ({ policy: named = policy(), ...facts }: Case) =>
  stateOfPod(
    {
      labels: LABELS,
      containers: ['app'],
      isProductPod: false,
      node: NODE,
      problem: undefined,
      nowMs: 0,
      ...facts,
    },
    named,
    {},
  );

describe('the policies', () => {
  it.each<[string, string, string, Case]>([
    ['a path on the allow-list', 'runs', 'allowed', {}],
    ['a path that is not', 'denied', 'denied', { path: '/usr/bin/ps' }],
    [
      'the same in monitor mode',
      'runs',
      'reported',
      { path: '/usr/bin/ps', policy: policy({ mode: 'monitor' }) },
    ],
    ['a container that is not named', 'runs', 'unrestricted', { container: 'debugger' }],
    [
      'a container that must be named',
      'denied',
      'denied',
      { container: 'debugger', policy: policy({ unlistedContainers: 'deny' }) },
    ],
    ['a pod without the label', 'runs', 'unrestricted', { labels: new Map() }],
    ['a pod with an empty label', 'runs', 'unrestricted', { labels: new Map([[POLICY_LABEL, '']]) }],
    ['a label that no policy can match', 'runs', 'unbound', { labels: new Map([[POLICY_LABEL, 'A B']]) }],
    ['a policy that does not exist', 'runs', 'unbound', { policies: [] }],
    [
      'a container that cannot be checked',
      'runs',
      'unenforced',
      { path: '/usr/bin/ps', unchecked: 'gVisor' },
    ],
  ])('%s: %s, %s', (_, answer, outcome, exec) => {
    expect(judge(exec)).toMatchObject({ answer, outcome });
  });

  it('lists the steps in the order of the decision, and only one for a policy that does not object', () => {
    const all = policy({ binding: { allPods: true }, ...rules({ imageFiles: 'All' }) }, {}, 'all');
    expect(
      judge({ path: '/opt/ls', policies: [policy(), all] }).steps.map(({ question, answer }) => [
        question,
        answer,
      ]),
    ).toEqual([
      ['Does pod web-0 name a policy in its label?', 'yes: web, in mode protect'],
      ['Does the policy name container app?', 'yes, with 2 allowed paths'],
      ['Is /opt/ls an allowed path?', 'no'],
      ['Does a policy apply to all pods of the namespace?', 'yes: all, in mode protect'],
      ['Does policy all allow it?', 'yes'],
    ]);
  });

  it('does not call an exec unrestricted if the named policy is missing and another policy checks it', () => {
    const all = policy({ binding: { allPods: true } }, {}, 'all');
    expect(describeAnswer(judge({ policies: [all] }))).toBe(
      'Runs: /usr/bin/ls is not checked by the policy that the pod names, because that policy does not exist.',
    );
  });

  it('names allPods as the reason why the label for monitor mode does not apply', () => {
    const all = policy({ binding: { allPods: true } });
    const { steps } = judge({ policy: all, labels: new Map([[MODE_LABEL, 'monitor']]) });
    expect(steps.at(-1)?.answer).toContain('policy for all pods');
  });

  it('finds a file of a volume under another date, and without one', () => {
    const volume = policy(rules({ allowed: ['/health/..2026_03_01_08_00_00.1/ping.sh'] }));
    for (const path of ['/health/ping.sh', '/health/..2026_03_02_08_00_00.2/ping.sh'])
      expect(judge({ policy: volume, path }).outcome).toBe('allowed');
    expect(judge({ policy: volume, path: '/health/pong.sh' }).outcome).toBe('denied');
  });

  it.each([
    ['withoutPolicy', { allowedPatterns: ['/**'], drift: 'Allow' }],
    ['protected', { allowedPatterns: ['/**'], drift: 'Deny' }],
    ['protected', { allowedPatterns: ['/usr/**'] }],
    ['protected', { allowedPatterns: ['/q*/**'] }],
    ['withoutPolicy', { allowedPatterns: ['/*/**'] }],
    ['withoutPolicy', { allowedPatterns: ['/**'], drift: 'Deny', allowedDrift: ['/**'] }],
    ['protected', { allowedPatterns: ['/**'], drift: 'Deny', allowedDrift: ['/q*/**'] }],
    ['protected', { allowedPatterns: ['/**'], denied: ['/usr/bin/apt'] }],
    ['protected', { allowedPatterns: ['/**'], shells: 'Deny' }],
  ])('a pod is %s under %j', (state, executables) => {
    expect(stateOf({ policy: policy(rules(executables)) }).state).toBe(state);
  });
});

describe('the node', () => {
  const silent = reported({ kind: 'unconfirmed', why: 'the agent cannot be reached', isOverdue: true });

  it.each<[string, string, string, Case]>([
    ['has confirmed the policy', 'denied', 'protected', { policy: onNode('none') }],
    ['is not visible', 'denied', 'protected', { node: { ...NODE, hasReadyAgent: undefined } }],
    ['is overridden to monitor', 'runs', 'notEnforceable', { policy: onNode('monitor') }],
    ['is overridden to off', 'runs', 'notEnforceable', { policy: onNode('off') }],
    ['has other rules', 'notConfirmed', 'unknown', { policy: onNode('none', { digest: 'old' }) }],
    ['cannot load it', 'notConfirmed', 'notEnforceable', { policy: onNode('none', { state: 'error' }) }],
    ['has an agent that restarts', 'notConfirmed', 'unknown', { policy: silent }],
    ['has no ready agent', 'notConfirmed', 'unknown', { node: { ...NODE, hasReadyAgent: false } }],
    [
      'reported an earlier spec',
      'notConfirmed',
      'unknown',
      { policy: policy({}, { observedGeneration: 1 }) },
    ],
    ['reports to no controller', 'notConfirmed', 'unknown', { outage: 'no controller' }],
    [
      'was overridden when the controller stopped',
      'notConfirmed',
      'unknown',
      { outage: 'no controller', policy: onNode('off') },
    ],
    [
      'is not chosen, and nothing is installed',
      'notConfirmed',
      'unknown',
      { node: undefined, outage: 'no agent' },
    ],
  ])('%s: a violation is %s, the pod %s', (_, answer, state, facts) => {
    const verdict = judge({ ...facts, path: '/usr/bin/ps' });
    expect(verdict).toMatchObject({ answer, byPolicy: 'denied' });
    expect(stateOf(facts)).toMatchObject({ state, note: verdict.note });
  });

  it('puts the verdict of the policy beside "not confirmed"', () => {
    const node = { ...NODE, hasReadyAgent: false };
    expect(['/usr/bin/ps', '/app'].map((path) => describeAnswer(judge({ node, path })))).toEqual([
      'Not confirmed: no agent is ready on the node. By the policies, /usr/bin/ps is denied.',
      'Not confirmed: no agent is ready on the node. By the policies, /app is allowed.',
    ]);
  });

  it('may still have the version of a policy that applied to all pods', () => {
    const edited = policy({}, { observedGeneration: 1 });
    expect(judge({ policy: edited, labels: new Map() })).toMatchObject({
      answer: 'notConfirmed',
      byPolicy: 'runs',
    });
  });

  it.each<[string, Case]>([
    ['unknown', { former: [policy({}, { observedGeneration: 1 })] }],
    ['unknown', { node: { ...NODE, hasReadyAgent: false, isAgentDown: true } }],
    ['withoutPolicy', { node: { ...NODE, hasReadyAgent: false } }],
  ])('makes a pod without a policy %s (%#)', (state, facts) => {
    const pod = { labels: new Map(), containers: ['app'], isProductPod: false, problem: undefined, nowMs: 0 };
    expect(stateOfPod({ ...pod, node: NODE, ...facts }, undefined, {}).state).toBe(state);
  });

  it('does not count the policies of a restarting agent as failed', () => {
    const policies = [onNode('none'), silent, onNode('none', { state: 'error' })];
    expect(policies.map(rolloutOf)).toEqual(['ready', 'notConfirmed', 'failed']);
  });
});

describe('the file', () => {
  const image = rules({ imageFiles: 'All', drift: 'Deny', allowedLibraries: ['/tmp/id'] });
  const created = { fileState: 'Created', reason: 'Changed' };

  it('takes only its state from the record of a library', () => {
    const loaded = policy(image, seen(['/tmp/id', { ...created, loadedAs: 'Library' }]));
    expect(judge({ policy: loaded, path: '/tmp/id' })).toMatchObject({ answer: 'denied', assumptions: [] });
    expect(judge({ policy: loaded, path: '/tmp/id', loadedAs: 'Library' }).answer).toBe('runs');
  });

  it('states what it assumes, and does not take a change for present after a restart', () => {
    const changed = policy(image, seen(['/app', { fileState: 'Modified', containerId: 'a1' }]));
    expect(judge({ policy: changed, path: '/app', containerId: 'containerd://a1' }).answer).toBe('denied');
    expect(describeAnswer(judge({ policy: changed, path: '/app', containerId: 'containerd://b2' }))).toBe(
      'Runs: /app is allowed, if it is an unchanged file of the image.',
    );
  });
});

describe('links', () => {
  it.each<[string, string[], string | undefined, string | undefined]>([
    ['/bin/cat', ['/usr/bin/cat'], '/usr/bin/cat', undefined],
    ['/bin/cat', ['/usr/bin/dash'], '/usr/bin/cat', undefined],
    ['/bin/cat', [], undefined, '/usr/bin/cat'],
    ['/bin/cat', ['/bin/cat'], undefined, undefined],
    ['/bin/cat', ['/bin/busybox'], undefined, '/bin/busybox'],
    ['/bin/server', ['/usr/bin/curl'], undefined, '/usr/bin/server'],
    ['/sbin/chroot', ['/bin/sh'], undefined, '/usr/sbin/chroot'],
    ['/bin/sh', ['/usr/bin/bash', '/usr/bin/dash'], '/usr/bin/dash', undefined],
    ['/bin/sh', ['/usr/bin/bash'], undefined, '/usr/bin/dash'],
    ['/bin/sh', ['/bin/busybox'], '/bin/busybox', undefined],
    ['/usr/bin/python3', ['/usr/bin/python3.11'], '/usr/bin/python3.11', undefined],
    ['/app', ['/usr/bin/cat'], undefined, undefined],
  ])('%s with violations of %j is %s, or may be %s', (path, paths, target, first) => {
    const link = followLink(path, [policy({}, seen(...paths.map((each) => [each] as const)))]);
    expect([link.target, link.possible[0]]).toEqual([target, first]);
  });

  it('follows one to the allow-list, and says that it assumes so', () => {
    const debian = policy(rules({ allowed: ['/usr/bin/dash'] }));
    expect(describeAnswer(judge({ policy: debian, path: '/bin/sh' }))).toBe(
      'Runs: /usr/bin/dash is allowed, if /bin/sh is a link to it.',
    );
  });

  it('does not call an exec allowed by an entry that is a link', () => {
    const dead = rules({ allowed: ['/bin/cat'] });
    expect(judge({ policy: policy(dead, seen(['/usr/bin/cat'])), path: '/bin/cat' }).answer).toBe('denied');
    expect(judge({ policy: policy(dead), path: '/bin/cat' }).assumptions).toEqual([
      'it is not a link to /usr/bin/cat',
    ]);
  });

  it('suggests allowed paths with the same file name', () => {
    expect(judge({ path: '/opt/ls' }).sameName).toEqual(['/usr/bin/ls']);
    expect(judge({ path: '/s' }).sameName).toEqual([]);
  });
});

it('lets an exec run in a canary pod only during the monitor window', () => {
  const canary = {
    policy: policy({ allowPodMonitorUntil: TIME }),
    labels: new Map([...LABELS, [MODE_LABEL, 'monitor']]),
    path: '/opt/unlisted',
  };
  expect(judge({ ...canary, nowMs: Date.parse(TIME) - 1 })).toMatchObject({
    answer: 'runs',
    outcome: 'reported',
  });
  expect(judge({ ...canary, nowMs: Date.parse(TIME) })).toMatchObject({
    answer: 'denied',
    outcome: 'denied',
  });
});

describe('a denied file on a volume that init containers fill', () => {
  const usual = {
    initFiles: 'Allow',
    initMedium: 'disk' as 'disk' | 'memory',
    podName: 'web-0',
    laterMs: 1_000,
  };

  it.each<[string, Partial<typeof usual>, RegExp]>([
    ['have run again', {}, /^Not confirmed: init containers have run since violation 0.*Replace the pod/],
    ['ran before the violation', { laterMs: 0 }, /^Denied/],
    ['are not trusted', { initFiles: 'Deny' }, /^Denied/],
    ['fill a volume in memory', { initMedium: 'memory' }, /^Denied/],
    ['ran in another pod', { podName: 'web-1' }, /^Denied/],
  ])('if they %s', (_, change, answer) => {
    const { initFiles, initMedium, podName, laterMs } = { ...usual, ...change };
    const facts = {
      fileState: 'Volume',
      initFile: 'Changed',
      podName,
      workloadKind: 'StatefulSet',
      workloadName: 'web',
    };
    const verdict = judge({
      policy: policy(rules({ imageFiles: 'All', drift: 'Deny', initFiles }), seen(['/tools/miner', facts])),
      path: '/tools/miner',
      workload: { kind: 'StatefulSet', name: 'web' },
      isOfWorkload: () => true,
      volume: { isReadOnly: false, initMedium, initStartedMs: Date.parse(TIME) + laterMs },
    });
    expect(describeAnswer(verdict)).toMatch(answer);
  });
});
