// Follows the README and the guides on one cluster, as a reader does. A command that differs from its page fails its
// section, and the other commands still run.

import { readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { documentBlocks } from '../../harness/checks/document-blocks.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { pageSections, playCommand } from '../../harness/whole-cluster/page-player.ts';
import type { PlayedSection } from '../../harness/whole-cluster/played-document.ts';

/** The cluster has no registry, so the node has stand-ins under the names that the pages use. */
const STAND_INS = {
  'docker.io/library/busybox:stable': TOOLBOX_IMAGE,
  'docker.io/library/python:3.13-slim': 'test.local/python:1',
};
const ASKS = /^kubectl runtime-enforcer (protect|unprotect|policy ack) (?!.*--yes)/;
const PROTECT_CLUSTER = 'kubectl runtime-enforcer protect cluster --mode protect';

const started = useCluster('other');

beforeAll(async () => {
  const { cluster } = started();
  for (const name of ['charts', 'docs'])
    await symlink(join(REPOSITORY, name), join(cluster.user.directory, name));
  for (const [name, image] of Object.entries(STAND_INS))
    await cluster.node.read('ctr', '-n', 'k8s.io', 'images', 'tag', image, name);
  await installForeignResources(cluster.plane.admin.client, printProgress);
  await install(cluster, { telemetry: { collectorStrategy: 'none' } });
});

/** A reader answers the question on a terminal. */
function withAnswer(command: string): string {
  return ASKS.test(command) ? `${command} --yes` : command;
}

async function type(command: string, expected: readonly string[] = []): Promise<void> {
  const { cluster } = started();
  const printed = await playCommand(
    cluster,
    { command: withAnswer(command), expected },
    cluster.user.directory,
  );
  await note(`$ ${command}\n${printed}`);
}

async function play({ parts }: PlayedSection): Promise<void> {
  for (const part of parts) {
    if (typeof part === 'string') continue;
    // A rejection would be reported with its first words only.
    await type(part.command, part.expected).catch((error: unknown) =>
      expect.soft(error, String(error)).toBeUndefined(),
    );
  }
}

/** The texts of the code blocks of a page in `docs`. */
async function blocksOf(page: string, language: string): Promise<string[]> {
  const blocks = documentBlocks(await readFile(join(REPOSITORY, 'docs', page), 'utf8'));
  return blocks.filter((block) => block.language === language).map(({ text }) => text);
}

async function write(file: string, text: string): Promise<void> {
  await writeFile(join(started().cluster.user.directory, file), text);
}

/** Leaves the installation without policies and workloads. */
async function startOver(): Promise<void> {
  await type('kubectl delete clusterworkloadpolicies --all');
  await type('kubectl delete pods -n shop --field-selector metadata.name=tools --grace-period=1');
  await type('kubectl delete namespace shop --ignore-not-found');
}

describe('README', async () => {
  it.each(await pageSections('../README.md'))('$title', play);

  it('has the alert in a Prometheus with the selectors of kube-prometheus-stack', async () => {
    await type('kubectl -n runtime-enforcer get prometheusrules -o name', ['prometheusrule…']);
    const [query = ''] = await blocksOf('../README.md', 'promql');
    const prometheus = await scrapeController(started(), { isStack: true });
    onTestFinished(async () => await prometheus.stop());
    await expect
      .poll(async () => await prometheus.query(query), { timeout: STARTS_MS, interval: 1_000 })
      .toMatchObject([{ alertstate: 'firing' }]);
  });
});

describe('guides', () => {
  beforeAll(async () => {
    await startOver();
    await type('kubectl apply -f docs/examples/web.yaml');
    await type('kubectl -n shop rollout status deployment/web');
  });

  describe('protect a cluster', async () => {
    it.each(await pageSections('guides/protect-a-cluster.md'))('$title', play);
    it('takes the protection of the namespace back', async () => {
      await type('kubectl runtime-enforcer unprotect namespace shop');
    });
  });

  describe('require policies', async () => {
    it.each(await pageSections('guides/require-policies.md'))('$title', play);
  });

  describe('alert a team', async () => {
    beforeAll(async () => await type(PROTECT_CLUSTER));
    it.each(await pageSections('guides/alert-a-team.md'))('$title', play);

    it('has objects that the API server accepts', async () => {
      const blocks = await blocksOf('guides/alert-a-team.md', 'yaml');
      await write('alerts.yaml', blocks.filter((text) => text.startsWith('apiVersion:')).join('---\n'));
      await type('kubectl apply --validate=strict --dry-run=server -f alerts.yaml', ['…-pager created…']);
    });
  });

  describe('learn a policy', async () => {
    it.each(await pageSections('guides/learn-a-policy.md'))('$title', play);
  });

  describe('resolve violations', async () => {
    it.each(await pageSections('guides/resolve-violations.md'))('$title', play);
  });

  describe('known software', async () => {
    it.each(await pageSections('guides/known-software.md'))('$title', play);
  });

  describe('production', async () => {
    beforeAll(async () => {
      const [values = ''] = await blocksOf('guides/production.md', 'yaml');
      await write('production.yaml', values);
      // Both contexts name the one cluster.
      for (const context of ['staging', 'production'])
        await type(`kubectl config set-context ${context} --cluster=test --user=admin`);
    });
    it.each(await pageSections('guides/production.md'))('$title', play);
  });
});
