// Credentials in recorded shell commands: through the agent, the status and the offers, and what an earlier release left.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it, onTestFinished } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';

const SHELL = '/usr/bin/dash';
const SECRET = 'Zq7Xk2Vb-first';
const ROTATED = 'Zq7Xk2Vb-second';
const CONTAINERS = [{ name: 'app', image: 'example.org/app:1', env: [{ name: 'API_TOKEN', value: SECRET }] }];
const BY_PLACE = 'PGPASSWORD=% pg_dump -h db shop';
const BY_VALUE = 'notify % done';
const WITHOUT_ENTRY = 'export TOKEN=%; sync';

const shell = (form: string, secret = SECRET) => ({ command: ['sh', '-c', form.replace('%', secret)] });

async function print(cluster: MemoryCluster, line: string): Promise<string> {
  await cluster.untilQuiet();
  const { stdout, stderr } = await cluster.tryRun(line);
  return stdout + stderr;
}

async function startRecording() {
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
  return { cluster, web: await cluster.deploy('web', { containers: CONTAINERS }) };
}

it('the offered entries outlast a rotation, and one that was found by value needs its own command', async () => {
  const { cluster, web } = await startRecording();
  // The next agent gets the environment from the runtime again.
  await web.pod.node.agent.restart();
  for (const form of [BY_PLACE, BY_VALUE, WITHOUT_ENTRY]) web.exec(SHELL, shell(form));
  const offer = await print(cluster, 'violations -A');
  expect(offer + JSON.stringify([cluster.policy('cluster-policy'), cluster.log])).not.toContain(SECRET);
  expect(offer).toMatch(
    /export TOKEN=\\\{redacted\}; sync\n.*\n.*WILL BE DENIED: .*in an environment variable or a file\n/,
  );

  await print(cluster, 'policy allow only-images --from-violations -A --yes');
  await print(cluster, 'protect cluster --mode protect --yes');
  expect([BY_PLACE, BY_VALUE].map((form) => web.pod.decide(SHELL, shell(form, ROTATED)).verdict)).toEqual([
    'allowed',
    'denied',
  ]);
  const [, own = ''] = /as a host or a file.*\n *kubectl runtime-enforcer (.*)/.exec(offer) ?? [];
  await cluster.run(`${own} --wait`);
  expect(await print(cluster, 'violations -A')).not.toMatch(/pg_dump|notify/);
  for (const form of [BY_PLACE, BY_VALUE]) {
    expect(web.exec(SHELL, shell(form, ROTATED))).toBe('allowed');
    expect(web.exec(SHELL, shell(form, 'x;id'))).toBe('denied');
  }
  expect(await print(cluster, 'workloads -o csv')).toContain(',limited');
  expect(await print(cluster, 'export -A')).not.toMatch(/Zq7|redacted/);
});

it('no token reaches the status or the export, and the entries keep their hosts', async () => {
  const [token, next] = ['Zq7Xk2VbR4tw9LmC3pHs', 'Zq7Nd8Yf5GjU1eKa6BxW'];
  const webhook = 'https://chat.example/hooks/T7/%';
  const forms = [
    'git fetch https://%@git.example/shop.git',
    'git pull https://%:x-oauth-basic@git.example/shop.git',
    `curl -d ok ${webhook}`,
    'echo % | podman login -u shop --password-stdin images.example',
    'aws configure set aws_session_token %',
  ];
  const { cluster } = await startRecording();
  const env = [{ name: 'CHAT_WEBHOOK_URL', value: webhook.replace('%', token) }];
  const worker = await cluster.deploy('worker', {
    containers: [{ name: 'app', image: 'example.org/app:1', env }],
  });
  for (const form of forms) worker.exec(SHELL, shell(form, token));
  expect(await print(cluster, 'violations -A -o json')).not.toContain('Zq7');
  await print(cluster, 'policy allow only-images --from-violations -A --yes');
  await print(cluster, 'protect cluster --mode protect --ready-after 0 --yes');
  expect(await print(cluster, 'export -A')).not.toMatch(/Zq7|redacted/);
  for (const form of forms) {
    expect(worker.exec(SHELL, shell(form, next))).toBe('allowed');
    expect(worker.exec(SHELL, shell(form.replace(/\.example|aws/, 'other'), next))).toBe('denied');
  }
});

