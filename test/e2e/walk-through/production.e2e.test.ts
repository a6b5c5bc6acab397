// Follows "Installation" and "Run in production" on a cluster that has a workload, and nothing of the product. It then
// starts over, and follows "Deny shells in a whole cluster".

import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { UNTIL_READY_REASON } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { writeTestValues } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { pageSections } from '../../harness/whole-cluster/page-player.ts';
import type { PlayedSection } from '../../harness/whole-cluster/played-document.ts';
import { blocksOf, PageReader } from './page-reader.ts';

const INSTALLATION = await pageSections('operate/install.md');
const PRODUCTION = await pageSections('guides/production.md');
const RESTRICTION = await pageSections('guides/restrict-a-cluster.md');
const PLUGIN = 'kubectl runtime-enforcer';
const REQUEST = 'kubectl get --raw /api/v1/namespaces/shop/services/web:8080/proxy/Rome';
const PROTECT_READY = `${PLUGIN} protect cluster --mode protect --ready-after 0`;
const PREVIEW = `${PROTECT_READY} --dry-run`;
const RUN_COPY =
  "import shutil, subprocess; subprocess.run([shutil.copy('/bin/sh', '/tmp/copy'), '-c', 'echo ran'])";
const ALERT = 'ALERTS{alertname="RuntimeEnforcerExecutableDenied", namespace="shop", workload="web"}';

const started = useCluster('other');
const reader = new PageReader(started);

async function untilPrinted(command: string, text: string): Promise<void> {
  await expect.poll(() => reader.type(command), { timeout: STARTS_MS, interval: 3_000 }).toContain(text);
}

/** A reader has days between the steps. The test waits until the reports have arrived instead. */
async function prepareFor(command: string): Promise<void> {
  if (command.includes('--from-violations'))
    await untilPrinted(command.replace('--wait --yes', '--dry-run'), 'seen 4 times');
  if (command === PREVIEW) await untilPrinted(PREVIEW, '1 is ready');
}

/** As the page says, the example needs no week. The reader accepts the entries. */
async function play({ title, parts }: PlayedSection): Promise<void> {
  for (const part of parts) {
    if (typeof part === 'string') continue;
    const command = part.command
      .replace('--ready-after 7d', '--ready-after 0')
      .replace(/--from-violations .*--wait/, '$& --yes');
    await prepareFor(command);
    await reader.play({ title, parts: [{ ...part, command }] });
  }
}

async function deployWebServer(): Promise<void> {
  await reader.type('kubectl apply -f docs/examples/web.yaml');
  await reader.type('kubectl -n shop rollout status deployment/web');
}

beforeAll(async () => {
  const { cluster } = started();
  await reader.prepare();
  // In place of the file that names the pushed images. The page chooses the certificates.
  const dist = join(cluster.user.directory, 'images/dist');
  await mkdir(dist, { recursive: true });
  await rename(await writeTestValues(cluster, { certificates: {} }), join(dist, 'values.yaml'));
  const [values = ''] = await blocksOf('operate/install.md', 'yaml');
  await reader.write('production.yaml', values);
  await deployWebServer();
});

it.each(INSTALLATION)('$title', (section) => reader.play(section));

it.each(PRODUCTION)('Run in production: $title', (section) => play(section));

it("ends with two exported policies, of which only the workload's denies shells and records", async () => {
  await reader.type(`${PLUGIN} policy diff -A -f policies/`, ['No differences found.']);
  expect(await reader.type(`${PLUGIN} export cwp/only-images`)).not.toMatch(/shells|Record|mode: monitor/);
  expect(await reader.type(`${PLUGIN} export deploy-web -n shop`)).toMatch(/shells: Deny/);
});

it('starts over', async () => {
  await reader.type('kubectl delete clusterworkloadpolicies --all');
  await reader.type('kubectl delete namespace shop');
  await rm(join(started().cluster.user.directory, 'policies'), { recursive: true });
  await deployWebServer();
  expect(await reader.type('kubectl get workloadpolicies -n shop -o name')).toBe('');
});

it('has a workload that starts a shell before any text is recorded', async () => {
  const preview = async (): Promise<string> => {
    await reader.type(REQUEST);
    return await reader.type(`${PLUGIN} protect cluster --restrict --dry-run`);
  };
  await expect.poll(preview, { timeout: STARTS_MS, interval: 10_000 }).toContain('violationArguments=Record');
});

it.each(RESTRICTION)('Deny shells in a whole cluster: $title', (section) => play(section));

it('has printed the second and the third command after the first', () => {
  const printed = reader.printed.get(`${PLUGIN} protect cluster --restrict --record`);
  expect(printed).toContain(`${PLUGIN} policy allow only-images --from-violations -A`);
  expect(printed).toContain(`${PLUGIN} protect cluster --mode protect --ready-after 7d`);
});

it('has left nothing to do before the third command', () => {
  expect(reader.printed.get(PREVIEW)).not.toContain('warning: ');
});

it('ends with one policy, which the exported file has, which still records, and with no label or trial', async () => {
  await reader.type(`${PLUGIN} policy diff -A -f policies/`, ['No differences found.']);
  const exported = await reader.type(`${PLUGIN} export -A`);
  expect(exported).toContain('kind: ClusterWorkloadPolicy');
  expect(exported).toContain('violationArguments: Record');
  expect(exported).not.toMatch(/trial|mode: monitor|kind: WorkloadPolicy/);
  expect(await reader.type('kubectl get pods -A -l runtimeenforcer.kubewarden.io/policy -o name')).toBe('');
});

it('has the alert for the denied injection', async () => {
  const prometheus = await scrapeController(started(), { isStack: true });
  onTestFinished(async () => await prometheus.stop());
  await expect
    .poll(async () => await prometheus.query(ALERT), { timeout: STARTS_MS, interval: 1_000 })
    .toMatchObject([{ alertstate: 'firing' }]);
});

it('keeps a workload that was not restarted in monitor mode, and protects it after the restart', async () => {
  await reader.type(`${PLUGIN} unprotect cluster`);
  await reader.type(`${PLUGIN} protect cluster`);
  await reader.type(PROTECT_READY, ['Switched 0 workloads to protect mode, and left 1 in monitor mode.']);
  // The policy only reports the copied program, and `kubectl exec` does not hold the workload back.
  await reader.type(`kubectl -n shop exec deploy/web -- python3 -c "${RUN_COPY}"`, ['ran']);
  await reader.type(`${PLUGIN} policy exceptions -A`, [`…${UNTIL_READY_REASON}…`]);
  await reader.type('kubectl -n shop rollout restart deployment/web');
  await reader.type('kubectl -n shop rollout status deployment/web');
  await untilPrinted(PREVIEW, '1 is ready');
  await reader.type(PROTECT_READY, ['Switched 1 workload to protect mode, and left none in monitor mode.']);
});
