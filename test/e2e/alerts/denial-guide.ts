// Plays the guide "Respond to a denial" with the example web server, and follows the messages that reach the team.

import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { pageSections, playCommand } from '../../harness/whole-cluster/page-player.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';

const NOTIFIED_MS = 120_000;

interface Surroundings {
  /** Has the product in protect mode, and a Deployment `web` in the namespace `shop`. */
  readonly cluster: WholeCluster;
  readonly messages: readonly { readonly title: string; readonly text: string }[];
}

export function describeDenialGuide(surroundings: () => Surroundings): void {
  async function type(command: string, expected: readonly string[] = [], cwd?: string): Promise<string> {
    const { cluster } = surroundings();
    const printed = await playCommand(cluster, { command, expected }, cwd ?? cluster.user.directory);
    await note(`$ ${command}\n${printed}`);
    return printed;
  }

  /** Returns what the last command of the section prints. */
  async function play(title: string): Promise<string> {
    const sections = await pageSections('guides/respond-to-a-denial.md');
    const { parts } = sections.find((each) => each.title === title) ?? expect.fail(`no section "${title}"`);
    let printed = '';
    for (const part of parts) if (typeof part !== 'string') printed = await type(part.command, part.expected);
    return printed;
  }

  /** Waits for the critical message on a program, and runs the command at its end. */
  async function followMessage(path: string): Promise<string> {
    const find = () =>
      surroundings().messages.find(({ title }) => title.startsWith(`[critical] Denied ${path} `));
    const { text } = await eventually(`a message names ${path}`, find, NOTIFIED_MS);
    const [, command = 'false'] = /run: (kubectl .*)/.exec(text) ?? [];
    const printed = await type(command, ['Denied: …', 'Pods: web-…']);
    for (const title of ['If this is an attack:', 'If the workload needs it:'])
      expect(printed).toContain(title);
    return printed;
  }

  const readSaved = async (file: string) => await readFile(join(surroundings().cluster.user.directory, file));

  describe('the guide "Respond to a denial"', () => {
    beforeAll(async () => {
      // The cluster has no registry.
      for (const names of [
        ['test.local/python:1', 'docker.io/library/python:3.13-slim'],
        [TOOLBOX_IMAGE, 'docker.io/library/busybox:stable'],
      ])
        await surroundings().cluster.node.read('ctr', '-n', 'k8s.io', 'images', 'tag', ...names);
      await type('kubectl -n shop delete deployment web --cascade=foreground');
      await type('kubectl runtime-enforcer protect cluster --restrict --mode protect --yes');
      await type('kubectl apply -f docs/examples/web.yaml', [], REPOSITORY);
      await type('kubectl -n shop rollout status deployment/web');
    });

    it('leads from the alert on an injection to its text, and allows nothing', async () => {
      await type("kubectl get --raw '/api/v1/namespaces/shop/services/web:8080/proxy/x;id'", [
        "[Errno 1] Operation not permitted: '/bin/sh'",
      ]);
      await type('kubectl runtime-enforcer explain deploy/web /usr/bin/dash -n shop', [
        'Command: not recorded',
        'Count: denied 1 time',
      ]);
      // The workload is new, but no team confirms an injection as its release.
      const [printed = ''] = (await followMessage('/usr/bin/dash')).split('first confirm with its team');
      expect(printed).toContain('began right after a release');
      expect(printed).not.toContain('kubectl runtime-enforcer policy');
      await play('If the command was not recorded');
      await play('Read the evidence');
      expect(await followMessage('/usr/bin/dash')).not.toMatch(/kubectl runtime-enforcer policy .*;id/);
    });

    it('saves the evidence of a miner, whose violation outlasts its pod', async () => {
      await type('kubectl -n shop exec deploy/web -- cat /usr/bin/id > original');
      const [attack = ''] = (await play('If this is an attack')).split('If the workload needs it:');
      const [, branch = ''] = attack.split('If this is an attack:');
      const [, pod = ''] = /kubectl delete pod (\S+)/.exec(branch) ?? [];
      for (const command of branch.match(/(?<=^ +)kubectl .*/gm) ?? []) await type(command);
      await type('kubectl -n shop rollout status deploy/web');

      expect(await type('kubectl -n shop get pods -o name')).not.toContain(pod);
      expect(String(await readSaved('violations.json'))).toContain('"/tmp/xmrig"');
      expect(String(await readSaved(`${pod}.app.log`))).toContain('x;id');
      const [copy, original] = [await readSaved(`${pod}.app.file`), await readSaved('original')];
      expect(copy.subarray(0, 4).toString('latin1')).toBe('\x7fELF');
      expect(hash('sha256', copy)).toBe(hash('sha256', original));
      expect(await followMessage('/tmp/xmrig')).toContain('(Created)');
    });

    it('lets an honest request run, while the injection stays denied and its alert stays', async () => {
      await play('If the workload needs it');
      await type('kubectl runtime-enforcer explain deploy/web /usr/bin/dash -n shop', [
        'Command: …Paris;whoami…',
      ]);
      const titles = surroundings().messages.map(({ title }) => title);
      expect(titles.filter((title) => title.includes('/usr/bin/dash')).at(-1)).toMatch(/^\[critical\]/);
    });

    it('alerts again when the acknowledged miner returns to a new pod', async () => {
      const mine = `kubectl -n shop exec deploy/web -- sh -c 'cp /usr/bin/id /tmp/xmrig; /tmp/xmrig; /tmp/xmrig; /tmp/xmrig'`;
      const lastTitle = () =>
        surroundings().messages.findLast(({ title }) => title.includes('/tmp/xmrig'))?.title ?? '';
      const isFiring = () => lastTitle().startsWith('[critical]');
      await type(mine, ['…Operation not permitted…']);
      await type('kubectl runtime-enforcer explain deploy/web /tmp/xmrig -n shop', ['Count: denied 4 times']);
      await type('kubectl -n shop delete pods -l app=web');
      await type('kubectl -n shop rollout status deploy/web');
      await type(
        'kubectl runtime-enforcer policy ack --workload deploy/web --reason incident -n shop --yes --wait',
      );
      await eventually('the alert is resolved', () => !isFiring() || undefined, NOTIFIED_MS);
      await type(mine, ['…Operation not permitted…']);
      await eventually('the return raises an alert', () => isFiring() || undefined, NOTIFIED_MS);
    });
  });
}
