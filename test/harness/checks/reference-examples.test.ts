// Replays the examples of the reference pages with the plugin. Each block starts from the same example cluster.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { createTerminal, type Terminal } from '@runtime-enforcer/kubectl-plugin/base/terminal';
import { reportError } from '@runtime-enforcer/kubectl-plugin/base/error-text';
import { runProgram } from '@runtime-enforcer/kubectl-plugin/cli/program';
import { ROOT } from '@runtime-enforcer/kubectl-plugin/cli/root-command';
import type { FakeCluster } from '@runtime-enforcer/kubectl-plugin/testing/fake-cluster';
import { examplePolicy } from '@runtime-enforcer/kubectl-plugin/testing/image-example';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { toPlainText } from '../../../kubectl-plugin/src/base/line.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { createExampleShop, EXAMPLE_TIME, writeExampleFiles } from '../plugin/example-shop.ts';
import { missingLine, parseSections, type PlayedCommand } from '../whole-cluster/played-document.ts';
import { type DocumentBlock, documentBlocks } from './document-blocks.ts';
import { ClusterReader } from '../../../kubectl-plugin/src/cluster/cluster-reader.ts';

const PLUGIN = 'kubectl runtime-enforcer ';
const PAGES = [
  'operate/migrate.md',
  'operate/upgrade.md',
  'reference/agent.md',
  'reference/commands.md',
  'reference/exec-decision.md',
  'reference/scopes.md',
  'reference/security.md',
  'reference/shell-commands.md',
  'reference/status.md',
  'runbooks.md',
];

beforeAll(() => void vi.setSystemTime(EXAMPLE_TIME));
afterAll(() => void vi.useRealTimers());

function readBlocks(page: string): readonly DocumentBlock[] {
  const blocks = documentBlocks(readFileSync(join(REPOSITORY, 'docs', page), 'utf8'));
  return blocks.filter(({ notRun }) => notRun === undefined);
}

function parseCommands(block: string): PlayedCommand[] {
  const sections = parseSections(['## Example', '```console', `${block}\`\`\``].join('\n'));
  return sections.flatMap(({ parts }) => parts).filter((part) => typeof part !== 'string');
}

/** Splits a command as a shell does, and finds the files that it names in `directory`. */
function toArguments(command: string, directory: string): string[] {
  const quoted = command.slice(PLUGIN.length).match(/(?:[^\s']|'[^']*')+/g) ?? [];
  const words = quoted.map((word) => word.replaceAll("'", ''));
  return words.map((word) => (existsSync(join(directory, word)) ? join(directory, word) : word));
}

/** Returns both output streams, in the order in which a terminal shows them. */
async function runPlugin({ api }: FakeCluster, args: readonly string[]): Promise<string> {
  let output = '';
  const terminal: Terminal = {
    ...createTerminal(),
    screen: undefined,
    interactive: false,
    write: (text) => void (output += text),
    note: (text) => void (output += `${toPlainText(text)}\n`),
  };
  const connection = {
    client: api.client,
    reader: new ClusterReader(api.client),
    namespace: 'shop',
    close: async () => await Promise.resolve(),
  };
  try {
    await runProgram(ROOT, args, terminal, (flags) => ({
      terminal,
      flags,
      interruption: () => new AbortController().signal,
      now: () => new Date(),
      connect: async () => await Promise.resolve(connection),
    }));
  } catch (error) {
    terminal.note(reportError(error).text);
  }
  return output;
}

describe.each(PAGES)('%s', (page) => {
  const blocks = readBlocks(page);
  const sessions = blocks.filter(({ language }) => language === 'console');

  it('shows what the plugin prints', { timeout: 60_000 }, async () => {
    expect(sessions).not.toEqual([]);
    const directory = await writeExampleFiles();
    const policyTest = blocks.find(({ text }) => text.includes('kind: PolicyTest'));
    if (policyTest !== undefined) writeFileSync(join(directory, 'web-test.yaml'), policyTest.text);
    for (const { text } of sessions) {
      const cluster = createExampleShop();
      for (const { command, expected } of parseCommands(text)) {
        expect(command.startsWith(PLUGIN), command).toBe(true);
        const printed = await runPlugin(cluster, toArguments(command, directory));
        const output = printed.replaceAll(`${directory}/`, '');
        expect.soft(missingLine(expected, output), `$ ${command}\n${output}`).toBeUndefined();
      }
    }
  });
});

it('has only rules that are valid and cause no warning', () => {
  const examples = PAGES.flatMap(readBlocks).filter(({ text }) => text.startsWith('executables:'));
  expect(examples.length).toBeGreaterThan(3);
  for (const { text } of examples) {
    const { executables } = parse(text) as { executables: Record<string, unknown> };
    const policy = parseWorkloadPolicy(examplePolicy(executables, {}, { namespace: 'shop' }));
    expect(policy.ok ? [...pathWarnings(policy.value.spec)] : policy, text).toEqual([]);
  }
});
