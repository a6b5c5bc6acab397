// Each waiting workload has one step. The preview, `workloads` and the page show the same one, and it works.
import { describe, expect, it } from 'vitest';
import type { ListedWorkload } from '../../../kubectl-plugin/src/forecast/listed-workload.ts';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import {
  ALLOW,
  findCommands,
  listWaiting,
  MINER,
  monitor,
  pass,
  shell,
  type Start,
  startRecording,
  viewOf,
} from './scene.ts';

const ROUND = 'protect cluster --mode protect --ready-after 7d';
const PLUGIN = 'kubectl runtime-enforcer ';
const REPORT = { kind: 'CronJob', jobSpec: { ttlSecondsAfterFinished: 600 } } as const;

/** Runs rounds, and takes each printed step until the workload no longer waits. A restart repeats `starts`. */
async function followSteps(
  cluster: MemoryCluster,
  workload: MemoryWorkload,
  starts: readonly Start[] = [],
  round = ROUND,
): Promise<string[]> {
  const taken: string[] = [];
  while (taken.length < 6) {
    await cluster.untilQuiet();
    const preview = await cluster.run(round);
    if (listWaiting(cluster).length === 0) break;
    await cluster.untilQuiet();
    const rows = JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
    const { readiness, nextStep } = rows.find(({ name }) => name === workload.name) ?? expect.fail();
    const step = readiness?.step ?? expect.fail();
    expect(JSON.stringify(await viewOf(cluster, ''))).toContain(JSON.stringify(step));
    const commands = step.advice.flatMap((each) => each.commands ?? []);
    const texts = step.advice.map(({ text }) => text);
    for (const line of [
      ...texts.filter((text) => !text.startsWith('The workload stays in monitor mode because')),
      ...commands,
    ])
      expect(preview).toContain(line);
    const ending = step.kind === 'protect' ? ' --dry-run' : '';
    if (commands[0] !== undefined) expect(nextStep).toBe(commands[0].replace(PLUGIN, '') + ending);

    taken.push(`${step.kind}: ${[...texts, ...commands].join(' ')}`);
    if (step.kind === 'date') {
      const atMs = Date.parse(/\S+Z/.exec(texts.join())?.[0] ?? '');
      await pass(cluster, `${Math.ceil((atMs - Date.now()) / 1_000)}s`);
    } else if (step.kind === 'restart') {
      expect(commands).toEqual([`kubectl rollout restart deployment/${workload.name} -n shop`]);
      await workload.rollOut();
      for (const start of starts) workload.exec(...start);
    } else {
      for (const command of commands) await cluster.run(command.replace(PLUGIN, ''), { answer: 'y' });
    }
  }
  return taken;
}

const matching = (...patterns: RegExp[]): unknown[] =>
  patterns.map((each): unknown => expect.stringMatching(each));

async function startWeb(...starts: Start[]) {
  const cluster = await startRecording({ learning: true });
  const web = await cluster.deploy('web');
  for (const start of starts) web.exec(...start);
  await pass(cluster, '7d');
  return { cluster, web };
}

describe('a workload whose pods do not stay', () => {
  it('is ready as a CronJob whose Job has succeeded and was deleted, and not before', async () => {
    const cluster = await startRecording();
    const report = await cluster.deploy('report', REPORT);
    await cluster.deploy('idle', REPORT);
    await pass(cluster, '7d');
    const first = await report.trigger();
    await cluster.untilQuiet();
    await cluster.run(ROUND);
    await first.finish('Failed');
    await pass(cluster, '1d');
    await cluster.run(ROUND);
    expect(listWaiting(cluster)).toEqual(['idle', 'report']);

    await (await report.trigger()).finish();
    await pass(cluster, '1h');
    expect(report.pods).toEqual([]);
    expect(await cluster.run(ROUND)).toContain(
      'policy protect cwp/only-images --workload cronjob/idle -n shop',
    );
    expect(listWaiting(cluster)).toEqual(['idle']);
  });

  it('is protected by a printed command at zero replicas', async () => {
    const { cluster, web } = await startWeb();
    await web.scale(0);
    expect(await followSteps(cluster, web)).toEqual(
      matching(/^protect: No pod of the workload was seen to start/),
    );
  });

  it('is protected by a printed command if each pod is young', async () => {
    const cluster = await startRecording();
    await pass(cluster, '7d');
    const task = await cluster.deploy('task-7', { kind: 'Pod' });
    expect(await followSteps(cluster, task)).toEqual(
      matching(/^protect: The pods of the workload are younger/),
    );
    expect(task.exec(...MINER)).toBe('denied');
  });

  it('gives its step to a Deployment that shares its image', async () => {
    const cluster = await startCluster();
    const containers = [{ name: 'app', image: 'shop/web:1' }];
    await (await cluster.deploy('migrate', { kind: 'Job', containers })).pod.finish();
    await monitor(cluster);
    const web = await cluster.deploy('web', { containers });
    await pass(cluster, '7d');
    expect(await followSteps(cluster, web)).toEqual(
      matching(/^protect: .* shares an image with Job shop\/migrate/),
    );
    expect(web.exec(...MINER)).toBe('denied');
  });
});

