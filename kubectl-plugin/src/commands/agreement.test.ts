/** Holds each tool against the verdict of `explain`, on random policies with exceptions, trials, ends and canary pods. */
import { execsOfViolations, simulate } from '@runtime-enforcer/api/learning/simulation';
import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { readClusterPolicy, toPolicyCopy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { describePolicyLosses } from '@runtime-enforcer/api/policy/changes/losses';
import { toPlainText } from '../base/line.ts';
import type { PolicyDifference } from '../rules/policy-difference.ts';
import { API_VERSION, MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Parsed } from '@runtime-enforcer/api/schema/field-error';
import { decideExec } from '../explain/exec-decision.ts';
import { isAllowedNow } from '@runtime-enforcer/api/status/violations/violation-status';
import { stateOfPod } from '@runtime-enforcer/api/status/workloads/workload-state';
import {
  DRAWN_CONTAINERS,
  DRAWN_IMAGES,
  DRAWN_PATHS,
  DRAWN_TIMES,
  DRAWN_WORKLOADS,
  PolicyDraw,
} from '@runtime-enforcer/api/testing/drawn-policies';
import { afterEach, expect, it, vi } from 'vitest';
import { POLICIES, policyOf } from '../cluster/objects.ts';
import type { Report } from '../drafts/workload-check.ts';
import { ACTION_NAMES } from '../views/words.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { BASE_FILES, exampleTemplate, writeImage, writeManifests } from '../testing/image-example.ts';
import { listAllowCommands } from '../views/advice/next-steps.ts';
import { adviseNow } from '../advice/present-advice.ts';

const SEEDS = Number(process.env['SEEDS'] ?? 25);
const NODE = { name: 'node-1', hasReadyAgent: true };
const DROPPED = { path: '/tmp/dropped', fileState: 'Created' } as const;
const FILES = [
  ...DRAWN_PATHS.flatMap((path) => [
    { path, fileState: 'Image' } as const,
    { path, fileState: 'Modified' } as const,
  ]),
  DROPPED,
];
type File = (typeof FILES)[number];

afterEach(() => vi.useRealTimers());

function valueOf<T>(parsed: Parsed<T>): T {
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

/** The policy after every node has confirmed it. */
function confirmed({ metadata, spec }: WorkloadPolicy): WorkloadPolicy {
  const object = {
    ...workloadPolicyObject({ metadata, spec }),
    status: { phase: 'Ready', observedGeneration: 1 },
  };
  return { ...valueOf(parseWorkloadPolicy(object)), metadata: { ...metadata, generation: 1 } };
}

/** A container of a pod that names its own policy, in a namespace with a cluster policy. Sets the clock. */
function createScene(seed: number) {
  const draw = new PolicyDraw(seed);
  const written = { own: draw.policy(), cluster: draw.clusterPolicy() };
  const cluster = valueOf(readClusterPolicy(written.cluster));
  const own = confirmed(valueOf(parseWorkloadPolicy(written.own)));
  const managed = confirmed(toPolicyCopy(cluster, 'shop'));
  const trial = toTrialPolicy(cluster, 'shop');
  const time = draw.pick(DRAWN_TIMES);
  const labels = new Map([[POLICY_LABEL, 'web']]);
  const isCanary = draw.pick([true, false]);
  if (isCanary) labels.set(MODE_LABEL, 'monitor');
  const subject = {
    container: draw.pick(DRAWN_CONTAINERS),
    workload: draw.pick(DRAWN_WORKLOADS),
    image: `${draw.pick(DRAWN_IMAGES)}:1`,
    labels,
    nowMs: Date.parse(time),
  };
  vi.useFakeTimers({ toFake: ['Date'], now: subject.nowMs });
  const policies = trial === undefined ? [own, managed] : [own, managed, confirmed(trial)];
  return { draw, written, own, managed, policies, time, isCanary, subject };
}
type Scene = ReturnType<typeof createScene>;

function explain(
  { subject, policies }: Scene,
  file: File,
  changes: Partial<Parameters<typeof decideExec>[0]> = {},
) {
  return decideExec({ ...subject, ...file, podName: 'pod', node: NODE, policies, ...changes });
}

function violates(scene: Scene, file: File, policy: WorkloadPolicy): boolean {
  return explain(scene, file).basis.objecting.includes(policy);
}

/** What `explain` says if only this policy exists. */
function explainAlone(scene: Scene, file: File, policy: WorkloadPolicy, changes = {}) {
  const labels = new Map([[POLICY_LABEL, policy.metadata.name]]);
  return explain(scene, file, { labels, policies: [policy], ...changes });
}

function toRecord({ subject, time }: Scene, { path, fileState }: File): ViolationRecord {
  return {
    id: 0,
    podName: 'pod',
    nodeName: NODE.name,
    containerName: subject.container,
    workloadKind: subject.workload.kind,
    workloadName: subject.workload.name,
    image: subject.image,
    executablePath: path,
    fileState,
    action: 'protect',
    occurrences: 1,
    firstObservedTimestamp: time,
    lastObservedTimestamp: time,
  };
}

function forAllScenes(title: string, check: (scene: Scene) => Promise<void> | void): void {
  it(`${title}, for ${SEEDS} seeds`, { timeout: 60_000 + SEEDS * 1_000 }, async () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      try {
        await check(createScene(seed));
      } catch (error) {
        if (error instanceof Error) error.message = `seed ${seed}: ${error.message}`;
        throw error;
      }
    }
  });
}

