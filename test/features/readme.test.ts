// Plays the plugin's commands of the README and of the quick start on the cluster in memory, and compares the output and
// the YAML with those pages. The suites walk-through and faults play the two pages on a real kernel.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { policyOf } from '@runtime-enforcer/kubectl-plugin/cluster/objects';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { documentBlocks } from '../harness/checks/document-blocks.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { withoutLikelyUser } from '../harness/whole-cluster/example-lines.ts';
import { missingLine, parseSections, type PlayedCommand } from '../harness/whole-cluster/played-document.ts';
import { MINER, shell } from './rounds/scene.ts';

type Cluster = Awaited<ReturnType<typeof startCluster>>;

const PLUGIN = 'kubectl runtime-enforcer ';
const README = readFileSync(join(REPOSITORY, 'README.md'), 'utf8');
const QUICK_START = readFileSync(join(REPOSITORY, 'docs/start/quick-start.md'), 'utf8');

/** Returns the commands below the headings of the second level. */
function commandsOf(page: string): PlayedCommand[] {
  return parseSections(page)
    .flatMap(({ parts }) => parts)
    .filter((part) => typeof part !== 'string');
}

function blocksOf(page: string, language: string): string[] {
  return documentBlocks(page)
    .filter((block) => block.language === language)
    .map(({ text }) => text);
}

/** Runs a command of the plugin, expects the lines that the page shows, and returns the exit code. */
async function play(cluster: Cluster, { command, expected }: PlayedCommand): Promise<number> {
  await cluster.untilQuiet();
  const { code, stdout, stderr } = await cluster.tryRun(command.slice(PLUGIN.length));
  expect(
    missingLine(withoutLikelyUser(expected), stdout, stderr),
    `$ ${command}\n${stdout}${stderr}`,
  ).toBeUndefined();
  return code;
}

/** Expects that the page's first YAML block shows the stored policy, which may have defaults beside. */
async function expectShownPolicy(cluster: Cluster, page: string): Promise<void> {
  const shown = parse(blocksOf(page, 'yaml')[0] ?? '') as KubeObject;
  const exported = parse(await cluster.run('export deploy-web -n shop')) as KubeObject;
  expect(exported).toMatchObject(shown);
  expect(policyOf(exported).spec).toEqual(policyOf(shown).spec);
}

/** Expects that the page's second YAML block shows the label of the workload's pod. */
function expectShownLabel(page: string): void {
  const labels = { [POLICY_LABEL]: 'deploy-web' };
  expect(parse(blocksOf(page, 'yaml')[1] ?? '')).toEqual({ spec: { template: { metadata: { labels } } } });
}

async function playReadme(cluster: Cluster): Promise<void> {
  const web = await cluster.deploy('web', { containers: [{ name: 'app', image: 'python:3.13-slim' }] });
  const codes: number[] = [];
  for (const each of commandsOf(README))
    if (each.command.startsWith(PLUGIN)) codes.push(await play(cluster, each));
  expect(codes).toEqual([0, 0, 0, 0]);
  await expectShownPolicy(cluster, README);
  await cluster.untilQuiet();
  const starts = [shell('echo Hello world'), shell('echo Hello world;id'), MINER];
  expect(starts.map((start) => web.exec(...start))).toEqual(['allowed', 'denied', 'denied']);
}

it("shows on the README's first screen only commands and lines that a section plays", () => {
  const [introduction = ''] = README.split(/^## /m);
  const shown = commandsOf(`## Introduction\n${introduction}`);
  expect(shown.at(-1)?.expected.join()).toContain('Operation not permitted');
  for (const { command, expected } of shown) {
    const played = commandsOf(README).find((each) => each.command === command);
    expect(played?.expected, command).toEqual(expect.arrayContaining([...expected]));
  }
});

it.each(['README.md', 'docs/operate/install.md'])(
  '%s checks the nodes with the image of this version',
  (page) => {
    expect(readFileSync(join(REPOSITORY, page), 'utf8')).toContain(
      `doctor --nodes --image "$REGISTRY/agent:${PRODUCT_VERSION}"`,
    );
  },
);

it("prints the README's lines, and writes its policy", async () => {
  await playReadme(await startCluster({ learning: true }));
});

it("prints the README's lines also on the cluster that the demo on kind has protected", async () => {
  const cluster = await startCluster({ learning: true });
  const tools = await cluster.deploy('tools');
  await cluster.run('protect cluster --mode protect --yes');
  tools.exec('/tmp/miner', { fileState: 'Created' });
  await playReadme(cluster);
});

it("prints the quick start's lines, writes its policy, and raises and ends its alert", async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web', {
    containers: [{ name: 'app', image: 'debian:stable-slim', command: ['/usr/bin/dash'] }],
  });
  for (const path of ['/usr/bin/ls', '/usr/bin/sleep', '/usr/bin/ls', '/usr/bin/sleep']) web.exec(path);

  const codes: number[] = [];
  for (const each of commandsOf(QUICK_START)) {
    const { command } = each;
    if (command.endsWith(' -- id -u')) web.exec('/usr/bin/id');
    if (command.includes(" -- sh -c '/usr/bin/cat ")) web.exec('/usr/bin/cat');
    if (command.includes(' rollout restart ')) await web.rollOut();
    if (!command.startsWith(PLUGIN)) continue;

    codes.push(await play(cluster, each));
    if (command.startsWith(`${PLUGIN}bind `)) {
      await expectShownPolicy(cluster, QUICK_START);
      expectShownLabel(QUICK_START);
    }
    if (command.startsWith(`${PLUGIN}explain `))
      expect(await cluster.alerts()).toMatchObject([
        { workload: 'web', executable: '/usr/bin/cat', outcome: 'denied' },
      ]);
    if (command.startsWith(`${PLUGIN}policy ack `)) {
      await cluster.untilQuiet();
      expect(await cluster.alerts()).toEqual([]);
    }
  }
  // `proposal review` exits with 3 because of its warning, and `explain` because the program is denied.
  expect(codes).toEqual([3, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0]);
});

it('continues the quick start with the next steps that the review and the promotion print', () => {
  const session = commandsOf(QUICK_START).filter(({ command }) => command.startsWith(PLUGIN));
  for (const index of [0, 1]) {
    const step = session[index]?.expected.at(-1)?.replace(/.*: (?=kubectl )/, '');
    expect(session[index + 1]?.command).toContain(step);
  }
});
