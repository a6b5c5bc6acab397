// The files that a team keeps in git, and the steps of the manual that write them.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { expect } from 'vitest';
import { parseDocument } from 'yaml';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { documentBlocks, typedCommands } from '../../harness/checks/document-blocks.ts';
import { watchStoredVersions } from '../../harness/control-plane/stored-versions.ts';
import type { ClusterContents } from '../../harness/plugin/cluster-contents.ts';
import type { PluginRunner } from '../../harness/plugin/plugin-runner.ts';

export const PLUGIN = 'kubectl runtime-enforcer';
const LEARNED = ['/app/server', '/usr/bin/curl', '/usr/bin/wget'];

/** Runs a command line in the shell's directory. It must succeed. Returns its standard output. */
export async function succeed(shell: PluginRunner, command: string): Promise<string> {
  const { code, stdout, stderr } = await shell.command(command, { cwd: shell.directory });
  expect(code, `${command}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

/** The code blocks of one section of the manual. */
export async function readSection(page: string, title: string) {
  const text = await readFile(join(REPOSITORY, 'docs', page), 'utf8');
  const section = text.split(/^## /m).find((each) => each.startsWith(`${title}\n`));
  return documentBlocks(section ?? expect.fail(`${page} has no section ${title}`));
}

/** @param container replaces fields of its only container */
export function toDeployment(name: string, policy?: string, container: object = {}): string {
  const labels = { app: name, [POLICY_LABEL]: policy };
  const containers = [{ name: 'app', image: 'app:1', ...container }];
  return JSON.stringify({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name, namespace: 'shop' },
    spec: {
      selector: { matchLabels: { app: name } },
      template: { metadata: { labels }, spec: { containers } },
    },
  });
}

/** Creates the proposal of a Deployment, as an agent would. */
export async function learn(shop: ClusterContents, name: string): Promise<void> {
  const ownerReferences = [{ apiVersion: '', kind: 'Deployment', name, uid: '' }];
  await shop.proposal(`deploy-${name}`, { app: LEARNED }, { metadata: { ownerReferences } });
}

/** Types the commands of the guide for a Deployment, and returns the file that they write. */
export async function exportAsTheGuideSays(shell: PluginRunner, name: string): Promise<string> {
  const blocks = await readSection('guides/learn-a-policy.md', 'With manifests in git');
  for (const command of blocks.flatMap(typedCommands)) await succeed(shell, command.replaceAll('web', name));
  return await readFile(join(shell.directory, 'policy.yaml'), 'utf8');
}

export function withoutPath(file: string, path: string): string {
  expect(file).toContain(`- ${path}\n`);
  return file.replace(new RegExp(` *- ${path}\n`), '');
}

/** Removes the setting `drift` from the rules of the policy's container. */
export function withoutDrift(file: string): string {
  const document = parseDocument(file);
  expect(document.deleteIn(['spec', 'rulesByContainer', 'app', 'executables', 'drift'])).toBe(true);
  return document.toString();
}

export async function readDrift(shell: PluginRunner, name: string): Promise<string> {
  const field = '{.spec.rulesByContainer.app.executables.drift}';
  return await succeed(shell, `kubectl get wp ${name} -n shop -o 'jsonpath=${field}'`);
}

/** The mode of a stored policy, and the allow-list of its container. */
export async function readPolicy(shell: PluginRunner, name: string): Promise<string> {
  const fields = '{.spec.mode} {.spec.rulesByContainer.app.executables.allowed[*]}';
  return await succeed(shell, `kubectl get wp ${name} -n shop -o 'jsonpath=${fields}'`);
}

/** Runs `work`, and returns the distinct allow-lists that the policy's container has had meanwhile, in their order. */
export async function watchAllowList(
  client: ApiClient,
  name: string,
  work: () => Promise<unknown>,
): Promise<string[]> {
  const versions = await watchStoredVersions(client, { namespace: 'shop', name }, work);
  const lists = versions.map(({ spec }) => {
    const { rulesByContainer } = spec as {
      rulesByContainer: { app: { executables: { allowed: string[] } } };
    };
    return rulesByContainer.app.executables.allowed.join(' ');
  });
  return lists.filter((list, index) => list !== lists[index - 1]);
}