forAllScenes('test agrees with explain', async (scene) => {
  const { container, workload, image } = scene.subject;
  const testOf = (policy: WorkloadPolicy, written: Record<string, unknown>, more: object) => ({
    apiVersion: API_VERSION,
    kind: 'PolicyTest',
    metadata: { name: policy.metadata.name },
    policy: writeManifests(written),
    workload,
    image,
    time: scene.time,
    execs: FILES.map((file) => ({
      ...file,
      container,
      expect: violates(scene, file, policy) ? 'deny' : 'allow',
    })),
    ...more,
  });
  const tests = writeManifests(
    testOf(scene.own, scene.written.own, {}),
    testOf(scene.managed, scene.written.cluster, { namespace: 'shop' }),
  );
  vi.useRealTimers();
  const { stdout } = await createFakeCluster().run(`test ${tests}`);
  expect(stdout).toContain(`\n${2 * FILES.length} passed, 0 failed.`);
});

forAllScenes('the simulation of the previews agrees with explain', (scene) => {
  const recorded = execsOfViolations(FILES.map((file) => toRecord(scene, file)));
  for (const policy of scene.policies) {
    const { execs } = simulate(policy.spec, recorded, scene.subject.nowMs);
    const simulated = execs.map(({ executablePath, fileState, decision }) => {
      const outcome = decision.outcome === 'violation' ? ACTION_NAMES[decision.action] : decision.outcome;
      return `${executablePath} ${fileState} ${outcome}`;
    });
    const explained = FILES.map(
      (each) => `${each.path} ${each.fileState} ${explainAlone(scene, each, policy).outcome}`,
    );
    expect(simulated.toSorted()).toEqual(explained.toSorted());
  }
});

forAllScenes('check agrees with explain', async (scene) => {
  const { container, workload, image } = scene.subject;
  const path = scene.draw.pick(DRAWN_PATHS.slice(0, 3));
  const template = exampleTemplate([{ name: container, image, command: [path] }]);
  const metadata = { name: workload.name, namespace: 'shop' };
  const object = { apiVersion: 'apps/v1', kind: workload.kind, metadata, spec: { template } };
  const files = writeManifests(object, scene.written.own, scene.written.cluster);
  const archive = await writeImage([BASE_FILES], {}, image);
  const { stdout } = await createFakeCluster().run(
    `check --image-src file --image-archive ${archive} -f ${files} -o json`,
  );
  const [report] = (JSON.parse(stdout) as { reports: Report[] }).reports;
  const findings = report?.findings ?? [];
  const start = findings.find((each) => each.check === 'start' && each.path === path);
  const isUnlisted = findings.some(({ message }) => message.endsWith('so every exec is a violation'));
  const isViolation = [scene.own, scene.managed].some((policy) =>
    violates(scene, { path, fileState: 'Image' }, policy),
  );
  expect(start).toBeDefined();
  expect(start?.status === 'failed' || isUnlisted).toBe(isViolation);
});

forAllScenes('a status keeps exactly the violations that explain finds', (scene) => {
  for (const policy of scene.policies) {
    const kept = FILES.filter(
      (file) => !isAllowedNow(toRecord(scene, file), policy.spec, scene.subject.nowMs),
    );
    expect(kept).toEqual(FILES.filter((file) => violates(scene, file, policy)));
  }
});

forAllScenes('a pod is protected exactly if explain denies a dropped program', (scene) => {
  const { container, image, ...pod } = scene.subject;
  const facts = { ...pod, containers: [container], images: [[container, image] as const], node: NODE };
  const { state } = stateOfPod(
    { ...facts, isProductPod: false, problem: undefined },
    scene.own,
    summarizePolicies(scene.policies),
  );
  const { answer } = explain(scene, DROPPED);
  expect([state, answer]).toEqual(answer === 'denied' ? ['protected', 'denied'] : ['monitored', 'runs']);
});

