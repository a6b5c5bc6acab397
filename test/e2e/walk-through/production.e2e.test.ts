// Follows "Run in production" on a cluster that has a workload, and nothing of the product.

import { mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { writeTestValues } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { pageSections } from '../../harness/whole-cluster/page-player.ts';
import type { PlayedSection } from '../../harness/whole-cluster/played-document.ts';
import { blocksOf, PageReader } from './page-reader.ts';

const PAGE = 'guides/production.md';
const SECTIONS = await pageSections(PAGE);
const PLUGIN = 'kubectl runtime-enforcer';
const REQUEST = 'kubectl get --raw /api/v1/namespaces/shop/services/web:8080/proxy/Rome';
const ALERT = 'ALERTS{alertname="RuntimeEnforcerExecutableDenied", namespace="shop", workload="web"}';

const started = useCluster('other');
const reader = new PageReader(started);

/** As on a cluster in use, the application starts a shell between the creation of the policy and the recording. */
function withEarlyRequest({ title, parts }: PlayedSection): PlayedSection {
  const request = { command: REQUEST, expected: ['Hello Rome'] };
  const isRecording = (part: PlayedSection['parts'][number]): boolean =>
    typeof part !== 'string' && part.command.includes('violationArguments=Record');
  return { title, parts: parts.flatMap((part) => (isRecording(part) ? [request, part] : [part])) };
}

beforeAll(async () => {
  const { cluster } = started();
  await reader.prepare();
  // In place of the file that names the pushed images. The page chooses the certificates.
  const dist = join(cluster.user.directory, 'images/dist');
  await mkdir(dist, { recursive: true });
  await rename(await writeTestValues(cluster, { certificates: {} }), join(dist, 'values.yaml'));
  const [values = ''] = await blocksOf(PAGE, 'yaml');
  await reader.write('production.yaml', values);
  await reader.type('kubectl apply -f docs/examples/web.yaml');
  await reader.type('kubectl -n shop rollout status deployment/web');
});

it.each(SECTIONS.slice(0, 1))('$title', (section) => reader.play(section));

it('has a workload that starts a shell before any text is recorded', async () => {
  const preview = async (): Promise<string> => {
    await reader.type(REQUEST);
    return await reader.type(`${PLUGIN} protect cluster --restrict --dry-run`);
  };
  await expect.poll(preview, { timeout: STARTS_MS, interval: 10_000 }).toContain('violationArguments=Record');
});

it.each(SECTIONS.slice(1))('$title', (section) => reader.play(withEarlyRequest(section)));

it('has changed the policy only with commands that the plugin has printed', () => {
  const printed = [...reader.printed.values()].join('\n');
  const changes = [...reader.printed.keys()].filter((command) => command.startsWith(`${PLUGIN} policy set `));
  expect(changes.length).toBeGreaterThan(1);
  for (const command of changes) expect(printed).toContain(command.replace(' --wait', ''));
});

it('has left nothing to do before the switch', () => {
  const preview = reader.printed.get(`${PLUGIN} protect cluster --mode protect --dry-run`);
  // An acknowledgement allows nothing, so the start from before the recording is still listed.
  expect(preview?.match(/^warning: .*/gm)).toEqual([expect.stringContaining('protect mode denies these')]);
  expect(preview).toContain('seen 1 time); a start whose text was not recorded may fit the listed texts');
});

it('ends with one policy, which the exported file has, and with no label, trial or recording', async () => {
  await reader.type(`${PLUGIN} policy diff -A -f policies/`, ['No differences found.']);
  const exported = await reader.type(`${PLUGIN} export -A`);
  expect(exported).toContain('kind: ClusterWorkloadPolicy');
  expect(exported).not.toMatch(/trial|violationArguments|kind: WorkloadPolicy/);
  expect(await reader.type('kubectl get pods -A -l runtimeenforcer.kubewarden.io/policy -o name')).toBe('');
});

it('has the alert for the denied injection', async () => {
  const prometheus = await scrapeController(started(), { isStack: true });
  onTestFinished(async () => await prometheus.stop());
  await expect
    .poll(async () => await prometheus.query(ALERT), { timeout: STARTS_MS, interval: 1_000 })
    .toMatchObject([{ alertstate: 'firing' }]);
});
