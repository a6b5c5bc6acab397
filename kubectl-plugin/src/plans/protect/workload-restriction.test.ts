import { decidePromotion } from '@runtime-enforcer/api/learning/promotion';
import { LEARNED_CALLS_ANNOTATION } from '@runtime-enforcer/api/learning/learned-calls';
import { toComparableText } from '../../cluster/exported-policy.ts';
import { PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import type { Observation } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import {
  type Chain,
  CHAINS,
  learnChain,
  parseExecs,
  podSpecOf,
} from '@runtime-enforcer/api/testing/learned-chains';
import { describe, expect, it } from 'vitest';
import { labelsOf, recordOf } from '../../base/kube-types.ts';
import { POLICIES, policyOf, PROPOSALS } from '../../cluster/objects.ts';
import { parseWorkload } from '../../cluster/workloads.ts';
import { createFakeCluster } from '../../testing/fake-cluster.ts';

const READY = { phase: 'Ready', observedGeneration: 1 };
const VALKEY = { ...CHAINS.valkey, files: {} };

interface WebOptions {
  readonly podSpec?: object;
  readonly edit?: (learned: Observation) => Observation;
}

/** The Deployment `web` with the proposal of a chain, and a controller that promotes at once. */
function createWeb(chain: Chain, { podSpec = podSpecOf(chain), edit = (each) => each }: WebOptions = {}) {
  const cluster = createFakeCluster();
  cluster.put(parseWorkload('deploy/web').resource, {
    metadata: { name: 'web' },
    spec: { template: { spec: podSpec } },
    status: { observedGeneration: 9, replicas: 1, updatedReplicas: 1, availableReplicas: 1 },
  });
  const learned = learnChain(chain);
  const status = learned.status && { ...learned.status, observations: learned.status.observations.map(edit) };
  cluster.put(PROPOSALS, workloadPolicyProposalObject({ ...learned, ...(status && { status }) }));
  cluster.written = (object) => {
    const status = { ...READY, observedGeneration: object.metadata['generation'] };
    if (object.kind === POLICIES.kind) cluster.put(POLICIES, { ...object, status });
    const mode = labelsOf(object).get(PROMOTE_LABEL);
    const decision = mode === undefined ? undefined : decidePromotion(object, mode);
    if (decision?.action !== 'create') return;
    cluster.put(POLICIES, { ...workloadPolicyObject(decision.policy), status: READY });
    cluster.remove(PROPOSALS, 'deploy-web');
  };
  const stored = () => cluster.get(POLICIES, 'deploy-web') ?? { metadata: { name: '' } };
  const rules = () => policyOf(stored()).spec.rulesByContainer.get('app')?.executables;
  const protect = async (flags = '') =>
    await cluster.run(`protect deploy/web --yes --timeout 0s ${flags}`.trim());
  return { cluster, stored, rules, protect };
}

describe('protect --restrict for a workload that has its policy', () => {
  it.each(Object.keys(CHAINS) as (keyof typeof CHAINS)[])(
    'gives %s the rules of a restricted promotion',
    async (name) => {
      const chain = { ...CHAINS[name], files: {} };
      const [atOnce, later] = [createWeb(chain), createWeb(chain)];
      await atOnce.protect('--restrict');
      await later.protect();
      expect((await later.protect('--restrict')).stdout).toMatch(/deployment\/web .* restrict /);
      expect(toComparableText(later.stored())).toBe(toComparableText(atOnce.stored()));
      expect(later.rules()?.unlistedCommands).toBe('Deny');
      expect((await later.protect('--restrict')).stdout).toContain('1 with nothing to do');
    },
  );

  it('keeps the mode and the edits since the promotion, and warns that it denies at once', async () => {
    const { cluster, protect, rules, stored } = createWeb(VALKEY);
    await protect();
    await cluster.run('policy allow deploy-web app /bin/ps');
    await cluster.run('policy deny deploy-web app /bin/id');
    await protect('--mode protect');
    const { code, stdout, stderr } = await protect('--restrict');
    expect([code, recordOf(stored()['spec'])['mode']]).toEqual([0, 'protect']);
    expect(stderr).toContain('the new rules on callers and arguments deny at once');
    expect(stdout).not.toContain('denies nothing');
    expect(rules()?.allowed).toEqual(expect.arrayContaining(['/bin/valkey-server', '/bin/ps']));
    expect(rules()?.allowedInScripts).toContain('/bin/dash');
    expect(JSON.stringify(rules())).not.toContain('/bin/id');
  });

  it.each([undefined, 'not base64'])(
    'fails with the calls %j, and prints a way that works',
    async (calls) => {
      const { cluster, protect, rules, stored } = createWeb(VALKEY);
      await protect();
      const annotations = calls === undefined ? {} : { [LEARNED_CALLS_ANNOTATION]: calls };
      cluster.put(POLICIES, { ...stored(), metadata: { ...stored().metadata, annotations } });
      const before = rules();
      const { code, stdout } = await protect('--restrict');
      expect([code, rules()]).toEqual([3, before]);
      await cluster.run(
        /does not record the callers of the learned programs, which --restrict needs +(.*)/.exec(
          stdout,
        )?.[1] ?? '',
      );
      expect(rules()).toEqual({ ...before, shells: 'Deny' });
      expect((await protect('--restrict')).code).toBe(0);
    },
  );
});

describe('proposal allow --command', () => {
  const attacked = (attack: string) => ({
    execs: parseExecs(
      `FirstProgram /app\n/app /bin/dash ls /tmp\n/app /bin/dash ${attack}\n/bin/dash /bin/ls`,
    ),
    running: ['/app'],
    files: {},
  });
  const choose = (path: string) => [
    'proposal',
    'allow',
    'deploy-web',
    'app',
    path,
    '--command',
    '[sh, -c, ls /tmp]',
  ];

  it.each([
    ['ls /tmp; echo injected', ['--restrict']],
    ['id', ['--restrict']],
    ['id', ['', '--restrict']],
  ])('forgets the text "%s" of an attack', async (attack, steps) => {
    const { cluster, protect, rules } = createWeb(attacked(attack));
    expect((await cluster.run(choose('/bin/dash'))).code).toBe(0);
    for (const flags of steps) expect((await protect(flags)).stderr).not.toContain('would deny');
    expect(rules()).toMatchObject({
      allowed: ['/app'],
      allowedShellCommands: ['ls /tmp'],
    });
  });

  it('refuses a program that the application has not started', async () => {
    const { code, stderr } = await createWeb(attacked('id')).cluster.run(choose('/bin/ls'));
    expect([code, stderr]).toEqual([1, expect.stringContaining('has not started /bin/ls')]);
  });
});

describe('the plan of protect', () => {
  it('does not take --mode monitor for done while the policy denies', async () => {
    const { protect } = createWeb(VALKEY);
    await protect();
    await protect('--mode protect');
    const { code, stdout } = await protect('--mode monitor');
    expect([code, stdout]).toEqual([3, expect.stringContaining('unprotect deployment/web --mode monitor')]);
  });

  it('warns that an injected sidecar with a hook stays unrestricted', async () => {
    const { cluster, protect } = createWeb(VALKEY);
    const proposal = cluster.get(PROPOSALS, 'deploy-web');
    const [spec, status] = [recordOf(proposal?.['spec']), recordOf(proposal?.['status'])];
    const observations = status['observations'] as object[];
    const { app } = recordOf(spec['rulesByContainer']);
    cluster.put(PROPOSALS, {
      ...proposal,
      spec: { rulesByContainer: { app, proxy: app } },
      status: {
        observations: [...observations, ...observations.map((each) => ({ ...each, containerName: 'proxy' }))],
      },
    });
    expect((await protect('--restrict')).stderr).toContain(
      'shop deployment/web: container proxy: this container is not restricted',
    );
  });

  it('prints the command that monitors a workload with a persistent volume anyway', async () => {
    const containers = [{ name: 'app', volumeMounts: [{ name: 'data', mountPath: '/data' }] }];
    const podSpec = { containers, volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] };
    const { cluster, protect, rules } = createWeb({ ...CHAINS.tomcat, files: {} }, { podSpec });
    const [, command = ''] =
      /anyway: kubectl runtime-enforcer (.*)/.exec((await protect('--restrict')).stderr) ?? [];
    expect((await cluster.run(`${command} --yes --timeout 0s`)).code).toBe(0);
    expect(rules()?.unlistedCommands).toBe('Deny');
    expect((await protect('--mode protect')).stderr).toMatch(/no first start .*: Deployment shop\/web/);
  });

  it.each([
    [
      1,
      '12:05',
      ['/tmp/job'],
      'the policy lets /tmp/job run even after the container has written it. During learning, it ran once, while the container was starting, started by /app',
    ],
    [
      9,
      '15:00',
      ['/tmp/job'],
      'the policy lets /tmp/job run even after the container has written it. During learning, it ran 9 times, first 180 minutes after',
    ],
    [
      1,
      '15:00',
      undefined,
      'running /tmp/job will be a violation, because the container wrote that file. During learning, it ran once, 180 minutes after the container started',
    ],
  ])('names a written file that ran %i times from %s on', async (count, time, allowedDrift, text) => {
    const execs = parseExecs('FirstProgram /app\n/app /tmp/job');
    const seen = `2026-01-31T${time}:00Z`;
    const edit = (each: Observation) =>
      each.executablePath === '/app' ? each : { ...each, count, firstSeen: seen, lastSeen: seen };
    for (const flags of ['', '--restrict']) {
      const { protect, rules } = createWeb(
        { execs, running: ['/app'], files: { states: { '/tmp/job': 'Created' } } },
        { edit },
      );
      const { code, stderr } = await protect(flags);
      expect([code, rules()?.allowedDrift]).toEqual([0, allowedDrift]);
      expect(stderr).toContain(`container app: ${text}`);
    }
  });
});
