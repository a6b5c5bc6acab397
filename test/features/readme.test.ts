// The README's session with the plugin, line by line. The suite walk-through plays it on a kernel, and accepts further lines.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { missingLine, parseSections } from '../harness/whole-cluster/played-document.ts';

const PLUGIN = 'kubectl runtime-enforcer ';
const README = readFileSync(join(REPOSITORY, 'README.md'), 'utf8');
const SESSION = parseSections(README)
  .flatMap(({ parts }) => parts)
  .filter((part) => typeof part !== 'string')
  .filter(({ command }) => command.startsWith(PLUGIN));

it('checks the nodes with the image of this version', () => {
  expect(README).toContain(`doctor --nodes --image "$REGISTRY/agent:${PRODUCT_VERSION}"`);
});

it('prints the lines that the README shows, and no others', async () => {
  const cluster = await startCluster({ learning: true });
  // As docs/examples/web.yaml starts.
  const web = await cluster.deploy('web', {
    containers: [{ name: 'app', image: 'python:3.13-slim', command: ['/usr/bin/dash'] }],
  });
  web.exec('/usr/bin/mkdir');
  web.exec('/usr/local/bin/python3.13');

  const codes: number[] = [];
  for (const { command, expected } of SESSION) {
    await cluster.untilQuiet();
    const { code, stdout, stderr } = await cluster.tryRun(command.slice(PLUGIN.length));
    const notes = stderr.replaceAll(/^Waiting: .*\n/gm, '');
    const shown = `$ ${command}\n${stdout}${notes}`;
    expect(missingLine(expected, stdout, notes), shown).toBeUndefined();
    expect(`${stdout}${notes}`.trimEnd().split('\n'), shown).toHaveLength(expected.length);
    codes.push(code);
  }
  expect(codes).toEqual([3, 0, 0, 0, 0]);
});

it('continues with the next steps that the review and the promotion print', () => {
  for (const index of [0, 1]) {
    const step = SESSION[index]?.expected.at(-1)?.replace(/.*: (?=kubectl )/, '');
    expect(SESSION[index + 1]?.command).toContain(step);
  }
});
