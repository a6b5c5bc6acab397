// Follows "Installation" and "Run in production" on a cluster that has a workload, and nothing of the product.

import { mkdir, rename } from 'node:fs/promises';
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
import { readProductionGuide } from './production-guide.ts';

const INSTALLATION = await pageSections('operate/install.md');
const { procedure: SECTIONS } = await readProductionGuide();
const PLUGIN = 'kubectl runtime-enforcer';
const REQUEST = 'kubectl get --raw /api/v1/namespaces/shop/services/web:8080/proxy/Rome';
const PREVIEW = `${PLUGIN} protect cluster --mode protect --ready-after 0 --dry-run`;
const RUN_COPY =
  "import shutil, subprocess; subprocess.run([shutil.copy('/bin/sh', '/tmp/copy'), '-c', 'echo ran'])";
const ALERT = 'ALERTS{alertname="RuntimeEnforcerExecutableDenied", namespace="shop", workload="web"}';

const started = useCluster('other');
const reader = new PageReader(started);

async function untilPrinted(command: string, text: string): Promise<void> {
  await expect.poll(() => reader.type(command), { timeout: STARTS_MS, interval: 3_000 }).toContain(text);
}

/** What happens on a cluster in use before the reader types a command. */
async function prepareFor(title: string, command: string): Promise<void> {
  if (command.includes('violationArguments=Record')) await reader.type(REQUEST, ['Hello Rome']);
  if (command.endsWith('--from-violations -A --dry-run')) await untilPrinted(command, 'seen 4 times');
  if (command.includes('rollout restart')) {
    // The workload waits, so its policy only reports. A session does not hold it back.
    const dropped = `kubectl -n shop exec deploy/web -- python3 -c "${RUN_COPY}"`;
    await reader.type(dropped, ['ran']);
    await reader.type(`${PLUGIN} policy exceptions -A`, [`…${UNTIL_READY_REASON}…`]);
  }
  if (title === 'Bring in the rest' && command.includes('--ready-after'))
    await untilPrinted(PREVIEW, '1 is ready');
}

/** As the page says, the example needs no week. The reader accepts the entries. */
async function play({ title, parts }: PlayedSection): Promise<void> {
  for (const part of parts) {
    if (typeof part === 'string') continue;
    const command = part.command
      .replace('--ready-after 7d', '--ready-after 0')
      .replace('--from-violations -A --wait', '$& --yes');
    await prepareFor(title, command);
    await reader.play({ title, parts: [{ ...part, command }] });
  }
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
  await reader.type('kubectl apply -f docs/examples/web.yaml');
  await reader.type('kubectl -n shop rollout status deployment/web');
});

it.each(INSTALLATION)('$title', (section) => reader.play(section));

it('has a workload that starts a shell before any text is recorded', async () => {
  const preview = async (): Promise<string> => {
    await reader.type(REQUEST);
    return await reader.type(`${PLUGIN} protect cluster --restrict --dry-run`);
  };
  await expect.poll(preview, { timeout: STARTS_MS, interval: 10_000 }).toContain('violationArguments=Record');
});

it.each(SECTIONS)('$title', (section) => play(section));

it('has started the recording with a command that the plugin has printed', () => {
  const printed = [...reader.printed.values()].join('\n');
  const changes = [...reader.printed.keys()].filter((command) =>
    command.includes('violationArguments=Record'),
  );
  expect(changes).toHaveLength(1);
  for (const command of changes) expect(printed).toContain(command.replace(' --wait', ''));
});

it('has left nothing to do before the second round, and has noted the start from before the recording', () => {
  const preview = reader.printed.get(PREVIEW);
  expect(preview).not.toContain('warning: ');
  expect(preview).toContain(
    'Deployment shop/web: the workload started a shell whose command was not recorded',
  );
});

it('ends with one policy, which the exported file has, and with no label, trial or recording', async () => {
  await reader.type(`${PLUGIN} policy diff -A -f policies/`, ['No differences found.']);
  const exported = await reader.type(`${PLUGIN} export -A`);
  expect(exported).toContain('kind: ClusterWorkloadPolicy');
  expect(exported).not.toMatch(/trial|violationArguments|mode: monitor|kind: WorkloadPolicy/);
  expect(await reader.type('kubectl get pods -A -l runtimeenforcer.kubewarden.io/policy -o name')).toBe('');
});

it('has the alert for the denied injection', async () => {
  const prometheus = await scrapeController(started(), { isStack: true });
  onTestFinished(async () => await prometheus.stop());
  await expect
    .poll(async () => await prometheus.query(ALERT), { timeout: STARTS_MS, interval: 1_000 })
    .toMatchObject([{ alertstate: 'firing' }]);
});
