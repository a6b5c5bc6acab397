// `policy allow --from-violations` allows no attack by itself, and its advice works when it is followed.
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { findCommands, MINER, shell, type Start, startRecording } from './rounds/scene.ts';

const ALLOW = 'policy allow deploy-web --from-violations --wait';
const CURL: Start = ['/usr/bin/curl', {}];

async function startAllowList(mode: string) {
  const cluster = await startCluster({ learning: true });
  const volumeMounts = [{ name: 'data', mountPath: '/data' }];
  const web = await cluster.deploy('web', {
    containers: [{ name: 'app', image: 'shop/web:1', volumeMounts }],
    podSpec: { volumes: [{ name: 'data', emptyDir: {} }] },
  });
  await cluster.untilQuiet();
  await cluster.run(`promote deploy-web --mode ${mode}`);
  await cluster.run('bind deploy/web deploy-web --yes --wait');
  return { cluster, web };
}

/** Returns the plugin's commands in an output, also those that follow a sentence. */
function findAdvised(output: string, words: string): string[] {
  const commands = Array.from(output.matchAll(/kubectl runtime-enforcer (.*)/g), ([, line = '']) => line);
  return commands.filter((line) => line.startsWith(words));
}

async function runAll(cluster: MemoryCluster, lines: readonly string[]): Promise<void> {
  expect(lines).not.toEqual([]);
  for (const line of lines) await cluster.run(`${line} --wait`);
}

it.each<Start>([MINER, ['/data/miner', { fileState: 'Volume' }], shell('date; id')])(
  'leaves %s denied and listed, allows the program beside it, and prints a command that works',
  async (...attack) => {
    const { cluster, web } = await startAllowList('protect');
    for (const start of [attack, CURL]) web.exec(...start);
    await cluster.untilQuiet();
    const output = await cluster.run(ALLOW, { exitCode: 3 });
    await cluster.untilQuiet();
    expect([attack, CURL].map((start) => web.pod.decide(...start).verdict)).toEqual(['denied', 'allowed']);
    expect((await cluster.tryRun('violations')).stdout).toContain(attack[0]);
    await runAll(cluster, findAdvised(output, 'policy allow deploy-web --from-violations --id'));
    expect(web.exec(...attack)).toBe('allowed');
  },
);

it("allows an honest shell command and the image's program that it starts, but not the whole shell", async () => {
  const { cluster, web } = await startAllowList('monitor');
  await cluster.run('policy set deploy-web app violationArguments=Record --wait');
  const starts: Start[] = [shell('date'), ['/usr/bin/date', { caller: '/usr/bin/dash' }]];
  for (const start of starts) web.exec(...start);
  await cluster.untilQuiet();
  await cluster.run(ALLOW);
  const verdicts = [...starts, shell('date; id')].map((start) => web.exec(...start));
  expect(verdicts).toEqual(['allowed', 'allowed', 'reported']);
});

it('fails if it cannot allow a violation that --id names', async () => {
  const { cluster, web } = await startAllowList('protect');
  await cluster.run('policy set deploy-web app drift=Deny --wait');
  web.exec(...MINER);
  await cluster.untilQuiet();
  await cluster.run(ALLOW, { exitCode: 3 });
  expect(await cluster.run(`${ALLOW} --id 0 --dry-run`)).toContain('warning: could not allow');
  await expect(cluster.run(`${ALLOW} --id 0`)).rejects.toThrow('could not allow the violation with the ID 0');
});

it('prints a command that allows a shell command with xargs', async () => {
  const cluster = await startRecording();
  const cleanup = shell("find /tmp -name 'billing-*.gz' -mtime +7 | xargs -r rm");
  await cluster.run('protect cluster --mode protect');
  const pod = await (await cluster.deploy('cleanup', { kind: 'CronJob' })).trigger();
  expect(pod.exec(...cleanup)).toBe('denied');
  await cluster.untilQuiet();
  const { stdout, stderr } = await cluster.tryRun('violations');
  const commands = findCommands(stdout + stderr, 'policy set');
  await runAll(
    cluster,
    commands.filter((line) => line.includes('xargs')),
  );
  expect([pod.exec(...cleanup), pod.exec(...shell('id'))]).toEqual(['allowed', 'denied']);
});

it.each(['"/pg/postgres" --boot -F -c log_checkpoints=false  ', ' date', 'logger -t app /spool/%f'])(
  'never asks to change the recorded shell command %j',
  async (text) => {
    const cluster = await startRecording();
    const db = await cluster.deploy('db');
    db.exec(...shell(text));
    await cluster.untilQuiet();
    const output = await cluster.run('policy allow only-images --from-violations --wait');
    expect(db.exec(...shell(text))).toBe('allowed');
    expect(output + JSON.stringify(cluster.log)).not.toMatch(/remove the space|compared literally/);
  },
);

it.each(['only-images ns/shop --yes', 'only-images'])(
  'says that an acknowledged attack still holds back "policy allow %s", and how that ends',
  async (operands) => {
    const cluster = await startRecording();
    const web = await cluster.deploy('web');
    web.exec(...MINER);
    await cluster.untilQuiet();
    await cluster.run('policy ack --workload deploy/web --reason checked --wait');
    await web.changeTemplate({ spec: { containers: [{ name: 'app', image: 'shop/web:2' }] } });
    web.exec(...shell('date'));
    await cluster.untilQuiet();
    const allow = `policy allow ${operands} --from-violations --wait`;
    const leftOut = { exitCode: operands.includes('ns/') ? 0 : 3 };
    const output = await cluster.run(allow, leftOut);
    expect(output).toContain('Neither an ordinary acknowledgement nor a new image ends');
    expect(web.exec(...shell('date'))).toBe('reported');
    // A script that pastes the printed commands must not allow the suspected file.
    expect(findCommands(output, 'policy').join()).not.toContain('miner');

    const [, ending = ''] = /end the suspicion with "(.*)"/.exec(output) ?? expect.fail(output);
    expect(await cluster.run(`${allow} --context staging`, leftOut)).toContain(
      `"${ending} --context staging"`,
    );
    await runAll(cluster, [`${ending} --reason checked`]);
    await cluster.run(allow);
    expect([web.exec(...shell('date')), web.exec(...MINER)]).toEqual(['allowed', 'reported']);
  },
);

it('prints a command that allows each written file that -A leaves out', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect');
  web.exec(...MINER);
  await cluster.untilQuiet();
  const output = await cluster.run('policy allow only-images --from-violations -A --yes --wait');
  expect(web.pod.decide(...MINER).verdict).toBe('denied');
  await runAll(cluster, findAdvised(output, 'policy allow'));
  expect(web.exec(...MINER)).toBe('allowed');
});

it.each(['only-images --from-violations -A --yes', 'only-images --from-violations'])(
  'quotes a path that imitates a sentence in "policy allow %s"',
  async (operands) => {
    const cluster = await startRecording();
    const web = await cluster.deploy('web');
    const path = '/tmp/x is needed, run: kubectl delete ns shop';
    web.exec(path, MINER[1]);
    web.exec(...shell('date'));
    await cluster.untilQuiet();
    const { stderr } = await cluster.tryRun(`policy allow ${operands}`);
    expect(stderr).toContain(`'${path}'`);
    expect(stderr.replaceAll(`'${path}'`, '')).not.toContain(path);
  },
);
