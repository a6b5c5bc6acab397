import { execFileSync } from 'node:child_process';
import { toPolicyCopy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import { learnChain, parseExecs } from '@runtime-enforcer/api/testing/learned-chains';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  PODS,
  POLICIES,
  policyOf,
  PROPOSALS,
} from '../cluster/objects.ts';
import { componentPod } from '../testing/component-pod.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { groupViolations } from '../ui/server/violation-groups.ts';

const [SERVER, SHELL] = ['/usr/bin/server', '/usr/bin/dash'];
const [STARTED, SOON, NEXT_DAY] = ['2026-01-31T12:00:00Z', '2026-01-31T12:00:05Z', '2026-02-01T12:00:00Z'];
const PINGS = ['a', 'bb', 'c1', 'www.d'].map((host) => `ping -c1 ${host}.example`);
const RECORD = /To record [^\n]*?:\s+(kubectl runtime-enforcer .*)/;
const ALLOW = /To allow .*shell command.*?, if intended:\s+(.*)/;
const LAST_RESORT =
  /As the last resort, run the following command\. The risk is that .* including a command that an attacker has injected:\s+(.*)/;

const INITDB = [
  '"/pg/postgres" -V',
  ...[1000, 16384].map(
    (buffers) =>
      `"/pg/postgres" --check -F -c max_connections=100 -c shared_buffers=${buffers} < "/dev/null" > "/dev/null" 2>&1`,
  ),
  '"/pg/postgres" --boot -F -c log_checkpoints=false -X 16777216',
  '"/pg/postgres" --single -F -O -j -c search_path=pg_catalog -c exit_on_error=true template1 >/dev/null',
  `exec "/pg/postgres" -D "/var/lib/postgresql/data" -c listen_addresses='' -p 5432 < "/dev/null" 2>&1`,
];

const archive = (segment: string) =>
  `test ! -f /archive/${segment} && cp pg_wal/${segment} /archive/${segment}`;

/** A start of the shell by the StatefulSet `web`, as an agent reports it. */
function start(text: string | undefined, facts: object = {}) {
  return {
    podName: 'web-0',
    containerName: 'app',
    workloadKind: 'StatefulSet',
    workloadName: 'web',
    nodeName: 'node-1',
    executablePath: SHELL,
    fileState: 'Image',
    reason: 'Caller',
    caller: SERVER,
    action: 'monitor',
    lastObservedTimestamp: SOON,
    ...(text !== undefined && { arguments: ['sh', '-c', text] }),
    ...facts,
  };
}

