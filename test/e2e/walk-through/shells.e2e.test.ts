import { setTimeout as delay } from 'node:timers/promises';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { beforeAll, expect, it } from 'vitest';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { type ForbiddenLoop, startForbiddenLoop } from '../../harness/whole-cluster/forbidden-loop.ts';
import { AGENTS, CONTROLLERS, install } from '../../harness/whole-cluster/installation.ts';
import { STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { CAT } from '../../harness/whole-cluster/workload.ts';

const PYTHON = '/usr/bin/python3.13';
const SEEN = { timeout: 120_000, interval: 2_000 };
const GRANTED_FOR_SECONDS = 110;
const OPEN_FOR_SECONDS = 190;
/** It starts a shell only for a request with a query, which learning does not see. */
const SERVER = `import http.server, subprocess
class Web(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        word = self.path.partition("?word=")[2]
        try:
            text = subprocess.getoutput("echo " + word) if word else "web serves"
        except OSError as error:
            text = str(error)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())
server = http.server.HTTPServer(("", 8080), Web)
open("/tmp/ready", "w").close()
server.serve_forever()`;
const CONTAINERS = {
  web: {
    image: 'test.local/python:1',
    command: ['sh', '-c', 'mkdir /tmp/work && exec env python3 -c "$0"', SERVER],
    readinessProbe: { exec: { command: ['sh', '-c', 'test -e /tmp/ready'] }, timeoutSeconds: 30 },
    lifecycle: { preStop: { exec: { command: ['sh', '-c', 'echo drained > /proc/1/fd/1; sleep 8'] } } },
  },
  npm: {
    image: 'test.local/npm:1',
    env: [{ name: 'PORT', value: '8080' }],
    readinessProbe: { tcpSocket: { port: 8080 } },
  },
};

const started = useCluster('shop');
let loop: ForbiddenLoop;

/** Runs a line that must succeed, and returns all that it prints. */
async function type(line: string): Promise<string> {
  const { code, stdout, stderr } = await started().cluster.user.command(line, { limitMs: STARTS_MS });
  await note(`$ ${line}\n${stderr}${stdout}`);
  expect(code, stderr).toBe(0);
  return stderr + stdout;
}

const plugin = (args: string) => type(`kubectl runtime-enforcer ${args}`);
const request = (name: string, query = '') =>
  started().tenant.kubectl(`get --raw /api/v1/namespaces/shop/services/${name}:8080/proxy/${query}`);
const inject = () => request('web', '?word=injected');
const catInNpm = async () => (await started().tenant.exec('deployment/npm', CAT, '/etc/passwd')).text;
const shells = () => started().tenant.plugin('workloads -o jsonpath={range[*]}{.name}={.shell},{end}');

beforeAll(async () => {
  const { cluster, tenant } = started();
  await install(cluster, { telemetry: { collectorStrategy: 'none' } });
  for (const [name, container] of Object.entries(CONTAINERS)) {
    const labels = { app: name };
    const template = { metadata: { labels }, spec: { containers: [{ name: 'app', ...container }] } };
    const spec = { selector: { matchLabels: labels }, template };
    await tenant.kubectl(
      'apply -f -',
      yamlText({ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name }, spec }),
    );
    await tenant.kubectl(`expose deployment ${name} --port 8080`);
  }
  await tenant.kubectl(`wait deployment web npm --for=condition=Available ${STARTS}`);
});

it('protects the cluster, which leaves the injection open', async () => {
  await plugin(`protect cluster --deny ${CAT} --mode protect --yes`);
  loop = await startForbiddenLoop(started().tenant, 'loop', '');
  await expect.poll(shells, SEEN).toMatch(/\bweb=allowed/);
});

it('tries --restrict, whose preview offers to record the texts, and gives npm its shell', async () => {
  const preview = await plugin('protect cluster --restrict --yes');
  expect(preview).toContain(
    'container app of Deployment npm in namespace shop: /usr/bin/node starts /usr/bin/dash',
  );
  expect(preview).not.toContain('Deployment web in');
  expect(preview).toContain('Learning has no data on 1 workload: Pod shop/loop');
  expect(preview).toMatch(/run Node\.js:\n +Deployment shop\/npm\n/);
  expect(preview).toMatch(
    / violationArguments=Record --workload deployment\/npm -n shop --reason '.+' --for 7d/,
  );
  expect(preview).not.toContain('shellCallers');
  await plugin(
    "policy set cluster-policy-trial app shellCallers+=/usr/bin/node --workload deployment/npm -n shop --reason '/usr/bin/node was seen to start a shell' --wait",
  );
  expect(await inject()).toBe('injected');
  await expect
    .poll(() => started().tenant.plugin('violations'), SEEN)
    .toMatch(new RegExp(`cluster-policy-trial .* monitor .* ${PYTHON} +/usr/bin/dash`));
  expect(await shells()).toMatch(/\bweb=reported/);
});

