// The plugin of this version, against policies with a field of a later release.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { CommandSpec } from '../../kubectl-plugin/src/cli/command-spec.ts';
import { ROOT } from '../../kubectl-plugin/src/cli/root-command.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import type { LaterField } from '../harness/memory-cluster/later-release.ts';

const MINER = ['/tmp/miner', { fileState: 'Created' }] as const;
const CAUSE = /cannot be read: spec\.(binding\.)?laterField: the field is unknown/;

const OWN_POLICY = {
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'deploy-web' },
  spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
};

/** `policy` is the name that commands take. */
const SCOPES = [
  { scope: 'workload', policy: 'deploy-web', unreadable: ['deploy-web'] },
  { scope: 'namespace', policy: 'only-images', unreadable: ['only-images'] },
  { scope: 'cluster', policy: 'only-images', unreadable: ['only-images', 'cluster-policy'] },
] as const;

async function startProtected(scope: (typeof SCOPES)[number]['scope']) {
  const cluster = await startCluster({ learning: true });
  if (scope === 'workload') await cluster.apply(OWN_POLICY);
  const web = await cluster.deploy('web', scope === 'workload' ? { policy: 'deploy-web' } : {});
  if (scope !== 'workload')
    await cluster.run(`protect ${scope === 'cluster' ? scope : 'namespace shop'} --mode protect --yes`);
  await cluster.untilQuiet();
  expect(web.exec(...MINER)).toBe('denied');
  await cluster.untilQuiet();
  return { cluster, web };
}

/** The operands and options of each command that reads a cluster. */
const READING: Readonly<Record<string, readonly string[]>> = {
  violations: [''],
  explain: ['deploy/web /tmp/miner --changed'],
  export: ['-A'],
  status: ['', '--pods'],
  workloads: ['', '-o json'],
  doctor: ['--rollback-to 0.11.0'],
  'policy list': [''],
  'policy show': ['POLICY'],
  'policy show protection': [''],
  'policy exceptions': [''],
  'policy diff': ['POLICY -f FILE', '-f FILE', 'POLICY deploy-web'],
  'proposal list': [''],
  'proposal review': ['deploy-web'],
};
/** They run with `--dry-run=server`. */
const WRITING: Readonly<Record<string, readonly string[]>> = {
  migrate: [''],
  'policy allow': ['POLICY app /tmp/tool', 'POLICY app /tmp/tool --for 1h', 'POLICY --from-violations'],
  'policy deny': ['POLICY app /app/server'],
  'policy set': ['POLICY app shells=Deny'],
  'policy prune': ['POLICY'],
  'policy create': ['-f FILE'],
  'policy ack': ['POLICY --all --reason known'],
  'policy canary': ['POLICY --for 1h'],
  'policy handover': ['POLICY'],
  'policy monitor': ['POLICY', 'POLICY --workload deploy/web --for 1h --reason test'],
  'policy protect': ['POLICY'],
  promote: ['deploy-web'],
  'proposal promote': ['deploy-web'],
  'proposal allow': ['deploy-web app /bin/ls'],
  'proposal deny': ['deploy-web app /app/server'],
  'proposal prune': ['deploy-web --unused-for 1d'],
  'protect cluster': ['', '--restrict'],
  'protect namespace': ['shop', 'shop --restrict --mode protect'],
  'protect workloads': ['deploy/web --restrict'],
  bind: ['deploy/web POLICY'],
  unbind: ['deploy/web'],
  'unprotect workloads': ['deploy/web', 'deploy/web --mode monitor', 'deploy/web --for 1h --reason test'],
  'unprotect namespace': ['shop', 'shop --mode monitor', 'shop --for 1h --reason test', 'shop --for 0'],
  'unprotect cluster': ['', '--mode monitor', '--restrict', '--for 1h --reason test', '--for 0'],
};
/** They read no policy of a cluster. `ui/server/views.test.ts` covers the page. */
const OTHERS = [
  'check',
  'completion',
  'generate image',
  'generate workload',
  'options',
  'test',
  'ui',
  'version',
];

function toLines(commands: typeof READING): string[] {
  return Object.entries(commands).flatMap(([command, lines]) => lines.map((rest) => `${command} ${rest}`));
}

function listCommands({ subcommands = [] }: CommandSpec, prefix = ''): string[] {
  return subcommands.flatMap((each) => [
    ...(each.load === undefined ? [] : [`${prefix}${each.name}`]),
    ...listCommands(each, `${prefix}${each.name} `),
  ]);
}

it('has a line for every command', () => {
  expect([...Object.keys({ ...READING, ...WRITING }), ...OTHERS].sort()).toEqual(listCommands(ROOT).sort());
});