/** A cluster in protect mode with two StatefulSets. After each command, the managed policies follow the cluster policy. */
async function createScene() {
  const cluster = createFakeCluster();
  cluster.put(NAMESPACES, { metadata: { name: 'shop' } });
  for (const name of ['web', 'api']) {
    const ownerReferences = [
      { apiVersion: 'apps/v1', kind: 'StatefulSet', name, uid: name, controller: true },
    ];
    cluster.put(PODS, {
      metadata: { name: `${name}-0`, creationTimestamp: STARTED, ownerReferences },
      spec: { containers: [{ name: 'app', image: `example.org/${name}` }] },
    });
  }
  const policy = () =>
    clusterPolicyOf(cluster.get(CLUSTER_POLICIES, 'only-images') ?? { metadata: { name: '' } });
  let violations: readonly object[] = [];
  function reconcile(): void {
    const trial = toTrialPolicy(policy(), 'shop');
    cluster.put(POLICIES, workloadPolicyObject(toPolicyCopy(policy(), 'shop')));
    if (trial) cluster.put(POLICIES, { ...workloadPolicyObject(trial), status: { violations } });
    else if (cluster.get(POLICIES, 'cluster-policy-trial')) cluster.remove(POLICIES, 'cluster-policy-trial');
  }
  const run = async (line: string | readonly string[], exitCode = 0): Promise<string> => {
    const { code, stdout, stderr } = await cluster.run(line);
    expect(code, stderr).toBe(exitCode);
    reconcile();
    return stderr + stdout;
  };
  await run('protect cluster --mode protect --no-wait');
  return {
    cluster,
    run,
    spec: () => policy().spec,
    report: (...records: readonly object[]) => {
      violations = records.map((each, id) => ({ id, ...each }));
      reconcile();
    },
    /** Runs a printed command, split into words by a real shell. */
    follow: async (pattern: RegExp, output: string) => {
      expect(output).toMatch(pattern);
      const line = pattern.exec(output)?.[1] ?? '';
      const words = execFileSync('sh', ['-c', String.raw`printf '%s\0' ${line}`], { encoding: 'utf8' });
      return await run(words.split('\0').slice(2, -1));
    },
    /** The texts for which `explain` finds no violation. */
    passing: async (texts: readonly string[], pod = 'web-0') => {
      const passed: string[] = [];
      for (const text of texts) {
        const { code, stderr } = await cluster.run([
          'explain',
          pod,
          SHELL,
          '--caller',
          SERVER,
          '--',
          'sh',
          '-c',
          text,
        ]);
        expect([0, 3], stderr).toContain(code);
        if (code === 0) passed.push(text);
      }
      return passed;
    },
    isRecording: (workloadName: string, nowMs = Date.now()): boolean => {
      const managed = toTrialPolicy(policy(), 'shop') ?? toPolicyCopy(policy(), 'shop');
      const container = { containerName: 'app', workloadKind: 'StatefulSet', workloadName };
      return rulesForRecord(managed.spec, container, nowMs).executables?.violationArguments === 'Record';
    },
  };
}

async function createTrial() {
  const scene = await createScene();
  await scene.run('protect cluster --restrict --no-wait');
  return scene;
}

describe('the adoption of a trial', () => {
  it('names a denied shell once, and apart from the starts without a text', async () => {
    const { run, report, follow } = await createTrial();
    report(start('locale -a'));
    await follow(ALLOW, await run('violations'));
    report(start(undefined), start('locale -a; id'), start('id'));
    const adoption = await run('protect cluster --mode protect --no-wait');
    const line = `  StatefulSet shop/web: container app starts ${SHELL}`;
    expect(adoption.split('\n').filter((each) => each.startsWith(line))).toEqual([
      expect.stringContaining('seen once; the workload started a shell whose command was not recorded'),
    ]);
  });

  it('lists its exceptions without the default that the API server writes', async () => {
    const { cluster, run, spec } = await createTrial();
    const executables = { shellCallers: [SERVER], otherMountNamespaces: 'deny' };
    const trial = { ...spec().trial, exceptions: [{ namespace: 'shop', executables }] };
    cluster.put(CLUSTER_POLICIES, {
      ...cluster.get(CLUSTER_POLICIES, 'only-images'),
      spec: { ...spec(), trial },
    });
    expect(await run('protect cluster --mode protect --no-wait')).toContain(
      `  every container in namespace shop: shellCallers: ${SERVER}\n`,
    );
  });
});

describe('by printed commands alone, an application keeps its texts and an injection is denied', () => {
  it.each([
    ['pm2', ['getconf CLK_TCK', 'getconf PAGESIZE'], [], ['getconf -a', 'getconf CLK_TCK; id']],
    [
      'PostgreSQL',
      [...INITDB, 'locale -a', archive('000000010000000000000001')],
      [archive('0000000100000000000000AF'), archive('00000002.history')],
      ['id', 'locale -m', archive('x; id')],
    ],
    [
      'Varnish',
      ['rm -rf _.vsm_mgt', 'rm -rf _.vsm_child', 'rm -rf vmod_cache', 'exec gcc -O2 -shared -o vgc.so vgc.c'],
      [],
      ['rm -rf /data'],
    ],
    ['PHP', PINGS, ['ping -c1 new.example'], ['ping -c1 a.example; id', 'ping -c1 -f a.example']],
  ])('%s', async (_, seen, next, denied) => {
    const { run, report, follow, passing, isRecording } = await createTrial();
    report(start(undefined));
    await follow(RECORD, await run('violations'));
    expect([isRecording('web'), isRecording('api')]).toEqual([true, false]);

    report(start(undefined), ...seen.map((text) => start(text)));
    const offer = await run('violations');
    expect(offer).not.toMatch(/shellCallers|To record|LEFT OUT/);
    await follow(ALLOW, offer);
    const adoption = await run('protect cluster --mode protect --no-wait');
    expect(adoption).not.toMatch(/shell command was not recorded|protect mode would deny/);
    expect(adoption).toContain('0 need a change');
    expect(await passing([...seen, ...next, ...denied])).toEqual([...seen, ...next]);
    expect(await passing(seen, 'api-0')).toEqual([]);

    expect([isRecording('web'), isRecording('web', Date.now() + 8 * 86_400_000)]).toEqual([true, false]);
  });
});

