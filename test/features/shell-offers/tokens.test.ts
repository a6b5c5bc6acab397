// A token that only its random look gives away. The agent redacts it, and the plugin writes none into a policy unasked.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findListedTokens } from '@runtime-enforcer/api/credentials/token-shape';
import { suggestCommands } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it, onTestFinished } from 'vitest';
import { POLICIES } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { startCluster } from '../../harness/memory-cluster/cluster.ts';
import { findCommands, shell } from '../rounds/scene.ts';
import { FORMS } from './forms.ts';
import { TextWriter, TRIAL_DAYS } from './values.ts';

const GRANT = 'policy allow only-images --from-violations -A --yes --wait';
const TOKEN = 'q7Zk2Xv9Lb4Rw8Tn3Jc6Hd1Mf5Gp0Ys2Ue7K';
const ROTATED = 'B3nV8xQ1zL6kW0jR5tC9mF2hD7gS4pA8yE1u';
const NAMED = 'looks like a token';

async function record(texts: readonly string[]) {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
  const start = (text: string, token = TOKEN) => web.exec(...shell(text.replaceAll('%', token)));
  for (const text of texts) start(text);
  await cluster.untilQuiet();
  return { cluster, start };
}

const TEXTS = [
  'curl -d text=done https://hooks.example.org/services/T1/B2/%',
  "notify '%.%.%'",
  'upload "%+/%==" /data/2027-01-01.csv',
];

it('stores no token, and allows its shell command with a placeholder that outlasts a rotation', async () => {
  const { cluster, start } = await record(TEXTS);
  expect(JSON.stringify(cluster.policy('cluster-policy'))).not.toContain(TOKEN);
  await cluster.run(GRANT);
  expect(TEXTS.map((text) => start(text, ROTATED))).toEqual(TEXTS.map(() => 'allowed'));
  expect(start('curl -d text=done https://other.example.org/services/T1/B2/%')).toBe('reported');
  expect(await cluster.run('export -A')).not.toMatch(new RegExp(`${TOKEN}|${NAMED}`));
});

/** Puts tokens into the violations, as an agent of release 0.11.0 has stored them. */
async function recordUnredacted(texts: readonly string[]) {
  const scene = await record(texts.map((text) => text.replaceAll('%', 'SLOT')));
  const { cluster } = scene;
  const stored = JSON.stringify(cluster.policy('cluster-policy')).replaceAll('SLOT', TOKEN);
  const path = objectPath({ resource: POLICIES, namespace: 'shop', name: 'cluster-policy' });
  cluster.api.put(path, JSON.parse(stored) as KubeObject);
  await cluster.untilQuiet();
  return scene;
}

it('the bulk grant writes no stored token, and its placeholders outlast a rotation and keep the host', async () => {
  const { cluster, start } = await recordUnredacted([...TEXTS, 'uptime']);
  const printed = findCommands(await cluster.run(GRANT), 'policy set');
  expect([start('uptime'), ...new Set(TEXTS.map((text) => start(text)))]).toEqual(['allowed', 'reported']);
  expect(printed.map((line) => line.includes(TOKEN))).toEqual(TEXTS.flatMap(() => [false, true]));
  for (const line of printed.filter((each) => !each.includes(TOKEN))) await cluster.run(`${line} --wait`);
  expect(TEXTS.map((text) => start(text, ROTATED))).toEqual(TEXTS.map(() => 'allowed'));
  expect(start('curl -d text=done https://other.example.org/services/T1/B2/%')).toBe('reported');
  expect(await cluster.run('export -A')).not.toMatch(new RegExp(`${TOKEN}|${NAMED}`));
});

it('the placeholder also covers the parts of a token that look like words', async () => {
  const { cluster, start } = await recordUnredacted(['notify _tan-%-red']);
  const [withPlaceholder] = findCommands(await cluster.run(GRANT), 'policy set');
  await cluster.run(`${withPlaceholder} --wait`);
  expect(start('notify %', ROTATED)).toBe('allowed');
});

it('offers only the constant where a placeholder would be code, and each command names that entry', async () => {
  const text = `perl -e 'ping("%")'`;
  const { cluster, start } = await recordUnredacted([text]);
  const directory = await mkdtemp(join(tmpdir(), 'tokens-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  for (const line of ['violations', 'policy allow only-images --from-violations --id 0 --dry-run'])
    expect(await cluster.run(line)).toContain(NAMED);
  const printed = findCommands(await cluster.run(GRANT), 'policy set');
  expect(printed).toHaveLength(1);
  expect(await cluster.run(`${printed[0]} --wait`)).toContain(NAMED);
  expect([start(text), start(text, ROTATED)]).toEqual(['allowed', 'reported']);

  for (const line of [`export -A -d ${directory}`, `check -f ${directory}`, 'doctor']) {
    const { stdout, stderr } = await cluster.tryRun(line);
    expect(stdout + stderr).toMatch(
      /^(?:warning:|note) .*allowedShellCommands\[0\] contains a value that looks like a token/m,
    );
    expect(stdout + stderr).not.toContain(TOKEN);
  }
  expect(await cluster.run('export -A')).toContain(TOKEN);
});

it.each([TRIAL_DAYS, 1])('holds back no harmless form that has run %i times', (runs) => {
  const held = FORMS.filter((form, index) => {
    const writer = new TextWriter(form.quoting, index);
    const texts = Array.from({ length: runs }, (_, day) => form.texts.map((text) => writer.write(text, day)));
    const seen = texts.flat().map((text) => ({
      executablePath: '/usr/bin/bash',
      command: [...(form.shell ?? ['sh', '-c']), text],
      isCut: false,
      count: 1,
    }));
    return suggestCommands(seen).some(
      (offer) => offer.kind === 'listed' && findListedTokens(offer.settings).length > 0,
    );
  });
  expect(held.map(({ name }) => name)).toEqual([]);
});