it.each([BY_PLACE, 'redis-cli -a % save'])(
  'a printed command lets the password of %s begin with a sign',
  async (form) => {
    const { cluster, web } = await startRecording();
    await cluster.run(
      `policy set cluster-policy app 'allowedShellCommands+=${form.replace('%', '{}{}')}' --workload deploy/web`,
    );
    await print(cluster, 'protect cluster --mode protect --yes');
    expect(web.exec(SHELL, shell(form, "'-Zq7'"))).toBe('denied');
    const offer = await print(cluster, 'violations');
    const [, command = offer] = /kubectl runtime-enforcer (.*allowedShellCommands.*)/.exec(offer) ?? [];
    await cluster.run(`${command} --wait`);
    expect(await print(cluster, 'violations')).not.toContain('redacted');
    const values = ["'-Zq7'", '+Zq7', "'-Zq7';id"];
    expect(values.map((value) => web.exec(SHELL, shell(form, value)))).toEqual([
      'allowed',
      'allowed',
      'denied',
    ]);
  },
);

it('the round and violations say how a command with export gets an entry', async () => {
  const { cluster, web } = await startRecording();
  for (const form of [BY_PLACE, WITHOUT_ENTRY]) web.exec(SHELL, shell(form));
  for (const line of ['violations', 'protect cluster --mode protect --ready-after 0 --dry-run'])
    expect(await print(cluster, line)).toContain('write TOKEN=VALUE directly before each program');
});

it('withholds the arguments of a container that has ended while no agent ran', async () => {
  const { cluster, web } = await startRecording();
  const { pod } = web;
  await pod.node.agent.stop();
  pod.exec(SHELL, shell(BY_VALUE));
  await pod.restartContainer();
  await pod.node.agent.start();
  const records = await print(cluster, 'violations -o json');
  expect(records).toContain('"argumentsTruncated": true');
  expect(records).not.toContain(SECRET);
});

it('a promotion lists a placeholder, and says what to do where it lists none', async () => {
  const cluster = await startCluster({ learning: true, agentFlags: ['--learn-commands'] });
  const web = await cluster.deploy('web', { containers: CONTAINERS });
  for (const form of [BY_PLACE, BY_VALUE, WITHOUT_ENTRY]) web.exec(SHELL, shell(form));
  web.exec(SHELL, shell('redis-cli -a +% save'));
  await cluster.advance('5m');
  const review = await print(cluster, 'proposal review deploy-web -o wide');
  const promotion = await print(cluster, 'promote deploy-web --restrict');
  expect(promotion.match(/will be denied, .*in an environment variable or a file/g)).toHaveLength(3);
  expect(promotion).toContain('`redis-cli -a +{}{}? save`');
  expect(review + promotion).not.toMatch(/Zq7|\\u\{?0/);
  expect(cluster.policy('deploy-web')).toMatchObject({
    spec: {
      rulesByContainer: {
        app: {
          executables: {
            allowedShellCommands: ['+{}{}?', '-{}{}?', '={}{}?', '@{}{}?', '{}{}'].map((value) =>
              BY_PLACE.replace('%', value),
            ),
          },
        },
      },
    },
  });
});

it('export, check and doctor name a constant entry, which allows no redacted record', async () => {
  const { cluster, web } = await startRecording();
  const directory = await mkdtemp(join(tmpdir(), 'credentials-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  web.exec(SHELL, shell(BY_PLACE, ROTATED));
  await cluster.run(
    `policy set cluster-policy app 'allowedShellCommands+=${BY_PLACE.replace('%', SECRET)}' --workload deploy/web --wait`,
  );
  expect(await print(cluster, 'violations')).toContain('PGPASSWORD=\\{redacted}');
  for (const line of [`export -A -d ${directory}`, `check -f ${directory}`, 'doctor']) {
    const output = await print(cluster, line);
    expect(output).toContain('spec.exceptions[0].executables.allowedShellCommands[0] contains a credential');
    expect(output).not.toContain(SECRET);
  }
  expect(await print(cluster, 'doctor')).toMatch(/^note .*contains a credential/m);
  expect(await cluster.tryRun('export -A')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(SECRET) as string,
  });
});

it("the manual's patch removes acknowledged arguments for good", async () => {
  const { cluster, web } = await startRecording();
  web.exec(SHELL, shell('notify from-a-file'));
  await print(cluster, 'policy ack --workload deploy/web --reason rotated --yes');
  expect(await print(cluster, 'violations --acknowledged -o json')).toContain('from-a-file');
  const path = `${objectPath({ resource: WORKLOAD_POLICIES, namespace: 'shop', name: 'cluster-policy' })}/status`;
  const body = { status: { acknowledgedViolations: [] } };
  await cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
  web.exec(SHELL, shell('date'));
  await cluster.untilQuiet();
  await cluster.controller.restart();
  await cluster.untilQuiet();
  expect(JSON.stringify(cluster.policy('cluster-policy'))).not.toContain('from-a-file');
});
