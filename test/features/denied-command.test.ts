// What `explain` tells the person on call about a denied shell command that the policy has recorded.
import { describe, expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { findCommands, MINER, shell, type Start } from './rounds/scene.ts';

const EXPLAIN = 'explain deploy/web /usr/bin/dash';

describe.each([
  { scope: 'namespace shop', role: 'runtime-enforcer-operator' },
  { scope: 'cluster', role: 'runtime-enforcer-cluster-policy-writer' },
])('under protect $scope', ({ scope, role }) => {
  /** Has each start denied, and returns the advice on the last one for the case that the workload needs it. */
  async function explainAfter(...starts: readonly Start[]) {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await cluster.run(`protect ${scope} --restrict --record --mode protect --yes`);
    for (const start of starts) {
      expect(web.exec(...start)).toBe('denied');
      await cluster.untilQuiet();
    }
    const output = await cluster.run(EXPLAIN, { exitCode: 3 });
    const [, branch = ''] = output.split('If the workload needs it:');
    const [need = ''] = branch.split('If this is an attack:');
    async function listRunningAfter(command: string | undefined, texts: readonly string[]) {
      await cluster.run(`${command ?? expect.fail(output)} --wait`);
      return texts.filter((text) => web.exec(...shell(text)) === 'allowed');
    }
    return { cluster, need, commands: findCommands(need, ''), listRunningAfter };
  }

  it('prints one command and the role that may run it, and does not vouch for the shell command', async () => {
    const { need, commands, listRunningAfter } = await explainAfter(shell('du -s /data'));
    expect(commands).toHaveLength(1);
    expect(need).toContain(`the ClusterRole ${role} `);
    expect(need).toContain('cannot tell whether the application was meant to run this shell command');
    expect(need).not.toContain('Sign of');
    expect(await listRunningAfter(commands[0], ['du -s /data', 'du -s /data; id'])).toEqual(['du -s /data']);
  });

  it.each<[string, readonly Start[], number]>([
    ['started /tmp/miner, which is not from its image', [MINER, shell('date')], 1],
    ['ran `ping a; id`', [shell('ping a'), shell('ping a; id'), shell('date')], 2],
    ['has a pipe, a redirection or a second command', [shell('cat /etc/passwd | wc')], 1],
  ])('names the sign "%s" before the command', async (sign, starts, count) => {
    const { need, commands } = await explainAfter(...starts);
    expect(need.split('To allow it')[0]).toMatch(/Sign of an attack: /);
    expect(need).toContain(sign);
    expect(need).not.toContain('cannot tell');
    expect(commands).toHaveLength(count);
  });

  it('prints no complete command for a suspected injection, and leaves it out of the JSON', async () => {
    const texts = ['ping a', 'ping a; id'];
    const { cluster, need, commands, listRunningAfter } = await explainAfter(
      ...texts.map((text) => shell(text)),
    );
    expect(need).toMatch(/Sign of an attack: .*ping a; id.* adds a command/);
    expect(need).toContain(`the ClusterRole ${role} `);
    expect(JSON.parse((await cluster.tryRun(`${EXPLAIN} -o json`)).stdout)).toMatchObject({ remedies: [] });
    expect(commands).toHaveLength(1);
    expect(await listRunningAfter(commands[0], texts)).toEqual(['ping a']);
    const [, quoted] = /into "(.*) ID"/.exec(need) ?? expect.fail(need);
    expect(await listRunningAfter(`${quoted} 1`, [...texts, 'ping a; whoami'])).toEqual(texts);
  });

  it('prints a rule for the one shell command if no rule fits all that were denied', async () => {
    const texts = ['ann', 'bob'].map((name) => `perl -e 'print "${name}"'`);
    const { commands, listRunningAfter } = await explainAfter(...texts.map((text) => shell(text)));
    expect(commands).toHaveLength(1);
    expect(await listRunningAfter(commands[0], texts)).toEqual(texts.slice(1));
  });

  it('prints no command for a shell command that was too long to record in full', async () => {
    const { need, commands } = await explainAfter(shell(`echo ${'word '.repeat(400)}`));
    expect(commands).toEqual([]);
    expect(need).not.toContain('policy set');
  });
});
