// A team protects its namespace with four commands, keeps the policy in its Helm chart, and pauses a workload at night.
// The platform's cluster policy allows only the files of the images. The team and its person on call have their own
// tokens, with roles in the namespace `shop` only.

import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { playCommand } from '../../harness/whole-cluster/page-player.ts';
import { createPerson } from '../../harness/whole-cluster/person.ts';
import { waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';
import { PageReader } from './page-reader.ts';

type Person = Pick<WholeCluster, 'user'>;

const PLUGIN = 'kubectl runtime-enforcer';
const SEEN = { timeout: STARTS_MS / 3, interval: 2_000 };
const ALLOW = `${PLUGIN} policy allow only-images ns/shop --from-violations`;
const PROTECT = `${PLUGIN} protect namespace shop --mode protect --ready-after 0`;
const RELEASE = 'helm upgrade --install orders chart -n shop --take-ownership';
const ROLLOUT = 'kubectl rollout status deployment/orders -n shop';
const DENIED = 'Permission denied';
const RUN_COPY =
  "import shutil, subprocess; subprocess.run([shutil.copy('/bin/sh', '/tmp/copy'), '-c', 'echo copy'])";
const ORDERS = await readFile(join(REPOSITORY, 'test/e2e/walk-through/orders.yaml'), 'utf8');

const started = useCluster('shop');
const reader = new PageReader(started);
let team: Person;
let onCall: Person;

async function type(person: Person, command: string): Promise<string> {
  const printed = await playCommand(person, { command, expected: [] }, person.user.directory);
  await note(`$ ${command}\n${printed}`);
  return printed;
}

async function addPerson(name: string, ...roles: readonly string[]): Promise<Person> {
  const { cluster, tenant } = started();
  const person = await createPerson(cluster, name);
  for (const role of roles)
    await tenant.kubectl(
      `create rolebinding ${name}-${role} --clusterrole=${role} --serviceaccount=default:${name}`,
    );
  return person;
}

function request(service: string, text: string): Promise<string> {
  return reader.type(`kubectl get --raw '/api/v1/namespaces/shop/services/${service}:8080/proxy/${text}'`);
}

/** Runs a program that both policies forbid, and returns the output. */
async function runCopy(): Promise<string> {
  return (await started().tenant.exec('deployment/orders', 'python3', '-c', RUN_COPY)).text;
}

beforeAll(async () => {
  const { cluster, operator } = started();
  await reader.prepare();
  await reader.type('kubectl apply -f docs/examples/web.yaml');
  await install(cluster, { agent: { denialError: 'EACCES' }, telemetry: { collectorStrategy: 'none' } });
  await waitForAgent(operator);
  await reader.type('kubectl rollout status deployment/web -n shop');
  await reader.type(`${PLUGIN} protect cluster --mode protect -l kubernetes.io/metadata.name=shop`);
  team = await addPerson('team', 'edit', 'runtime-enforcer-policy-writer');
  onCall = await addPerson('on-call', 'view', 'runtime-enforcer-on-call');
  await mkdir(join(cluster.user.directory, 'chart/templates'), { recursive: true });
  await reader.write('chart/Chart.yaml', '{ apiVersion: v2, name: orders, version: 0.1.0 }');
  await reader.write('chart/templates/orders.yaml', ORDERS);
});

it('protects a workload with four commands, and needs no restart because of their order', async () => {
  await type(team, `${PLUGIN} protect namespace shop --restrict --record`);
  // The server `web` was there before the policy. The service `orders` starts shells while it starts.
  await request('web', 'Rome');
  await type(team, RELEASE);
  await type(team, ROLLOUT);
  for (const item of ['tea', 'rice', 'salt', 'milk']) await request('orders', item);
  await expect.poll(() => type(team, `${ALLOW} --dry-run`), SEEN).toContain('seen 4 times');
  const listPods = () => started().tenant.kubectl('get pods -o jsonpath={..containerID}');
  const containers = await listPods();

  expect.soft(await type(team, `${ALLOW} --yes --wait`)).toContain('Successfully allowed 4 shell commands');
  await expect.poll(() => type(team, `${PROTECT} --dry-run`), SEEN).toContain('1 is ready');
  const switched = await type(team, PROTECT);
  expect.soft(switched).toContain('Switched 1 workload to protect mode, and left 1 in monitor mode.');
  expect.soft(switched).toContain('Deployment shop/web: its pods started before the current rules applied');
  expect.soft(switched).not.toContain('not recorded');
  expect(await type(team, `${PLUGIN} export -n shop -d chart/templates/`)).toContain('Wrote 1 file');

  expect(await request('orders', 'bread')).toContain('Ordered bread');
  expect(await listPods()).toBe(containers);
});

it('releases a new shell command from the chart of the team', async () => {
  await type(team, RELEASE);
  await type(team, `${PLUGIN} policy handover only-images -n shop --yes`);
  const monitor = `${PLUGIN} policy monitor only-images --workload deploy/orders -n shop --reason release --wait`;
  await type(team, `${monitor} --for 2h`);
  const next = ORDERS.replace('ls /app > /tmp/orders/files', 'pwd').replace('Seconds: 2', 'Seconds: 1');
  await reader.write('chart/templates/orders.yaml', next);
  await type(team, RELEASE);
  await type(team, ROLLOUT);
  await expect.poll(() => type(team, `${ALLOW} --dry-run`), SEEN).toContain('entry: pwd');
  await type(team, `${ALLOW} --yes`);
  await type(team, `${PLUGIN} export only-images -n shop -d chart/templates/`);
  await type(team, RELEASE);
  await type(team, `${monitor} --for 0`);

  // The new shell command runs at the start, so the next pod shows whether protect mode allows it.
  await type(team, 'kubectl rollout restart deployment/orders -n shop');
  await type(team, `${ROLLOUT} --timeout=2m`);
  await expect.poll(() => request('orders', 'bread;id'), SEEN).toContain(DENIED);
});

it('shows the denied command to the person on call, who pauses the workload and resumes it', async () => {
  await playCommand(onCall, {
    command: `${PLUGIN} explain deploy/orders /usr/bin/dash -n shop`,
    expected: ['…Sign of an attack: …bread;id…', '…runtime-enforcer-policy-writer…'],
  });
  expect(await runCopy()).toContain(DENIED);

  await type(onCall, `${PLUGIN} unprotect deploy/orders -n shop --for 1h --reason incident`);
  expect(await runCopy()).toBe('copy\n');
  expect(await request('orders', 'bread;true')).toContain('Ordered bread');

  await type(onCall, `${PLUGIN} unprotect deploy/orders -n shop --for 0`);
  expect(await runCopy()).toContain(DENIED);
  expect(await request('orders', 'bread;true')).toContain(DENIED);
});