forAllScenes(
  'a remedy is offered only for a violation that explain finds, and resolves it',
  async (scene) => {
    for (const policy of [scene.own, scene.managed]) {
      const offered = FILES.filter(
        (file) =>
          listAllowCommands(adviseNow(policy, [policy], [toRecord(scene, file)]), 'explain').length > 0,
      );
      expect(offered.filter((file) => !violates(scene, file, policy))).toEqual([]);
      expect(offered.includes(DROPPED)).toBe(violates(scene, DROPPED, policy));
    }
    const file = scene.draw.pick(FILES);
    const [command] = listAllowCommands(
      adviseNow(scene.own, [scene.own], [toRecord(scene, file)]),
      'explain',
    );
    if (command === undefined) return;
    const cluster = createFakeCluster();
    cluster.put(POLICIES, scene.written.own);
    await cluster.run(toPlainText(command).replace('kubectl runtime-enforcer ', ''));
    const changed = policyOf(cluster.get(POLICIES, 'web') ?? expect.fail('the policy is missing'));
    expect(explainAlone(scene, file, changed).outcome, toPlainText(command)).toBe('allowed');
  },
);

forAllScenes('a canary pod differs from the others only in the mode, and only during its window', (scene) => {
  const { own, subject } = scene;
  const isInWindow = subject.nowMs < Date.parse(own.spec.allowPodMonitorUntil ?? '');
  const canary = {
    labels: new Map([
      [POLICY_LABEL, 'web'],
      [MODE_LABEL, 'monitor'],
    ]),
  };
  for (const file of FILES) {
    const usual = explainAlone(scene, file, own).outcome;
    const expected = isInWindow && usual === 'denied' ? 'reported' : usual;
    expect(explainAlone(scene, file, own, canary).outcome).toBe(expected);
  }
});

/** The policy with other exceptions, and each exec that `explain` then answers differently for some pod, now or later. */
function changeExceptions(scene: Scene) {
  const { own, written, draw } = scene;
  const exceptions = [
    ...written.own.spec.exceptions.slice(draw.pick([0, 1])),
    ...draw.exceptions().slice(0, 1),
  ];
  const object = { ...written.own, spec: { ...written.own.spec, exceptions } };
  const next = confirmed(valueOf(parseWorkloadPolicy(object)));
  const times = DRAWN_TIMES.map(Date.parse).filter((nowMs) => nowMs >= scene.subject.nowMs);
  const pods = DRAWN_WORKLOADS.flatMap((workload) => DRAWN_IMAGES.map((image) => ({ workload, image })));
  const subjects = DRAWN_CONTAINERS.flatMap((container) =>
    pods.flatMap((pod) => times.map((nowMs) => ({ ...pod, container, nowMs }))),
  );
  const changes = subjects.flatMap((subject) =>
    FILES.flatMap((file) => {
      const [before, after] = [own, next].map((policy) => explainAlone(scene, file, policy, subject).outcome);
      return before === after ? [] : [{ subject, file, before, after }];
    }),
  );
  return { object, next, changes };
}

forAllScenes('policy diff names each container for which explain answers differently', async (scene) => {
  const { object, changes } = changeExceptions(scene);
  const cluster = createFakeCluster();
  cluster.put(POLICIES, scene.written.own);
  expect((await cluster.run(`policy diff web -f ${writeManifests(scene.written.own)}`)).code).toBe(0);
  const { stdout } = await cluster.run(`policy diff web -f ${writeManifests(object)} -o json`);
  const { differences } = JSON.parse(stdout) as { differences: PolicyDifference[] };
  const unnamed = changes.filter(({ subject }) =>
    differences.every(
      ({ containerName, workload = subject.workload, image = subject.image, from, until }) =>
        ![subject.container, '*'].includes(containerName) ||
        workload.name !== subject.workload.name ||
        image !== subject.image ||
        subject.nowMs < Date.parse(from ?? '') ||
        subject.nowMs >= Date.parse(until ?? ''),
    ),
  );
  expect(unnamed).toEqual([]);
});

forAllScenes('admission warns exactly if explain stops denying a dropped program', (scene) => {
  const { next, changes } = changeExceptions(scene);
  const losses = describePolicyLosses(scene.own.spec, next.spec, scene.subject.nowMs);
  const isOpened = changes.some(({ file, before }) => file === DROPPED && before === 'denied');
  expect(losses.join().includes('no longer denied')).toBe(isOpened);
});