describe.each(SCOPES)('an unreadable policy of a $scope', ({ scope, policy, unreadable }) => {
  const laterField: LaterField = { policies: unreadable };

  it('changes the result of a command only if that names the cause', async () => {
    const { cluster } = await startProtected(scope);
    const directory = await mkdtemp(join(tmpdir(), 'later-release-'));
    onTestFinished(() => rm(directory, { recursive: true }));
    const file = join(directory, 'policy.json');
    await writeFile(file, JSON.stringify({ ...OWN_POLICY, metadata: { name: policy } }));
    const dryRuns = toLines(WRITING).map((line) => `${line} --dry-run=server`);
    for (const template of [...toLines(READING), ...dryRuns]) {
      const line = template.replace('POLICY', policy).replace('FILE', file);
      const usual = await cluster.tryRun(line);
      const { code, stdout, stderr } = await cluster.tryRun(line, { laterField });
      expect.soft(usual.code, `${line}: ${usual.stderr}`).not.toBe(2);
      if (CAUSE.test(stdout + stderr)) continue;
      // An export keeps the field.
      const known = stdout.replaceAll(/^ *laterField: Deny\n/gm, '');
      expect.soft({ code, stdout: known, stderr }, line).toEqual(usual);
    }
  });

  it('is not confirmed', async () => {
    const { cluster } = await startProtected(scope);
    const workloads = await cluster.tryRun('workloads -o json', { laterField });
    expect(JSON.parse(workloads.stdout)).toMatchObject([{ name: 'web', state: 'unknown', shell: 'unknown' }]);
    expect(workloads.stderr).toMatch(CAUSE);
    const explanation = await cluster.tryRun('explain deploy/web /tmp/miner', { laterField });
    expect(explanation).toMatchObject({ code: 1, stdout: '' });
    expect(explanation.stderr).toContain('not confirmed');
  });

  it.each(['deploy/web', 'namespace shop', ...(scope === 'cluster' ? ['cluster'] : [])])(
    'is opened and closed by unprotect %s',
    async (operand) => {
      const { cluster, web } = await startProtected(scope);
      await cluster.run(`unprotect ${operand} --for 1h --reason incident`, { laterField });
      expect(web.exec(...MINER)).toBe('reported');
      expect(await cluster.run('policy exceptions', { laterField })).toContain('incident');
      await cluster.run(`unprotect ${operand} --for 0`, { laterField });
      expect(web.exec(...MINER)).toBe('denied');
    },
  );

  it('is switched to monitor mode, and back', async () => {
    const { cluster, web } = await startProtected(scope);
    const operand = { workload: 'deploy/web', namespace: 'namespace shop', cluster: 'cluster' }[scope];
    await cluster.run(`unprotect ${operand} --mode monitor --yes`, { laterField });
    expect(web.exec(...MINER)).toBe('reported');

    let back = `protect ${operand} --mode protect --yes`;
    if (scope === 'workload') {
      // That command checks the violations against the rules, so it prints another one.
      const { stdout } = await cluster.tryRun(back, { laterField });
      back = `${/policy protect \S+ -n \S+/.exec(stdout)?.[0] ?? ''} --wait`;
    }
    const output = await cluster.run(back, { laterField });
    expect(output).toContain('it is not known what protect mode denies');
    expect(output).toMatch(CAUSE);
    expect(web.exec(...MINER)).toBe('denied');
  });
});

it('opens a cluster policy whose copies it can read, also without a controller', async () => {
  const { cluster, web } = await startProtected('cluster');
  await cluster.controller.stop();
  const laterField = { policies: ['only-images'] };
  await cluster.run('unprotect deploy/web --for 1h --reason incident --no-wait', { laterField });
  await cluster.advance('5s');
  expect(web.exec(...MINER)).toBe('reported');
});

it('lets an unknown binding, and no other field, make other workloads not confirmed', async () => {
  const { cluster } = await startProtected('workload');
  await cluster.deploy('cart');
  await cluster.untilQuiet();
  const stateOfCart = async (laterField: LaterField) => {
    const { stdout } = await cluster.tryRun('workloads -o json', { laterField });
    return (JSON.parse(stdout) as { name: string; state: string }[]).find(({ name }) => name === 'cart')
      ?.state;
  };
  const laterField = { policies: ['deploy-web'], within: ['binding'] };
  expect(await stateOfCart({ policies: ['deploy-web'] })).toBe('learning');
  expect(await stateOfCart(laterField)).toBe('unknown');
  expect(await cluster.run('unprotect deploy/cart --for 1h --reason incident', { laterField })).toContain(
    'Switched WorkloadPolicy "deploy-web"',
  );
});