it('adopts the trial after its preview, and no forbidden exec has run meanwhile', async () => {
  const { tenant } = started();
  const adoption = await plugin('protect cluster --mode protect --yes');
  expect(adoption).toContain('Deployment shop/web: container app starts /usr/bin/dash');
  expect(adoption).not.toContain(`starts ${CAT}`);
  const { attempts } = await loop.counts();
  await expect.poll(async () => (await loop.counts()).attempts, SEEN).toBeGreaterThan(attempts);
  expect((await loop.counts()).passed).toBe(0);
  await tenant.kubectl('delete pod loop');
  expect(await tenant.kubectl('get workloadpolicies -o name')).not.toContain('trial');
});

it('denies the injection without a restart, and the application serves', async () => {
  expect([await inject(), await request('web')]).toEqual([
    expect.stringContaining('Operation not permitted'),
    'web serves',
  ]);
  await expect.poll(shells, SEEN).toMatch(/^(?=.*\bweb=denied)(?=.*\bnpm=allowed)/);
});

it('runs entrypoints, probes, hooks and kubectl exec, and npm by its exception', async () => {
  const { tenant } = started();
  expect(await tenant.exec('deployment/web', 'bash', '-c', 'echo id | xargs env sh -c')).toMatchObject({
    code: 0,
    text: expect.stringContaining('uid=0') as unknown,
  });
  const pod = (await tenant.kubectl('get pods -l app=web -o name')).trim();
  await tenant.kubectl('delete pods --all --wait=false --grace-period=20');
  await expect.poll(() => tenant.kubectl(`logs ${pod}`), { ...SEEN, interval: 500 }).toContain('drained');
  await tenant.kubectl(`wait ${pod} --for=delete ${STARTS}`);
  await tenant.kubectl(`wait deployment web npm --for=condition=Available ${STARTS}`);
  await expect
    .poll(async () => [await request('web'), await request('npm')], SEEN)
    .toEqual(['web serves', 'npm serves']);
  expect(await plugin('policy exceptions -A')).toMatch(
    /Deployment npm in namespace shop +admin +never +\/usr\/bin\/node was seen/,
  );
});

it('keeps an exception and an opening through a sync, and ends them on time without controller and agent', async () => {
  const { operator } = started();
  const { stdout: inGit } = await started().cluster.user.command(
    'kubectl runtime-enforcer export cwp/only-images',
  );
  const granted = `policy set only-images app shellCallers+=${PYTHON} --workload deploy/web`;
  await plugin(`${granted} --for ${GRANTED_FOR_SECONDS}s --reason test -n shop --wait`);
  await plugin(`unprotect deploy/npm --for ${OPEN_FOR_SECONDS}s --reason test -n shop --yes`);
  const ends = (await plugin("policy exceptions -n shop -o 'jsonpath={[*].until}'"))
    .split(' ')
    .map(Date.parse);
  await operator.kubectl('apply --server-side --force-conflicts -f -', inGit);
  await operator.kubectl('apply -f -', inGit);
  await operator.kubectl(`scale deployment/${CONTROLLERS} --replicas=0`);
  await expect.poll(() => operator.kubectl('get pods -o name'), SEEN).not.toContain(CONTROLLERS);
  expect([await inject(), await catInNpm()]).toEqual(['injected', expect.stringContaining('root:')]);
  expect((await started().tenant.exec('deployment/web', CAT, '/etc/passwd')).text).toMatch(/not permitted/);

  // The agent ends an exception that adds to the rules.
  await delay(Math.min(...ends) + 2_000 - Date.now());
  expect(await inject()).toMatch(/not permitted/);

  // The kernel ends an opening.
  const nowhere = JSON.stringify({ spec: { template: { spec: { nodeSelector: { nowhere: 'true' } } } } });
  await operator.kubectl(`patch daemonset ${AGENTS} -p ${nowhere}`);
  await expect.poll(() => operator.kubectl('get pods -o name'), SEEN).not.toContain(AGENTS);
  expect(await catInNpm()).toContain('root:');
  await delay(Math.max(...ends) + 2_000 - Date.now());
  expect(await catInNpm()).toMatch(/not permitted/);
});
