// The README's session with the plugin, and its whole output in the quick start, line by line. The suite
// walk-through plays the README on a kernel.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { documentBlocks } from '../harness/checks/document-blocks.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { missingLine, parseSections, type PlayedCommand } from '../harness/whole-cluster/played-document.ts';

const PLUGIN = 'kubectl runtime-enforcer ';
const README = readFileSync(join(REPOSITORY, 'README.md'), 'utf8');
const SESSION = commandsOf(README).filter(({ command }) => command.startsWith(PLUGIN));
const QUICK_START = readFileSync(join(REPOSITORY, 'docs/start/quick-start.md'), 'utf8');
const IN_FULL = documentBlocks(QUICK_START.split("## The README's examples in full")[1] ?? '');
/** The lines of each command of the session. */
const OUTPUTS = IN_FULL.filter(({ language }) => language === 'text').map(({ text }) =>
  text.trimEnd().split('\n'),
);

/** The commands below the headings of the second level. */
function commandsOf(page: string): PlayedCommand[] {
  return parseSections(page)
    .flatMap(({ parts }) => parts)
    .filter((part) => typeof part !== 'string');
}

it('shows on its first screen only commands and lines that a section plays', () => {
  const [introduction = ''] = README.split(/^## /m);
  const shown = commandsOf(`## Introduction\n${introduction}`);
  expect(shown.at(-1)?.expected.join()).toContain('Operation not permitted');
  for (const { command, expected } of shown) {
    const played = commandsOf(README).find((each) => each.command === command);
    expect(played?.expected, command).toEqual(expect.arrayContaining([...expected]));
  }
});

it.each(['README.md', 'docs/guides/production.md'])(
  '%s checks the nodes with the image of this version',
  (page) => {
    expect(readFileSync(join(REPOSITORY, page), 'utf8')).toContain(
      `doctor --nodes --image "$REGISTRY/agent:${PRODUCT_VERSION}"`,
    );
  },
);

it('prints the lines that both pages show and no others, and writes the policy', async () => {
  const cluster = await startCluster({ learning: true });
  // As docs/examples/web.yaml starts.
  const web = await cluster.deploy('web', {
    containers: [{ name: 'app', image: 'python:3.13-slim', command: ['/usr/bin/dash'] }],
  });
  web.exec('/usr/bin/mkdir');
  web.exec('/usr/local/bin/python3.13');

  const codes: number[] = [];
  for (const [index, { command, expected }] of SESSION.entries()) {
    const whole = OUTPUTS[index] ?? [];
    await cluster.untilQuiet();
    const { code, stdout, stderr } = await cluster.tryRun(command.slice(PLUGIN.length));
    const notes = stderr.replaceAll(/^Waiting: .*\n/gm, '');
    const shown = `$ ${command}\n${stdout}${notes}`;
    expect(missingLine(expected, stdout, notes), shown).toBeUndefined();
    expect(missingLine(whole, stdout, notes), shown).toBeUndefined();
    expect(`${stdout}${notes}`.trimEnd().split('\n'), shown).toHaveLength(whole.length);
    codes.push(code);
  }
  expect(codes).toEqual([0, 0, 3, 0, 0]);

  const policy = IN_FULL.find(({ language }) => language === 'yaml')?.text ?? '';
  expect(parse(await cluster.run('export only-images'))).toEqual(parse(policy));
});

it('begins with the same lines on the cluster that the demo on kind has protected', async () => {
  const cluster = await startCluster({ learning: true });
  const tools = await cluster.deploy('tools');
  const { command = '', expected = [] } = SESSION[0] ?? {};
  await cluster.run(command.slice(PLUGIN.length));
  tools.exec('/tmp/miner', { fileState: 'Created' });
  await cluster.untilQuiet();
  const { code, stdout, stderr } = await cluster.tryRun(command.slice(PLUGIN.length));
  expect(missingLine(expected, stdout, stderr), stdout + stderr).toBeUndefined();
  expect(code).toBe(0);
});

it('continues with the next steps that the review and the promotion print', () => {
  for (const index of [2, 3]) {
    const step = OUTPUTS[index]?.at(-1)?.replace(/.*: (?=kubectl )/, '');
    expect(SESSION[index + 1]?.command).toContain(step);
  }
});