it('warns of an offered entry whose value reaches a program that is not known', async () => {
  const { run, report } = await createTrial();
  report(...[...PINGS, 'wal-g wal-push pg_wal/000000010000000000000001'].map((text) => start(text)));
  const offer = await run('violations');
  expect(offer).toMatch(
    /wal-g wal-push pg_wal\/\{\}\{\}\n.*\n +the value of a placeholder is passed to "wal-g"/,
  );
  expect(offer.match(/the value of a placeholder is passed to/g)).toHaveLength(1);
});

describe('an attack during a trial', () => {
  const ATTACKS = ['ping -c1 a.example; id', 'ping -c1 a; bash -i', 'ping -c1 $(/tmp/miner)'] as const;
  const attacked = () => [
    ...PINGS.map((text) => start(text, { occurrences: 3, firstObservedTimestamp: STARTED })),
    start(ATTACKS[0], { occurrences: 5 }),
    start(ATTACKS[1]),
    start(ATTACKS[2], { lastObservedTimestamp: NEXT_DAY }),
    start(undefined, {
      executablePath: '/tmp/miner',
      caller: SHELL,
      reason: 'Changed',
      fileState: 'Created',
      lastObservedTimestamp: NEXT_DAY,
    }),
  ];

  it('is shown with its evidence, marked, and left out', async () => {
    const { run, report, follow, passing } = await createTrial();
    report(...attacked());
    const offer = await run('violations');
    expect(offer).toContain(
      `    shell command: ping -c1 {}{}?\n      seen 12 times, first at ${STARTED}, last at ${SOON}; it started ping\n`,
    );
    expect(offer).toMatch(
      /a\.example; id\n.*started ping, id\n +LEFT OUT.*adds a command to `ping -c1 a\.example`/,
    );
    expect(offer).toMatch(/started ping, \/tmp\/miner\n +LEFT OUT.*adds a substitution/);
    expect(offer).not.toContain('shellCallers');
    await follow(ALLOW, offer);
    expect(await passing([...PINGS, ...ATTACKS])).toEqual(PINGS);
  });

  it.each([
    [
      'policy allow cluster-policy-trial --from-violations',
      /needs each of these shell commands, allow them:\s+(.*)/,
    ],
    ['protect cluster --restrict --allow-learned --no-wait', ALLOW],
  ])('is not allowed by "%s"', async (line, advice) => {
    const { run, report, follow, passing } = await createTrial();
    report(...attacked());
    const printed = await run(line, line.startsWith('policy allow') ? 3 : 0);
    expect(printed).toMatch(/left out, because .* may be an attack/i);
    expect(await passing([...PINGS, ...ATTACKS])).toEqual([]);
    await follow(advice, printed);
    expect(await passing([...PINGS, ...ATTACKS])).toEqual(PINGS);
  });

  it('is allowed by its ID, with a warning', async () => {
    const { run, report, passing } = await createTrial();
    report(...attacked());
    expect(await run('policy allow cluster-policy-trial --from-violations --id 4')).toContain(
      'may be an attack',
    );
    expect(await passing([...PINGS, ...ATTACKS])).toEqual([ATTACKS[0]]);
  });

  it('does not change a command that was printed before it, or that of another workload', async () => {
    const { run, report, follow, passing } = await createTrial();
    const ofApi = start('id', { podName: 'api-0', workloadName: 'api' });
    report(start('date'), ofApi);
    const offer = await run('violations');
    report(start('date'), start('whoami'), ofApi);
    await follow(/To allow these shell commands, if intended:\s+(.*statefulset\/web.*)/, offer);
    expect(await passing(['date', 'whoami', 'id'])).toEqual(['date']);
    expect(await passing(['date', 'id'], 'api-0')).toEqual([]);
  });
});

