// Follows the README and the guides on one cluster, as a reader does. A command that differs from its page fails its
// section, and the other commands still run.

import { assert, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { pageSections } from '../../harness/whole-cluster/page-player.ts';
import type { PlayedCommand } from '../../harness/whole-cluster/played-document.ts';
import { blocksOf, PageReader } from './page-reader.ts';

const PROTECT_CLUSTER = 'kubectl runtime-enforcer protect cluster --mode protect';

const started = useCluster('other');
const reader = new PageReader(started);

beforeAll(async () => {
  await reader.prepare();
  await install(started().cluster, { telemetry: { collectorStrategy: 'none' } });
});

/** Leaves the installation without policies and workloads. */
async function startOver(): Promise<void> {
  await reader.type('kubectl delete clusterworkloadpolicies --all');
  await reader.type('kubectl delete pods --field-selector metadata.name=tools --grace-period=1');
  await reader.type('kubectl delete namespace shop --ignore-not-found');
}

/**
 * Adapts a row of `proposal review` to this cluster, where earlier pages have used the workload, and where the image has
 * Python in another directory. test/features/first-policy.test.ts compares the whole rows.
 */
function toReviewRow(line: string): string {
  return line.replace(/^app .* entrypoint .* (\S+)$/, 'app …entrypoint… $1').replace('/usr/local/bin/', '…/');
}

/** The pages show no output of `policy ack`, because the IDs in it vary. `words` are a part of that command. */
function expectAcknowledged(words: string): void {
  const [, printed] = [...reader.printed].find(([command]) => command.includes(words)) ?? [];
  expect(printed).toContain('Successfully acknowledged');
}

/** Has `kubectl exec` of a program denied by the allow-list of `web`, and waits for the violation. */
async function causeDenial(path: string): Promise<void> {
  await reader.type(`kubectl -n shop exec deployment/web -- ${path}`, [
    `exec ${path}: operation not permitted`,
  ]);
  await reader.type('kubectl runtime-enforcer violations deploy-web -n shop', [
    `deploy-web … protect … ${path}`,
  ]);
}

describe('README', async () => {
  it.each(await pageSections('../README.md'))('$title', (section) => reader.play(section));

  it('has the alert in a Prometheus with the selectors of kube-prometheus-stack', async () => {
    await reader.type('kubectl -n runtime-enforcer get prometheusrules -o name', ['prometheusrule…']);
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
    await reader.type('kubectl apply -f docs/examples/web.yaml');
    await reader.type('kubectl -n shop rollout status deployment/web');
  });

  describe('change a cluster policy', async () => {
    const alternatives = await pageSections('guides/change-a-cluster-policy.md');
    const afterTrial = alternatives.findIndex(({ title }) => title === 'Take the protection back');
    assert(afterTrial > 0);
    it.each(alternatives.slice(0, afterTrial))('$title', (section) => reader.play(section));

    it('serves a name and denies an injection once the trial is adopted', async () => {
      const server = '/api/v1/namespaces/shop/services/web:8080/proxy';
      await reader.type(`kubectl get --raw '${server}/world'`, ['Hello world']);
      await reader.type(`kubectl get --raw '${server}/world;id'`, [
        "[Errno 1] Operation not permitted: '/bin/sh'",
      ]);
    });

    it.each(alternatives.slice(afterTrial))('$title', (section) => reader.play(section));
    it('protects one namespace, and takes that back', async () => {
      await reader.type('kubectl runtime-enforcer protect namespace shop', [
        'Monitor mode denies nothing yet: it only reports violations.',
      ]);
      await reader.type('kubectl runtime-enforcer protect namespace shop --mode protect', [
        'Successfully updated WorkloadPolicy "only-images" in namespace "shop" in "protect" mode.',
      ]);
      await reader.type('kubectl runtime-enforcer unprotect namespace shop --yes');
    });
  });

  describe('require policies', async () => {
    it.each(await pageSections('guides/require-policies.md'))('$title', (section) => reader.play(section));
  });

  describe('alert a team', async () => {
    beforeAll(async () => await reader.type(PROTECT_CLUSTER));
    // A reader waits for the chat message before acknowledging. The test waits for the stored violation instead.
    const stored: PlayedCommand = {
      command: 'kubectl runtime-enforcer explain deploy/web /tmp/miner -n shop',
      expected: [
        'Denied: /tmp/miner does not start, and is reported as a violation.',
        'File: created in the container (Created)',
      ],
    };
    it.each(await pageSections('guides/alert-a-team.md'))('$title', ({ title, parts }) =>
      reader.play({
        title,
        parts: parts.flatMap((part) =>
          typeof part !== 'string' && part.command.includes(' policy ack ') ? [stored, part] : [part],
        ),
      }),
    );

    it('has acknowledged the violation', () => expectAcknowledged('--reason test'));

    it('has objects that the API server accepts', async () => {
      const blocks = await blocksOf('guides/alert-a-team.md', 'yaml');
      await reader.write(
        'alerts.yaml',
        blocks.filter((text) => text.startsWith('apiVersion:')).join('---\n'),
      );
      await reader.type('kubectl apply --validate=strict --dry-run=server -f alerts.yaml', [
        '…-pager created…',
      ]);
    });
  });

  describe('learn a policy', async () => {
    beforeAll(async () => {
      // Both contexts name the one cluster.
      for (const context of ['staging', 'production'])
        await reader.type(`kubectl config set-context ${context} --cluster=test --user=admin`);
    });
    const sections = await pageSections('guides/learn-a-policy.md');
    const review = sections[0]?.parts.find((part) => typeof part !== 'string');
    assert(review);
    it.each(sections)('$title', ({ title, parts }) => {
      const commands = parts.filter((part) => typeof part !== 'string');
      // The guide shows the review only once, but the later sections need the new proposal to be complete.
      if (title === 'Learn a workload again') commands.push(review);
      return reader.play({
        title,
        parts: commands.map(({ command, expected }) => ({ command, expected: expected.map(toReviewRow) })),
      });
    });

    it('has shown the application to the debug container', async () => {
      await reader.type('kubectl -n shop logs deployment/web -c debug', ['…python3 /app/server.py']);
    });
  });

  describe('allow programs, and acknowledge a violation', async () => {
    // The suite `alerts` plays the other sections of "Respond to a denial", which need a cluster policy that denies shells.
    const responses = await pageSections('guides/respond-to-a-denial.md');
    const acknowledgement = responses.find(({ title }) => title === 'Acknowledge a violation');
    assert(acknowledgement);
    const sections = (await pageSections('guides/allow-programs.md')).toSpliced(1, 0, acknowledgement);
    // These sections show only the command that resolves a violation.
    const deniedBefore = new Map([
      ['Acknowledge a violation', '/usr/bin/cat'],
      ['Allow many programs at once', '/usr/bin/ls'],
    ]);
    it.each(sections)('$title', async (section) => {
      const path = deniedBefore.get(section.title);
      if (path !== undefined) await causeDenial(path);
      await reader.play(section);
    });
    it('has acknowledged the violation', () => expectAcknowledged('incident 4711'));
  });

  describe('known software', async () => {
    it.each(await pageSections('guides/known-software.md'))('$title', (section) => reader.play(section));
  });
});
