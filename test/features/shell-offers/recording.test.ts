// The texts of a shell on their way through real agents and the controller, whose room is limited.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { startCluster } from '../../harness/memory-cluster/cluster.ts';

const SHELL = '/usr/bin/dash';
const ADOPT = 'protect cluster --mode protect --yes';

function shell(text: string) {
  return { command: ['sh', '-c', text] };
}

async function startTrial(replicas: number) {
  const cluster = await startCluster();
  const web = await cluster.deploy('web', { replicas });
  await cluster.run(ADOPT);
  await cluster.run('protect cluster --restrict --yes');
  web.exec(SHELL, shell('gzip /data/before'));
  await cluster.run(
    'policy set cluster-policy-trial app violationArguments=Record --workload deploy/web --wait',
  );
  const accept = async () => {
    await cluster.untilQuiet();
    // The shell that ran before the recording began cannot be allowed.
    const offer = await cluster.run('policy allow cluster-policy-trial --from-violations --wait', {
      exitCode: 3,
    });
    await cluster.untilQuiet();
    return offer;
  };
  return { cluster, web, accept };
}

it('a rare task is listed beside the frequent text of many replicas, and the adoption is clean', async () => {
  const { cluster, web, accept } = await startTrial(20);
  web.exec(SHELL, shell('python3 /app/report.py'));
  await cluster.advance('1m');
  for (const [index, pod] of web.pods.entries())
    for (let file = 0; file < 8; file++) pod.exec(SHELL, shell(`gzip /data/${index}-${file}`));
  expect(await accept()).toContain('shell commands may be missing');
  expect(await cluster.run(ADOPT)).not.toMatch(/protect mode denies|not recorded/);
  const texts = ['python3 /app/report.py', "gzip '/data/a b'", 'gzip /data/a; id'];
  expect(texts.map((text) => web.exec(SHELL, shell(text)))).toEqual(['allowed', 'allowed', 'denied']);
});

it('texts for which the agent has no room are counted, and named before the adoption', async () => {
  const { cluster, web, accept } = await startTrial(1);
  for (let job = 0; job < 70; job++) {
    web.exec(SHELL, shell(`job${job}`));
    await cluster.advance('1s');
  }
  expect(await accept()).toMatch(
    /seen 6 times.*\n +these shell commands were too long or too many to record/,
  );
  expect(await cluster.run(ADOPT)).toMatch(
    /seen 6 times.*Deployment shop\/web: the workload started a shell whose command was not recorded/s,
  );
});

it('warns once of a shell that started before its command was recorded', async () => {
  const { cluster, web } = await startTrial(1);
  web.exec(SHELL, shell('uptime'));
  await cluster.untilQuiet();
  await cluster.tryRun('policy allow cluster-policy-trial --from-violations --wait');
  await cluster.untilQuiet();
  const warnings = (await cluster.run(ADOPT)).match(/^warning: .*not recorded.*/gm);
  expect(warnings).toEqual([
    expect.stringContaining('a shell was started, but its command was not recorded'),
  ]);
});

it('a learned policy runs the next file, and gives no shell to the program that gets its name', async () => {
  const cluster = await startCluster({ learning: true, agentFlags: ['--learn-commands'] });
  const web = await cluster.deploy('web');
  for (let day = 10; day < 30; day++) web.exec(SHELL, shell(`perl /opt/report.pl /data/2026-12-${day}.csv`));
  web.exec('/usr/bin/perl', { caller: SHELL });
  await cluster.advance('1m');
  await cluster.run('protect deploy/web --restrict --yes');
  await cluster.untilQuiet();
  expect(web.exec(SHELL, shell('perl /opt/report.pl /data/2027-01-01.csv'))).toBe('allowed');
  expect(web.exec('/usr/bin/perl', { caller: SHELL })).toBe('allowed');
  expect(web.exec(SHELL, { ...shell('x; id'), caller: '/usr/bin/perl' })).toBe('reported');
});

it('prints a file to commit with the new exceptions of both the policy and its trial', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'only-images', annotations: { 'meta.helm.sh/release-name': 'policies' } },
    spec: {
      mode: 'protect',
      executables: { allowed: [SHELL] },
      trial: { executables: { shells: 'Deny', violationArguments: 'Record' } },
    },
  });
  await cluster.untilQuiet();
  web.exec('/usr/bin/uname');
  web.exec(SHELL, shell('uptime'));
  await cluster.untilQuiet();

  const { stderr } = await cluster.tryRun(
    'policy allow only-images --from-violations --workload deploy/web --yes',
  );
  const lastFile = stderr.split('commit this file:').at(-1);
  expect(lastFile).toContain('- /usr/bin/uname');
  expect(lastFile).toContain('- uptime');
});