it('does not ask to record the command of a shell that reads its input', async () => {
  const { run, report } = await createTrial();
  report(start(undefined, { arguments: ['sh', '-s', 'unix:cmd'], occurrences: 9 }));
  const refusal = await run('policy allow cluster-policy-trial --from-violations', 3);
  expect(refusal).toMatch(/no rule can allow it safely; .*shell-commands\.md#when-no-rule-is-possible/);
  expect(refusal).not.toMatch(/shellCallers|To record/);
  expect(await run('protect cluster --restrict --no-wait')).toMatch(LAST_RESORT);
});

describe('without texts', () => {
  it('no command gives the shell back, and the step is to record them', async () => {
    const { cluster, run, report, follow, passing } = await createTrial();
    report(start(undefined, { occurrences: 9 }));
    await run('protect cluster --restrict --allow-learned --no-wait');
    const refusal = await run('policy allow cluster-policy-trial --from-violations', 3);
    expect(refusal).toMatch(RECORD);
    expect(await passing(['id'])).toEqual([]);
    const { stderr } = await cluster.run(`explain web-0 ${SHELL}`);
    expect(refusal + stderr).not.toContain('shellCallers');
    await follow(RECORD, stderr);
    expect(await passing(['id'])).toEqual([]);
  });

  function learn(time: string) {
    const attack = parseExecs(`${SERVER} ${SHELL}\n${SHELL} /usr/bin/curl`).map((exec) => ({
      ...exec,
      time,
    }));
    const execs = [...parseExecs(`FirstProgram ${SHELL}\n${SHELL} ${SERVER}`), ...attack];
    return workloadPolicyProposalObject(learnChain({ execs, running: [SERVER], countsShells: true }));
  }

  it('the preview prints the command that records them for the workload', async () => {
    const { cluster, run, follow, spec } = await createScene();
    cluster.put(PROPOSALS, learn(STARTED));
    const preview = await run('protect cluster --restrict --no-wait');
    expect(preview).not.toContain('shellCallers');
    await follow(RECORD, preview);
    expect(spec().trial?.exceptions).toMatchObject([
      {
        workload: { name: 'web' },
        executables: { violationArguments: 'Record' },
        until: expect.any(String) as unknown,
      },
    ]);
  });

  it('--allow-learned only prints the rule for a shell that learning saw without a text', async () => {
    const { cluster, run, follow, spec } = await createScene();
    cluster.put(PROPOSALS, learn(NEXT_DAY));
    const preview = await run('protect cluster --restrict --allow-learned --no-wait');
    expect(preview).toMatch(/seen once, at .*; it started \/usr\/bin\/curl\n/);
    expect(JSON.stringify(spec())).not.toContain('shellCallers');
    await follow(/To allow the shell anyway.*injected:\s+(.*)/, preview);
    expect(spec().trial?.exceptions).toMatchObject([{ executables: { shellCallers: [SERVER] } }]);
  });
});

describe('after a denial', () => {
  async function deny(texts: readonly string[]) {
    const scene = await createScene();
    await scene.run('protect cluster --restrict --mode protect --no-wait');
    await scene.run('policy set cluster-policy app violationArguments=Record --workload sts/web');
    const violations = texts.map((text, id) => start(text, { id, action: 'protect' }));
    const run = async (line: string | readonly string[], exitCode = 0) => {
      scene.cluster.put(POLICIES, {
        ...scene.cluster.get(POLICIES, 'cluster-policy'),
        status: { violations },
      });
      return await scene.run(line, exitCode);
    };
    return { ...scene, run };
  }
  const backup = (day: string) => `mysqldump shop | gzip > /backup/shop-${day}.sql.gz`;
  const days = ['23', '24', '25', '26', '27', '28'].map((day) => backup(`2026-12-${day}`));

  it.each(['', '--id 0'])(
    'policy allow --from-violations %s lists the files of next year too',
    async (option) => {
      const { run, passing, spec } = await deny(days);
      const output = await run(
        `policy allow cluster-policy --from-violations ${option}`.trim(),
        option === '' ? 3 : 0,
      );
      // A denied command with a pipe may be an injection, so it is allowed only if the user names it.
      if (option === '') {
        expect(output).toMatch(/\n +ID 0, /);
        const [, command] = / into "(.*) ID"/.exec(output) ?? expect.fail(output);
        await run(`${command} 0`);
      }
      expect(spec().exceptions.at(-1)?.executables?.allowedShellCommands).toEqual([
        'mysqldump shop | gzip > /backup/{}{}',
      ]);
      const next = backup('2027-01-01');
      expect(await passing([next, next.replace('/backup/', '/etc/')])).toEqual([next]);
    },
  );

  it('violations prints the offer, and no end of the recording', async () => {
    const { run, follow, passing } = await deny(PINGS);
    const offer = await run('violations');
    await follow(ALLOW, offer);
    expect(await passing(['ping -c1 other'])).toEqual(['ping -c1 other']);
    expect(offer).not.toContain('violationArguments');
  });

  it('the next segment of an archive runs, and no past one is stored', async () => {
    const rsync = (last: string) => `rsync -a pg_wal/00000001000000000000000${last} /archive/`;
    const { run, passing, spec } = await deny(['8', '9', 'A', 'B', 'C', 'D'].map(rsync));
    expect(await run('policy allow cluster-policy --from-violations')).toContain(
      'any other character will be denied',
    );
    expect(JSON.stringify(spec())).not.toContain('00000001');
    expect(await passing([rsync('E'), rsync('E -e id')])).toEqual([rsync('E')]);
  });
});

describe('texts that no entry can list', () => {
  const TEXTS = ['ann', 'bob'].map((name) => `perl -e 'print "${name}@shop.example"'`);
  const VARY = /shell commands vary, and no rule can allow them safely/;

  it('are not stored, and each view names their workload until the last resort is taken', async () => {
    const { cluster, run, report, follow, spec } = await createTrial();
    report(...TEXTS.map((text) => start(text)));
    const refusal = await run('policy allow cluster-policy-trial --from-violations', 3);
    expect(refusal).toMatch(/WILL BE DENIED: these shell commands vary.*perl.*script in the image/);
    expect((await cluster.run('policy allow cluster-policy-trial --from-violations --id 0')).code).toBe(1);
    expect(await run('protect cluster --restrict --allow-learned --no-wait')).toMatch(VARY);
    expect(JSON.stringify(spec())).not.toMatch(/shop\.example|shellCallers/);

    const explain = ['explain', 'web-0', SHELL, '--caller', SERVER, '--', 'sh', '-c', TEXTS[0] ?? ''];
    expect((await cluster.run(explain)).stderr.replaceAll(/\s+/g, ' ')).toMatch(VARY);
    expect(await run('protect cluster --mode protect --dry-run')).toMatch(
      /StatefulSet shop\/web: .*\n +these shell commands vary/,
    );
    expect(await run('workloads')).toMatch(/StatefulSet shop\/web: its shell commands vary/);
    const trial = policyOf(cluster.get(POLICIES, 'cluster-policy-trial') ?? { metadata: { name: '' } });
    expect(groupViolations([trial]).map(({ branches }) => JSON.stringify(branches))).toEqual([
      expect.stringMatching(VARY),
      expect.stringMatching(VARY),
    ]);

    await follow(LAST_RESORT, await run('protect cluster --restrict --no-wait'));
    expect(await run('workloads')).not.toMatch(VARY);
  });
});

it('violations prints equal offers once, with the command of each workload', async () => {
  const { run, report, follow, passing } = await createTrial();
  const ofApi = start('date', { podName: 'api-0', workloadName: 'api' });
  report(start('date'), ofApi, start('id', { podName: 'db-0', workloadName: 'db' }));
  const offer = await run('violations');
  expect(offer.match(/^ +shell command: date$/gm)).toHaveLength(1);
  expect(offer).toMatch(
    /The same holds for 1 more: [^;\n]*\n +To allow these shell commands.*(\n +kubectl .*=date .*){2}/,
  );
  expect(offer.match(/To allow these shell commands/g)).toHaveLength(2);
  await follow(/(kubectl .*=date .*statefulset\/api.*)/, offer);
  expect([await passing(['date'], 'api-0'), await passing(['date'])]).toEqual([['date'], []]);
});

it('the preview prints many equal offers once, names all, and has the command of each', async () => {
  const { run, report } = await createTrial();
  report(...['a', 'b', 'c', 'd'].map((name) => start('date', { podName: `${name}-0`, workloadName: name })));
  const preview = await run('protect cluster --restrict --no-wait');
  expect(preview.match(/^ +shell command: date$/gm)).toHaveLength(1);
  expect(preview).toMatch(/The same holds for 3 more: .*b.*; .*c.*; .*d/);
  expect(preview.match(/To allow these shell commands/g)).toHaveLength(1);
  expect(preview.match(/^ +kubectl .*=date /gm)).toHaveLength(4);
});

describe('the arguments of the agents', () => {
  async function preview(args: readonly string[]) {
    const scene = await createScene();
    const agent = componentPod('agent');
    scene.cluster.put(PODS, { ...agent, spec: { ...agent.spec, containers: [{ name: 'agent', args }] } });
    return { ...scene, output: await scene.run('protect cluster --restrict --no-wait') };
  }

  it('make a trial record texts under learning.commands', async () => {
    expect((await preview([])).isRecording('web')).toBe(false);
    const { isRecording, output } = await preview(['--learn-commands']);
    expect(isRecording('web')).toBe(true);
    expect(output).toContain('arguments can contain secrets');
  });

  it('the adoption says that the recording goes on, and policy set ends it', async () => {
    const { run, isRecording } = await preview(['--learn-commands']);
    expect(await run('protect cluster --mode protect --no-wait')).toContain('still being recorded');
    await run('policy set only-images * violationArguments=Omit -A');
    expect(isRecording('web')).toBe(false);
  });
});

it("shows and explains the arguments that only the workload's own policy has recorded", async () => {
  const { cluster, run } = await createScene();
  await run('protect cluster --restrict --mode protect --no-wait');
  const denied = { action: 'protect', id: 0 };
  const managed = cluster.get(POLICIES, 'cluster-policy');
  cluster.put(POLICIES, { ...managed, status: { violations: [start(undefined, denied)] } });
  const executables = { allowed: [SERVER], allowedInScripts: [SHELL], violationArguments: 'Record' };
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: POLICIES.kind,
    metadata: { name: 'web' },
    spec: { mode: 'protect', rulesByContainer: { app: { executables } } },
    status: { violations: [start('locale -a', denied)] },
  });
  const pod = cluster.get(PODS, 'web-0');
  cluster.put(PODS, { ...pod, metadata: { name: 'web-0', labels: { [POLICY_LABEL]: 'web' } } });
  expect((await cluster.run('violations')).stdout).toMatch(/cluster-policy,web .* sh -c 'locale -a'\n$/);
  const { stderr } = await cluster.run(`explain web-0 ${SHELL}`);
  expect(stderr).toMatch(/To allow it.*:\n.*policy set cwp\/only-images app .*=locale -a/);
  expect(stderr).not.toMatch(/violationArguments|add shellCallers/);
});
