import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { type DocumentBlock, documentBlocks, typedCommands } from '../../harness/checks/document-blocks.ts';
import { type SimulatedNode, startSimulatedNode } from '../../harness/plugin/simulated-node.ts';
import { withoutLikelyUser } from '../../harness/whole-cluster/example-lines.ts';
import { pageSections } from '../../harness/whole-cluster/page-player.ts';
import { missingLine, type PlayedSection } from '../../harness/whole-cluster/played-document.ts';

// The plugin's commands of the manual, with a real controller and a simulated agent. The end-to-end tests add the kernel.

const PLUGIN = 'kubectl runtime-enforcer ';
const WEB = { workloadKind: 'Deployment', workloadName: 'web' } as const;
const LEARNED = ['/usr/bin/dash', '/usr/bin/ls', '/usr/bin/sleep'];
/** What the node reports before the quick start lists violations, by section. */
const REPORTED: Readonly<Record<string, readonly [policy: string, path: string, action: PolicyMode]>> = {
  'Monitor the workload': ['deploy-web', '/usr/bin/id', 'monitor'],
  'Handle the denial': ['deploy-web', '/usr/bin/cat', 'protect'],
};

let node: SimulatedNode;
beforeAll(async () => {
  node = await startSimulatedNode('shop');
  node.loadEveryPolicy();
  await node.learned('web', LEARNED);
});
afterAll(async () => await node.stop());

/** Expects the lines, and that the command succeeds or has a finding that the lines show. */
async function run(command: string, expected: readonly string[] = []): Promise<void> {
  const { code, stdout } = await node.shell.command(`{ ${command}; } 2>&1`, { cwd: node.shell.directory });
  const shown = `$ ${command}\n${stdout}`;
  expect(missingLine(expected, stdout), shown).toBeUndefined();
  expect(/ (explain|proposal review) /.test(command) ? [0, 3] : [0], shown).toContain(code);
}

async function play({ title, parts }: PlayedSection): Promise<void> {
  for (const part of parts) {
    if (typeof part === 'string' || !part.command.startsWith(PLUGIN)) continue;
    const reported = REPORTED[title];
    if (reported !== undefined && part.command.startsWith(`${PLUGIN}violations`))
      await node.violated(reported[0], 'web', reported[1], reported[2], WEB);
    await run(part.command, withoutLikelyUser(part.expected));
  }
}

/** The code blocks of one section of a guide. */
async function blocksOf(guide: string, title: string): Promise<readonly DocumentBlock[]> {
  const page = await readFile(join(REPOSITORY, 'docs/guides', guide), 'utf8');
  return documentBlocks(page.split(/^## /m).find((section) => section.startsWith(`${title}\n`)) ?? '');
}

function yamlOf(blocks: readonly DocumentBlock[]): string {
  return blocks.find(({ language }) => language === 'yaml')?.text ?? expect.fail('the section has no YAML');
}

/** Types the plugin's commands of some blocks for a Deployment, and answers yes. */
async function type(blocks: readonly DocumentBlock[], workload = 'web'): Promise<void> {
  const commands = blocks.flatMap(typedCommands).filter((command) => command.startsWith(PLUGIN));
  expect(commands).not.toEqual([]);
  for (const command of commands)
    await run(command.replaceAll('web', workload) + (command.startsWith(`${PLUGIN}protect`) ? ' --yes' : ''));
}

async function specOf(policy: string): Promise<unknown> {
  return (await node.cluster.get(WORKLOAD_POLICIES, policy))?.['spec'];
}

async function expectModes(mode: PolicyMode): Promise<void> {
  for (const policy of ['deploy-web', 'only-images', 'cluster-policy'])
    expect(await specOf(policy), policy).toMatchObject({ mode });
}

it.each(await pageSections('start/quick-start.md'))('quick start: $title', play);

it('protects a namespace with the policy that the reference shows', async () => {
  await run(`${PLUGIN}protect namespace shop --yes`);
  await run(`${PLUGIN}protect namespace shop --mode protect --yes`);
  const blocks = await blocksOf('../reference/scopes.md', 'The policies of a container');
  const { spec } = parse(yamlOf(blocks)) as { spec: object };
  expect(await specOf('only-images')).toMatchObject({ ...spec, mode: 'protect' });
});

it('breaks glass at all three scopes', async () => {
  await expectModes('protect');
  for (const section of await pageSections('operate/break-glass.md')) await play(section);
  await expectModes('protect');
  // The first two commands fail after their change, because another policy still denies.
  const toMonitor = (scope: string): string => `${PLUGIN}unprotect ${scope} --mode monitor --yes`;
  await run(['deploy/web -n shop', 'namespace shop', 'cluster'].map(toMonitor).join(' || '));
  await expectModes('monitor');
});

describe('the guide to learning', async () => {
  const byProtect = await blocksOf('learn-a-policy.md', 'Review, monitor, protect');
  const byGit = await blocksOf('learn-a-policy.md', 'With manifests in git');

  it('gives the same rules with promote as with the exported file and the label', async () => {
    for (const name of ['first', 'second']) await node.learned(name, LEARNED);
    await type(byProtect, 'first');
    await type(byGit, 'second');
    const patch = JSON.stringify(parse(yamlOf(byGit).replace('web', 'second')));
    await run(`kubectl patch deployment second -p '${patch}'`);
    await run('kubectl rollout status deployment/second --timeout=2m');
    await run('kubectl apply -f policy.yaml');
    const monitored = { ...((await specOf('deploy-first')) as object), mode: 'monitor' };
    expect(monitored).toMatchObject({ rulesByContainer: { app: { executables: { drift: 'Deny' } } } });
    expect(await specOf('deploy-second')).toEqual(monitored);
    await run(`${PLUGIN}workloads --policy deploy-second`, ['…second…deploy-second…']);
  });
});

it('protects the cluster again, and accepts the policy that the reference shows', async () => {
  await type(await blocksOf('change-a-cluster-policy.md', 'Protect all workloads at once'));
  const policy = yamlOf(await blocksOf('../reference/scopes.md', 'Cluster policies'));
  await writeFile(join(node.shell.directory, 'cluster.yaml'), policy);
  await run('kubectl apply --dry-run=server -f cluster.yaml');
});
