// An attack holds back the shell commands of later releases. One printed command allows those, and never the attack.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';
import { MINER, shell } from './rounds/scene.ts';

const LISTED = 'invoice --id {}';
const INJECTION = 'invoice --id 1;id';
const THEFT = 'cat /run/secrets/token';
const RELEASE = ['remind --all', 'export-ledger | gzip'];

/** Returns every complete command in an output that changes a policy's rules, also if it is only quoted. */
function findAllowing(output: string): string[] {
  const found = output.matchAll(/(?:kubectl runtime-enforcer |")(policy (?:allow|set) [^"\n]*)/g);
  return Array.from(found, ([, line = '']) => line).filter((line) => !/--id ID|--id$/.test(line));
}

async function applyOwnPolicy(cluster: MemoryCluster, name: string, listed = [LISTED]): Promise<void> {
  const executables = {
    imageFiles: 'All',
    drift: 'Deny',
    shells: 'Deny',
    violationArguments: 'Record',
    allowedShellCommands: listed,
  };
  const spec = { mode: 'protect', defaultRules: { executables } };
  await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec });
  await cluster.untilQuiet();
}

async function run(cluster: MemoryCluster, workload: MemoryWorkload, texts: readonly string[]) {
  const verdicts = texts.map((text) => workload.exec(...shell(text)));
  await cluster.untilQuiet();
  return verdicts;
}

describe.each([
  { allow: 'billing', isOwn: true },
  { allow: 'only-images', isOwn: false },
  { allow: 'only-images ns/shop --yes', isOwn: false },
  { allow: 'only-images -A --yes', isOwn: false },
])('policy allow $allow --from-violations', ({ allow, isOwn }) => {
  const policy = isOwn ? 'billing' : 'only-images';

  async function startAttacked(attacks: readonly string[]) {
    const cluster = await startCluster();
    if (isOwn) await applyOwnPolicy(cluster, policy);
    const billing = await cluster.deploy('billing', isOwn ? { policy } : {});
    const rule = (operator: string) =>
      `policy set ${policy} '*' 'allowedShellCommands${operator}${LISTED}' ${isOwn ? '' : '--workload deploy/billing'} --wait`;
    if (!isOwn) {
      await cluster.run('protect cluster --restrict --record --mode protect --yes');
      await cluster.run(rule('+='));
    }
    expect(await run(cluster, billing, attacks)).not.toContain('allowed');
    await billing.changeTemplate({ spec: { containers: [{ name: 'app', image: 'shop/billing:2' }] } });
    const monitor = (time: string) =>
      cluster.run(`policy monitor ${policy} --workload deploy/billing --for ${time} --reason release --wait`);
    async function review() {
      const { stdout, stderr } = await cluster.tryRun(`policy allow ${allow} --from-violations --wait`);
      return { output: stdout + stderr, commands: findAllowing(stderr) };
    }
    return { cluster, billing, monitor, review, unlist: () => cluster.run(rule('-=')) };
  }

  it('prints one command for the release, which omits the injection and what only the attacker ran', async () => {
    const { cluster, billing, monitor, review } = await startAttacked([INJECTION, THEFT]);
    await monitor('1h');
    await run(cluster, billing, [...RELEASE, 'invoice --id $(id)']);
    const { output, commands } = await review();
    for (const text of [...RELEASE, INJECTION, THEFT]) expect(output).toContain(`shell command: ${text}\n`);
    expect(commands).toEqual([expect.stringMatching(/--from-violations --id \d+ --id \d+ -n shop/)]);
    expect(await run(cluster, billing, RELEASE)).toEqual(['reported', 'reported']);

    await cluster.run(`${commands[0]} --wait`);
    await monitor('0');
    expect(await run(cluster, billing, RELEASE)).toEqual(['allowed', 'allowed']);
    expect(new Set(await run(cluster, billing, [INJECTION, THEFT, 'invoice --id $(id)']))).toEqual(
      new Set(['denied']),
    );
  });

  it('prints that command for a release that was denied, and keeps the suspicion after an acknowledgement', async () => {
    const { cluster, billing, review } = await startAttacked([INJECTION]);
    await cluster.run('policy ack --all --reason attack --yes --wait');
    expect(await run(cluster, billing, ['remind --all'])).toEqual(['denied']);
    const { output, commands } = await review();
    expect(output).toContain(`Deployment billing ran \`${INJECTION}\``);
    expect(commands).toEqual([expect.stringContaining('--id')]);
    await cluster.run(`${commands[0]} --wait`);
    expect(await run(cluster, billing, ['remind --all', INJECTION])).toEqual(['allowed', 'denied']);
  });

  it('prints no command for an injection into a shell command that is no longer listed', async () => {
    const { cluster, billing, review, unlist } = await startAttacked([INJECTION]);
    await unlist();
    const { output, commands } = await review();
    expect(output).toContain(`shell command: ${INJECTION}\n`);
    expect(commands).toEqual([]);
    expect(await run(cluster, billing, [INJECTION])).toEqual(['denied']);
  });

  it('allows a release at once if there was no attack', async () => {
    const { cluster, billing, monitor, review } = await startAttacked([]);
    await monitor('1h');
    await run(cluster, billing, RELEASE);
    expect((await review()).output).not.toContain('Left out');
    await monitor('0');
    expect(await run(cluster, billing, RELEASE)).toEqual(['allowed', 'allowed']);
  });
});

it.each([
  ['another policy', 'web', 'allowed'],
  ['the same policy', 'billing', 'denied'],
])('counts an attack on a workload that names %s accordingly', async (_, policy, verdict) => {
  const cluster = await startCluster();
  for (const name of ['web', 'billing']) await applyOwnPolicy(cluster, name);
  const web = await cluster.deploy('web', { policy });
  const billing = await cluster.deploy('billing', { policy: 'billing' });
  web.exec(...MINER);
  await run(cluster, web, [INJECTION]);
  await run(cluster, billing, ['remind --all']);
  await cluster.tryRun('policy allow billing --from-violations --wait');
  expect(await run(cluster, billing, ['remind --all'])).toEqual([verdict]);
});

it('takes a denied pipe for an injection only if no listed shell command has the same programs', async () => {
  const cluster = await startCluster();
  await applyOwnPolicy(cluster, 'billing', ['dump shop | gzip']);
  const billing = await cluster.deploy('billing', { policy: 'billing' });
  const texts = ['dump shop blog | gzip', 'env | base64'];
  await run(cluster, billing, texts);
  await cluster.run('policy allow billing --from-violations --wait', { exitCode: 3 });
  expect(await run(cluster, billing, texts)).toEqual(['allowed', 'denied']);
});
