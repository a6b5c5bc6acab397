// `policy prune --rollback-to`, and the commands that it offers, applied as printed.
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { applyEarlierPolicy } from '../harness/memory-cluster/earlier-policy.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';

const OFFER = /To allow it with a rule that version.*: kubectl runtime-enforcer (.*)/;

function runShell(workload: MemoryWorkload, text: string) {
  return workload.exec('/bin/dash', { command: ['sh', '-c', text] });
}

async function startRestricted(scope: string, entry: string, ...options: readonly string[]) {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  const cart = await cluster.deploy('cart');
  await applyEarlierPolicy(cluster, scope, 'monitor');
  await cluster.run(`protect ${scope} --restrict --mode protect --yes`);
  const settings = [`allowedShellCommands+=${entry}`, 'allowed+=/data/tool', 'violationArguments=Omit'];
  const container = scope === 'cluster' ? 'app' : '*';
  await cluster.run([
    'policy',
    'set',
    'only-images',
    container,
    ...settings,
    '--workload',
    'deploy/web',
    '--wait',
    ...options,
  ]);
  return { cluster, web, cart };
}

it.each([
  { scope: 'cluster', version: '0.3.0', entry: 'echo Hello {}', offer: 'shells=Allow', injection: 'allowed' },
  {
    scope: 'namespace shop',
    version: '0.3.0',
    entry: 'echo Hello {}',
    offer: 'shells=Allow',
    injection: 'allowed',
  },
  {
    scope: 'cluster',
    version: '0.3.0',
    entry: 'echo Hello you',
    offer: 'allowedCommands+=',
    injection: 'denied',
  },
  {
    scope: 'cluster',
    version: '0.4.0',
    entry: 'echo Hello {}{}?',
    offer: "+=echo Hello {}'",
    injection: 'denied',
  },
])(
  'names who loses $entry in $version, and offers $offer ($scope)',
  async ({ scope, version, entry, offer, injection }) => {
    const { cluster, web, cart } = await startRestricted(scope, entry);
    const prune = `policy prune --rollback-to ${version}`;
    const preview = await cluster.run(`${prune} --dry-run=client`);
    expect(preview).toMatch(/WILL BE DENIED: Deployment shop\/web, container app loses .*echo Hello/);
    expect(preview).not.toMatch(/loses a restriction|cart|\/data\/tool/);
    const [, command = ''] = OFFER.exec(preview) ?? [];
    expect(command).toContain(offer);

    await cluster.run(command);
    await cluster.untilQuiet();
    const pruning = await cluster.run(`${prune} --yes`);
    expect(pruning).not.toMatch(OFFER);
    // A plain placeholder fits fewer values.
    expect(pruning.includes('WILL BE DENIED')).toBe(version === '0.4.0');
    await cluster.untilQuiet();
    expect(runShell(web, 'echo Hello you')).toBe('allowed');
    expect(runShell(web, 'echo Hello you; id')).toBe(injection);
    expect(web.exec('/data/tool', { fileState: 'Volume' })).toBe('allowed');
    expect(runShell(cart, 'echo Hello you')).toBe('denied');
    expect(await cluster.run(`doctor --rollback-to ${version}`)).toContain('No problems found');
  },
);

it('keeps the end of a temporary exception in its offer', async () => {
  const { cluster, web } = await startRestricted('cluster', 'echo Hello {}{}', '--for', '10m');
  const [, command = ''] = OFFER.exec(await cluster.run('policy prune --rollback-to 0.4.0 --yes')) ?? [];
  await cluster.run(`${command} --wait`);
  expect(runShell(web, 'echo Hello you')).toBe('allowed');
  await cluster.advance('11m');
  expect(runShell(web, 'echo Hello you')).toBe('denied');
});

it('names an opening that 0.3.0 ends, and no container in monitor mode', async () => {
  const { cluster } = await startRestricted('cluster', 'echo Hello {}');
  await cluster.run('unprotect deploy/cart --for 1h --reason incident');
  const preview = () => cluster.run('policy prune --rollback-to 0.3.0 --dry-run=client');
  expect(await preview()).toMatch(
    /shop\/cart, container app loses monitor mode in the rollback\n.*add each temporary exception again with the option --for/,
  );
  await cluster.run('unprotect cluster --mode monitor --yes');
  expect(await preview()).not.toContain('WILL BE DENIED');
});

it('offers 0.2.0 an exception without a workload, and says that it covers more', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await applyEarlierPolicy(cluster, 'cluster', 'monitor');
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run('policy allow only-images app /data/tool --workload deploy/web --wait');
  const output = await cluster.run('policy prune --rollback-to 0.2.0 --yes');
  expect(output).toContain('the rule applies to every container of that name');
  await cluster.run(`${OFFER.exec(output)?.[1] ?? ''} --wait`);
  expect(web.exec('/data/tool', { fileState: 'Volume' })).toBe('allowed');
  expect(await cluster.run('doctor --rollback-to 0.2.0')).toContain('No problems found');
});
