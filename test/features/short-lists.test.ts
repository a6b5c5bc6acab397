// How long the lists are for twelve workloads in mixed situations, on a terminal of 120 columns.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MemoryCluster } from '../harness/memory-cluster/cluster.ts';
import { MINER, monitor, pass, RECORD, shell, type Start } from './rounds/scene.ts';

const WIDTH = 120;
const TERMINAL = { widths: { stdout: WIDTH, stderr: WIDTH } };
const ROUND = 'protect cluster --mode protect --ready-after 7d';
const INJECTED = [shell('convert a.png b.jpg'), shell('convert a.png b.jpg; id')];

/** What each workload runs. Two more workloads follow: one with a policy of its own, and one that is new. */
const STARTS: Readonly<Record<string, readonly Start[]>> = {
  'billing/invoice-renderer': [MINER],
  'storefront/recommendations': [MINER, shell('date')],
  'storefront/thumbnail-service': INJECTED,
  'billing/payment-gateway': INJECTED,
  'shop/plugins': [['/data/bin/tool', { fileState: 'Volume' }]],
  'billing/monthly-reports': [shell('ls /data | gzip'), shell('uname -m')],
  'storefront/checkout': [shell('hostname')],
  'storefront/notifier': [shell('hostname')],
  'shop/cart': [shell('df -h')],
  'shop/quiet': [],
};
const ATTACKED = Object.keys(STARTS).slice(0, 5);

let cluster: MemoryCluster;
beforeAll(async () => {
  cluster = await MemoryCluster.start({});
  for (const namespace of ['billing', 'storefront']) cluster.createNamespace(namespace);
  await monitor(cluster);
  await cluster.run(RECORD);
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'listed' },
    spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
  });
  await cluster.untilQuiet();
  const listed = await cluster.deploy('listed', { policy: 'listed' });
  listed.exec('/usr/bin/curl');
  await Promise.all(
    Object.entries(STARTS).map(async ([title, starts]) => {
      const [namespace = '', name = ''] = title.split('/');
      const workload = await cluster.deploy(name, { namespace });
      for (const start of starts) workload.exec(...start);
    }),
  );
  await pass(cluster, '7d');
  await cluster.deploy('young');
  await cluster.untilQuiet();
}, 120_000);
afterAll(async () => await cluster.stop());

const linesOf = (text: string): string[] => text.trimEnd().split('\n');
const tooLong = (lines: readonly string[]): string[] => lines.filter((line) => line.length > WIDTH);

describe('violations', () => {
  /** The first line of standard error stands above the table. */
  const adviceOf = async (line: string) => linesOf((await cluster.tryRun(line, TERMINAL)).stderr).slice(1);

  it.each(['-A', '-n billing', '-n shop', '--workload cart', '--workload listed', '-A --action monitor'])(
    'has at most 12 lines of advice with %s',
    async (options) => {
      const advice = await adviceOf(`violations ${options}`);
      expect(advice.length, advice.join('\n')).toBeLessThanOrEqual(12);
      expect(tooLong(advice)).toEqual([]);
      expect(advice).toContainEqual(expect.stringMatching(/^ +kubectl runtime-enforcer /));
    },
  );

  it('names every workload with a possible attack first, and counts the others', async () => {
    const advice = (await adviceOf('violations -A')).join(' ');
    expect(advice).toContain(
      '2 workloads tried to run a usual shell command with something added to it. This may be an attack: ' +
        'billing/payment-gateway, storefront/thumbnail-service 3 workloads tried to run a file that the container may ' +
        'have written. This may be an attack: billing/invoice-renderer, shop/plugins, storefront/recommendations To see',
    );
    expect(advice).toContain('4 other workloads started a shell');
    expect(advice).toContain('policy allow only-images --from-violations -A');
  });

  it('has the full advice with -o wide and in a pipe, and says which workload its response covers', async () => {
    const piped = (await cluster.tryRun('violations -A')).stderr;
    const wide = (await cluster.tryRun('violations -A -o wide', TERMINAL)).stderr;
    expect(wide.split(/\s+/)).toEqual(piped.split(/\s+/));
    for (const name of ATTACKED) expect(piped).toMatch(new RegExp(`This may be an attack: .*${name}`));
    const [, covered] = /The following steps cover only \w+\/([\w-]+)\./.exec(piped) ?? [];
    expect(piped).toContain(`kubectl delete pod ${covered}-`);
  });
});

it.each([ROUND, 'protect cluster --mode protect'])(
  'prints no command twice in the preview of %s',
  async (line) => {
    const preview = await cluster.run(`${line} --dry-run`, TERMINAL);
    const commands = linesOf(preview)
      .map((each) => each.trim())
      .filter((each) => each.startsWith('kubectl '));
    expect(commands).toContain('kubectl runtime-enforcer policy allow only-images --from-violations -A');
    expect(commands).toEqual([...new Set(commands)]);
    for (const name of Object.keys(STARTS).slice(0, -1)) expect(preview).toContain(`Deployment ${name}:`);
  },
);

describe('workloads', () => {
  beforeAll(async () => {
    await cluster.run(`${ROUND} --yes`);
    await cluster.run('unprotect deploy/quiet --for 2h --reason incident');
    await cluster.untilQuiet();
  }, 60_000);

  it('takes at most two lines for a workload', async () => {
    const { stdout, stderr } = await cluster.tryRun('workloads -A', TERMINAL);
    const [table = ''] = stdout.split('\n\n');
    const rows = table.split(/\n(?! )/).slice(1);
    expect(rows).toHaveLength(12);
    expect(rows.filter((row) => linesOf(row).length > 2)).toEqual([]);
    expect(tooLong(linesOf(stdout + stderr))).toEqual([]);
    expect(table).toMatch(
      / checkout .* monitored .*\n.*NEXT STEP: policy allow only-images --from-violations -A$/m,
    );
    expect(table).toMatch(/ quiet .*(?:\n .*)?ends in /);
    expect(stderr).toMatch(/Add -o wide to see the columns that do not fit this terminal: .*ADVICE\./);
  });

  it('keeps every column in a pipe', async () => {
    const [header = ''] = linesOf((await cluster.tryRun('workloads -A')).stdout);
    expect(header.split(/ {3,}/).join()).toBe(
      'NAMESPACE,KIND,NAME,PODS,STATE,POLICIES,VIOLATIONS,NEXT STEP,OWN ALLOW-LIST,SHELL,OPENING,READINESS,ADVICE',
    );
  });
});