it.each([
  [shell('id'), /denies \/usr\/bin\/dash \(sh -c id\)/],
  [MINER, /denies \/tmp\/miner/],
])('protects after the acknowledgement of %j, which learning has seen too', async (start, cost) => {
  const { cluster, web } = await startWeb(start);
  await cluster.run('policy ack only-images --all --reason removed');
  expect(await followSteps(cluster, web)).toEqual(matching(cost));
  expect(web.exec(...start)).toBe('denied');
});

it.each<[string, Start[], RegExp[]]>([
  ['a plain command', [shell('date')], [/^grant: .*--from-violations -A$/]],
  ['a library', [['/tmp/libzstd.so', { loadedAs: 'Library', fileState: 'Created' }]], [/^grant: .*libzstd/]],
  ['many values', Array.from('abcdefghijkl', (name) => shell(`ping -c1 ${name}`)), [/^grant/, /^restart/]],
])('leads a workload with %s to protect mode', async (_, starts, steps) => {
  const { cluster, web } = await startWeb(...starts);
  expect(await followSteps(cluster, web, starts)).toEqual(matching(...steps));
  expect(new Set(starts.map((start) => web.exec(...start)))).toEqual(new Set(['allowed']));
});

it.each(['sh /tmp/setup.sh', 'cat /etc/x | sh'])(
  'prints no grant for %s, which the bulk grant leaves out',
  async (text) => {
    const { cluster, web } = await startWeb(shell(text));
    expect(await cluster.run(ALLOW)).toContain('No shell command was added');
    expect(await cluster.run('protect cluster --mode protect --dry-run')).not.toContain('--from-violations');
    expect(await followSteps(cluster, web)).toEqual(matching(/^protect: No narrow rule/));
  },
);

it('leads from a plain switch to a grant for each workload, if the bulk grant serves only one', async () => {
  const [plain, costly] = [shell('date'), shell('sh /tmp/setup.sh')];
  const { cluster, web } = await startWeb(plain);
  const setup = await cluster.deploy('setup', { namespace: 'bank' });
  setup.exec(...costly);
  await cluster.untilQuiet();
  const preview = 'protect cluster --mode protect --dry-run';
  const bulk = findCommands(await cluster.run(preview), 'policy allow');
  expect(bulk).toHaveLength(1);
  const granted = await cluster.run(bulk.join(), { answer: 'y' });
  expect(granted).toMatch(
    /Left out.*\n.*Deployment setup in namespace bank\n.*setup.sh\n.*Reason: .*\n +No narrow rule.*\n.*violations -A/,
  );
  await cluster.untilQuiet();
  const next = await cluster.run(preview);
  expect(next).not.toContain('--from-violations');
  expect(findCommands(next, 'violations')).toEqual(['violations -n bank']);

  for (const command of findCommands(await cluster.run('violations -A'), 'policy set cwp/'))
    await cluster.run(command, { answer: 'y' });
  await cluster.run('protect cluster --mode protect', { answer: 'y' });
  await cluster.untilQuiet();
  expect([web.exec(...plain), setup.exec(...costly), web.exec(...costly)]).toEqual([
    'allowed',
    'allowed',
    'denied',
  ]);
});

it.each(['cluster', 'namespace shop'])(
  'leads from an unrecorded shell to protect mode in the %s',
  async (scope) => {
    const cluster = await startCluster();
    await monitor(cluster, scope);
    const web = await cluster.deploy('web');
    web.exec(...shell('date'));
    await cluster.untilQuiet();
    const round = ROUND.replace('cluster', scope);
    expect(await followSteps(cluster, web, [shell('date')], round)).toEqual(
      matching(/violationArguments=Record/, /^restart/, /^grant/, /^date/),
    );
    expect([web.exec(...shell('date')), web.exec(...MINER)]).toEqual(['allowed', 'denied']);
  },
);

it('gives a workload that a large bulk grant leaves out its own step', async () => {
  const { cluster, web } = await startWeb(shell('sh /tmp/setup.sh'));
  cluster.createNamespace('lab');
  await cluster.untilQuiet();
  for (let index = 0; index < 8; index++)
    (await cluster.deploy(`app-${index}`, { namespace: 'lab' })).exec(...shell('date'));
  await pass(cluster, '7d');
  expect(await cluster.run(ROUND)).toMatch(/shop\/web: .*\n *No narrow rule/);
  await cluster.run(ALLOW);
  expect(await followSteps(cluster, web)).toEqual(matching(/^protect: No narrow rule/));
});

it.each([
  // The agent redacts the token, so the suggested rule has a placeholder without a further step.
  ['notify %', /^grant: To review the recorded shell commands/],
  [`perl -e 'ping("%")'`, /^protect: No narrow rule/],
])('writes no token if each printed command for %j is run', async (text, step) => {
  const token = 'q7Zk2Xv9Lb4Rw8Tn3Jc6Hd1Mf5Gp0Ys2Ue7K';
  const { cluster, web } = await startWeb(shell(text.replace('%', token)));
  expect(await followSteps(cluster, web)).toEqual(matching(step));
  expect(await cluster.run('export -A')).not.toContain(token);
});
