import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { type ExecAttempt, decideUnderAll } from '@runtime-enforcer/api/policy/matcher';
import { CLUSTER_POLICY_LABEL, MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import type { FileFacts } from '@runtime-enforcer/api/resources/file-state';
import { violationVariant, type ExecFacts } from '@runtime-enforcer/api/resources/violation';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parse } from 'yaml';
import { eventually } from '../../harness/runner/eventually.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { DENIED, mustRun } from '../../harness/runtime/expectations.ts';
import { execIn, type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import { policyYaml, type PolicySpec } from '../../harness/runtime/policy-files.ts';
import { drawFrom, pick, type Draw } from '../kernel/draw.ts';
import { drawSettings, type Scene } from '../kernel/random-rules.ts';
import { createVolumes, ON_VOLUME } from './volumes.ts';

const ROUNDS = 20;
const namespace = 'random';
const NAMES = ['a', 'b', 'c', 'd'];
const SHELL = '/bin/sh';
const COPY = '/tmp/copy';
/** The exit status of a shell whose exec is denied. */
const NOT_EXECUTABLE = '126';

const PROGRAMS: ReadonlyMap<string, FileFacts> = new Map([
  ['/usr/bin/id', { fileState: 'Image' }],
  ['/opt/test/marker', { fileState: 'Image' }],
  [COPY, { fileState: 'Created' }],
  [ON_VOLUME.readOnly, { fileState: 'Volume', readOnlyVolume: true }],
  [ON_VOLUME.alsoWritable, { fileState: 'Volume' }],
  [ON_VOLUME.writable, { fileState: 'Volume' }],
]);

const SCENE: Scene = {
  paths: [...PROGRAMS.keys()],
  commands: Array.from(PROGRAMS.keys(), (path) => [path]),
  tools: [SHELL],
};
const SCRIPT = 'for program; do $program >/dev/null 2>&1; echo $?; done';
const COMMAND = [SHELL, '-c', SCRIPT, 'sh', ...PROGRAMS.keys()];

const PODS = [
  { name: 'unlabelled', container: 'main', labels: {} },
  { name: 'canary', container: 'main', labels: { [POLICY_LABEL]: 'a', [MODE_LABEL]: 'monitor' } },
  { name: 'labelled', container: 'side', labels: { [POLICY_LABEL]: 'c' } },
  { name: 'empty-label', container: 'side', labels: { [POLICY_LABEL]: '', [MODE_LABEL]: 'monitor' } },
];

function drawPolicy(draw: Draw, name: string): PolicySpec {
  const rules = () => ({
    ...(draw(5) === 0 && { mode: pick(draw, ['monitor', 'protect']) }),
    executables: drawSettings(draw, SCENE),
  });
  const hasDefaultRules = draw(3) > 0;
  return {
    name,
    namespace,
    mode: pick(draw, ['monitor', 'protect']),
    allowed: {},
    ...(draw(2) === 0 && { labels: { [CLUSTER_POLICY_LABEL]: 'cluster' } }),
    ...(draw(8) === 0 && { unlistedContainers: 'deny' }),
    more: {
      binding: { allPods: draw(2) === 0, namespaceDefault: draw(3) === 0 },
      ...(draw(2) === 0 && { allowPodMonitorUntil: '2100-01-01T00:00:00Z' }),
      ...(hasDefaultRules && { defaultRules: rules() }),
      rulesByContainer:
        draw(2) === 0
          ? {}
          : { main: { ...rules(), ...(hasDefaultRules && { extendsDefault: draw(2) === 0 }) } },
    },
  };
}

function toPolicy(text: string): WorkloadPolicy {
  const parsed = parseWorkloadPolicy(parse(text));
  if (!parsed.ok) assert.fail(`${JSON.stringify(parsed.errors)}\n${text}`);
  return parsed.value;
}

enforcedSuite('random policies of a namespace', (suite) => {
  const { cri } = suite;
  const pods = new Map<(typeof PODS)[number], Pod>();
  /** By pod, policy, action and path. */
  const expected = new Map<string, number>();

  const load = async (texts: readonly string[]): Promise<void> => {
    const { agent } = suite.enforcer;
    const from = agent.log.length;
    await suite.enforcer.write('random', texts.join('---\n'));
    for (const name of NAMES)
      await agent.waitFor({ msg: 'policy loaded', policy: `${namespace}/${name}` }, undefined, from);
  };

  /** Whether the library says that the exec is denied. Counts the violations that it predicts. */
  const isDenied = (
    of: (typeof PODS)[number],
    policies: readonly WorkloadPolicy[],
    path: string,
  ): boolean => {
    const { name, container } = of;
    const labels = new Map(Object.entries(of.labels));
    const { applied } = selectAmong({ container, labels, nowMs: Date.now() }, policies);
    const file = { path: Buffer.from(path), kind: 'file', ...PROGRAMS.get(path) } as const;
    const call = path === SHELL ? { caller: RUNTIME, command: COMMAND } : { caller: SHELL, command: [path] };
    const attempt: ExecAttempt = { ...file, ...call, mountNamespace: 'own' };
    const { decision, decisions } = decideUnderAll(
      applied.map(({ rules }) => rules),
      attempt,
    );
    for (const [index, each] of decisions.entries()) {
      if (each.outcome !== 'violation') continue;
      const key = [name, applied[index]?.policy.metadata.name, each.action, path].join(' ');
      expected.set(key, (expected.get(key) ?? 0) + 1);
    }
    return decision.outcome === 'violation' && decision.action === 'protect';
  };

  before(async () => {
    const mounts = await createVolumes(cri, '/var/lib/selection');
    await load(NAMES.map((name) => policyYaml({ name, namespace, mode: 'protect', allowed: {} })));
    for (const each of PODS) {
      const containers = [{ name: each.container, mounts, command: ['/opt/test/pause'] }];
      const pod = await runPod(cri, { name: each.name, namespace, labels: each.labels, containers });
      pods.set(each, pod);
      await mustRun(cri, pod, each.container, ['/usr/bin/cp', '/opt/test/marker', COPY]);
    }
  });
  after(async () => await Promise.all(Array.from(pods.values(), (pod) => removePod(cri, pod))));

  it('are enforced as the selection and the matcher predict', async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const draw = drawFrom(`selection ${round}`);
      const texts = NAMES.map((name) => policyYaml(drawPolicy(draw, name)));
      const policies = texts.map(toPolicy);
      await load(texts);
      for (const [each, pod] of pods) {
        const context = `pod ${each.name} in round ${round}:\n${texts.join('---\n')}`;
        const shell = await execIn(cri, pod, each.container, COMMAND);
        assert.equal(!shell.started && DENIED.test(shell.reason), isDenied(each, policies, SHELL), context);
        if (!shell.started) continue;
        const predicted = Array.from(PROGRAMS.keys(), (path) =>
          isDenied(each, policies, path) ? NOT_EXECUTABLE : '0',
        );
        assert.deepEqual(shell.stdout.trim().split('\n'), predicted, context);
      }
    }
  });

  it('each count exactly the execs that they object to, however often a container is bound again', async () => {
    assert.ok(expected.size > 0);
    const counted = new Map<string, number>();
    const differences = (): string[] =>
      Array.from(new Set([...expected.keys(), ...counted.keys()]))
        .filter((key) => expected.get(key) !== counted.get(key))
        .map((key) => `${key}: ${counted.get(key)}, expected ${expected.get(key)}`);
    await eventually(
      () => `the counts agree:\n${differences().join('\n')}`,
      async () => {
        // The latest line of each violation has its count. Caller and arguments can split those of one path.
        const latest = new Map<string, readonly [string, number]>();
        for (const line of await suite.enforcer.violations()) {
          if (line.namespace !== namespace || line.origin === 'snapshot') continue;
          const key = [line.podName, line.policyName, line.action, line.executablePath].join(' ');
          latest.set(JSON.stringify([key, violationVariant(line as ExecFacts)]), [key, line.occurrences]);
        }
        counted.clear();
        for (const [key, count] of latest.values()) counted.set(key, (counted.get(key) ?? 0) + count);
        return isDeepStrictEqual(counted, expected) || undefined;
      },
      30_000,
    );
  });
});
