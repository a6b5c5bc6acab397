// The commands that stop denials in an emergency: `unprotect` with `--for` or `--mode monitor`.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { API_VERSION, TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import { clusterExceptions } from '@runtime-enforcer/api/resources/policy-exception';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { describe, expect, it } from 'vitest';
import { statusOf } from '../../controller/src/status/known-policy.ts';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { missingLine, parseSections, type PlayedCommand } from '../harness/whole-cluster/played-document.ts';
import { MINER, shell } from './rounds/scene.ts';

const PAGE = readFileSync(join(REPOSITORY, 'docs/operate/break-glass.md'), 'utf8');
const FOR_AN_HOUR = '--for 1h --reason incident';
const PAUSE_CLUSTER = `unprotect cluster ${FOR_AN_HOUR}`;
const RULES = { imageFiles: 'All', drift: 'Deny' };
const PROTECTED_WEB = { namespace: 'shop', workload: { kind: 'Deployment', name: 'web' }, mode: 'protect' };

type Scope = 'web' | 'cart' | 'namespace' | 'cluster';

/** Starts the workloads `web` and `cart`, with a policy in protect mode for each of the scopes. */
async function startProtected(...scopes: readonly Scope[]) {
  const cluster = await startCluster();
  const [web, cart] = await Promise.all([cluster.deploy('web'), cluster.deploy('cart')]);
  for (const scope of scopes) {
    if (scope === 'cluster') await cluster.run('protect cluster --mode protect');
    else if (scope === 'namespace') await cluster.run('protect namespace shop --mode protect');
    else {
      const spec = { mode: 'protect', defaultRules: { executables: RULES } };
      const metadata = { name: `deploy-${scope}` };
      await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata, spec });
      await cluster.run(`bind deploy/${scope} deploy-${scope} --yes`);
    }
  }
  await cluster.untilQuiet();
  return { cluster, web, cart };
}

async function applyClusterPolicy(cluster: MemoryCluster, exceptions: readonly object[]): Promise<void> {
  const spec = { mode: 'protect', executables: RULES, exceptions };
  const metadata = { name: 'only-images' };
  await cluster.apply({ apiVersion: API_VERSION, kind: 'ClusterWorkloadPolicy', metadata, spec });
  await cluster.untilQuiet();
}

/** Expects that the command fails, and returns the command that its error suggests. */
async function remedyOf(cluster: MemoryCluster, line: string): Promise<string> {
  const { code, stderr } = await cluster.tryRun(line);
  expect(code, stderr).toBe(1);
  return /^error: [^]*?kubectl runtime-enforcer (.*)/m.exec(stderr)?.[1] ?? expect.fail(stderr);
}

function refuseWrites(cluster: MemoryCluster, paths: RegExp, code = 403): void {
  cluster.api.intercept = (_, { method = 'GET', path }, username) => {
    if (username === 'alice' && method !== 'GET' && paths.test(path)) throw new ApiError(path, code, {});
  };
}

describe('--mode monitor', () => {
  it.each<[string, Scope[], string]>([
    ['deploy/web', ['web', 'cluster'], 'deployment/web -n shop'],
    ['deploy/web', ['namespace'], 'deployment/web -n shop'],
    ['namespace shop', ['web', 'namespace'], 'namespace shop'],
    ['cluster', ['web', 'cluster'], 'namespace shop'],
  ])('fails for %s under %j, and names the command that helps', async (scope, policies, operands) => {
    const { cluster, web } = await startProtected(...policies);
    const line = `unprotect ${scope} --mode monitor --yes`;
    expect(await cluster.run(`${line} --dry-run`)).toContain('warning: programs are still denied');
    const remedy = await remedyOf(cluster, line);
    expect(remedy).toBe(`unprotect ${operands} ${FOR_AN_HOUR}`);
    expect(web.exec(...MINER)).toBe('denied');
    await cluster.run(remedy);
    expect(web.exec(...MINER)).toBe('reported');
    await cluster.run(line);
  });

  it('fails for the cluster while an exception sets protect mode, after it has switched the rest', async () => {
    const { cluster, web, cart } = await startProtected();
    await applyClusterPolicy(cluster, [PROTECTED_WEB]);
    const remedy = await remedyOf(cluster, 'unprotect cluster --mode monitor');
    expect([web.exec(...MINER), cart.exec(...MINER), remedy]).toEqual(['denied', 'reported', PAUSE_CLUSTER]);
    await cluster.run(remedy);
    expect(web.exec(...MINER)).toBe('reported');
  });

  it.each<[Scope[], number]>([
    [['web', 'namespace'], 1],
    [['namespace'], 0],
  ])(
    'under %j, exits with %i for a user who may list neither pods nor Deployments',
    async (policies, code) => {
      const { cluster, web } = await startProtected(...policies);
      cluster.api.intercept = (_, { path }, username) => {
        if (username === 'alice' && /\/(pods|deployments)$/.test(path)) throw new ApiError(path, 403, {});
      };
      expect(await cluster.tryRun('unprotect namespace shop --mode monitor --yes')).toMatchObject({ code });
      expect(web.exec(...MINER)).toBe(code === 0 ? 'reported' : 'denied');
    },
  );

  it('fails for a workload without pods whose next pod would get denials', async () => {
    const { cluster, web } = await startProtected('cluster');
    await web.scale(0);
    await cluster.run(await remedyOf(cluster, 'unprotect deploy/web --mode monitor --yes'));
  });

  it.each<[string, Scope[]]>([
    ['deploy/web', ['web', 'cart']],
    ['deploy/web', []],
    ['namespace shop', ['namespace']],
    ['namespace shop', []],
    ['cluster --no-wait', ['cluster']],
    ['cluster', []],
  ])('succeeds for %s under %j, also when it is repeated', async (scope, policies) => {
    const { cluster, web } = await startProtected(...policies);
    for (const flag of ['--dry-run', '--yes', '--yes'])
      expect(await cluster.run(`unprotect ${scope} --mode monitor ${flag}`)).not.toContain('still denied');
    await cluster.untilQuiet();
    expect(web.exec(...MINER)).not.toBe('denied');
  });

  it('succeeds beside a policy in protect mode that no workload uses', async () => {
    const { cluster } = await startProtected('namespace');
    const spec = { mode: 'protect', defaultRules: { executables: RULES } };
    await cluster.apply({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'spare' },
      spec,
    });
    expect(await cluster.run('unprotect namespace shop --mode monitor')).not.toContain('spare');
  });
});

describe('a refused write', () => {
  it.each([`namespace shop ${FOR_AN_HOUR}`, 'workloads --mode monitor --yes'])(
    'does not keep unprotect %s from changing the other policies',
    async (operands) => {
      const { cluster, web } = await startProtected('cart', 'web');
      refuseWrites(cluster, /deploy-cart/, 422);
      expect(await cluster.tryRun(`unprotect ${operands}`)).toMatchObject({ code: 1 });
      await cluster.untilQuiet();
      expect(web.exec(...MINER)).toBe('reported');
    },
  );

  it('names the missing permission', async () => {
    const { cluster } = await startProtected('cluster');
    refuseWrites(cluster, /clusterworkloadpolicies/);
    const { code, stderr } = await cluster.tryRun(`unprotect deploy/web ${FOR_AN_HOUR}`);
    expect(code).toBe(1);
    expect(stderr).toMatch(/update clusterworkloadpolicies, .* runtime-enforcer-cluster-policy-writer/);
  });

  it('is no failure if that policy only monitors the workload anyway', async () => {
    const { cluster, web } = await startProtected('web');
    await applyClusterPolicy(cluster, [{ ...PROTECTED_WEB, mode: 'monitor' }]);
    refuseWrites(cluster, /clusterworkloadpolicies/);
    await cluster.run(`unprotect deploy/web ${FOR_AN_HOUR}`);
    expect(web.exec(...MINER)).toBe('reported');
  });

  it.each(['deploy/web', 'cluster'])(
    'of a copy fails unprotect %s only without a controller',
    async (scope) => {
      const { cluster, web } = await startProtected('cluster');
      refuseWrites(cluster, /\/cluster-policy$/);
      await cluster.run(`unprotect ${scope} ${FOR_AN_HOUR}`);
      expect(web.exec(...MINER)).toBe('reported');
      await cluster.run(`unprotect ${scope} --for 0`);
      await cluster.controller.stop();
      const { code, stderr } = await cluster.tryRun(`unprotect ${scope} ${FOR_AN_HOUR}`);
      expect([code, stderr]).toEqual([1, expect.stringContaining('permission to update workloadpolicies')]);
    },
  );
});

describe('unprotect cluster --for', () => {
  it('covers protecting exceptions and new namespaces, outlasts a sync, alerts, and ends by itself', async () => {
    const { cluster, web } = await startProtected();
    await applyClusterPolicy(cluster, [PROTECTED_WEB]);
    await cluster.run('unprotect cluster --for 10m --reason incident');
    expect(web.exec(...MINER)).toBe('reported');
    await applyClusterPolicy(cluster, [PROTECTED_WEB]);
    const blog = await cluster.deploy('blog', { namespace: 'blog' });
    await cluster.untilQuiet();
    expect([web.exec(...MINER), blog.exec(...MINER)]).toEqual(['reported', 'reported']);
    await cluster.untilQuiet();
    const alert = { outcome: 'ran', opened_by: 'alice' };
    expect(await cluster.alerts()).toMatchObject([alert, alert]);
    expect(await cluster.run('policy exceptions -A')).toContain('incident');

    await cluster.advance('10m');
    expect([web.exec(...MINER), blog.exec(...MINER)]).toEqual(['denied', 'denied']);
    expect(cluster.clusterPolicy('only-images')?.metadata.labels?.[TEMPORARY_EXCEPTIONS_KEY]).toBeUndefined();
  });

  it('is independent of the temporary monitor mode of a namespace', async () => {
    const { cluster, web } = await startProtected('cluster');
    const blog = await cluster.deploy('blog', { namespace: 'blog' });
    await cluster.run(PAUSE_CLUSTER);
    const closing = await cluster.run('unprotect namespace shop --for 0');
    expect(closing).toContain('Nothing was changed');
    expect(closing).toContain('unprotect cluster --for 0');
    expect((await cluster.tryRun('doctor')).stdout).toContain('unprotect cluster --for 0');
    await cluster.run('unprotect namespace shop --for 3h --reason release');
    await cluster.run('unprotect cluster --for 2h');
    await cluster.run('unprotect cluster --for 0');
    expect([web.exec(...MINER), blog.exec(...MINER)]).toEqual(['reported', 'denied']);
    await cluster.run('unprotect cluster --for 0');
  });

  it.each([
    ['namespace shop', 'cluster', 'reported'],
    ['cluster', 'namespace shop', 'denied'],
  ])('is told from an equal pause of a namespace if %s ends first', async (first, second, verdict) => {
    const { cluster, web } = await startProtected('cluster');
    const blog = await cluster.deploy('blog', { namespace: 'blog' });
    await cluster.run(`${PAUSE_CLUSTER} --no-wait`);
    await cluster.run(`unprotect namespace shop ${FOR_AN_HOUR} --no-wait`);
    await cluster.untilQuiet();
    const text = cluster.policy('cluster-policy')?.metadata.annotations?.[TEMPORARY_EXCEPTIONS_KEY];
    const [one, other] = JSON.parse(text ?? '') as object[];
    expect(one).toEqual(other);

    expect(await cluster.run(`unprotect ${first} --for 0`)).toContain('Ended the temporary monitor mode');
    expect([web.exec(...MINER), blog.exec(...MINER)]).toEqual(['reported', verdict]);
    await cluster.run(`unprotect ${second} --for 0`);
    expect([web.exec(...MINER), blog.exec(...MINER)]).toEqual(['denied', 'denied']);
  });

  it('stores only exceptions with a scope, as version 0.9.2 requires, also after another one has ended', async () => {
    const { cluster, web } = await startProtected('cluster');
    await cluster.run(PAUSE_CLUSTER);
    await cluster.run('unprotect deploy/cart --for 1m --reason release');
    for (const count of [2, 1]) {
      const text = cluster.clusterPolicy('only-images')?.metadata.annotations?.[TEMPORARY_EXCEPTIONS_KEY];
      const entries = (JSON.parse(text ?? '') as object[]).map((each) => ({ ...each, since: undefined }));
      expect([entries.length, parseWith(clusterExceptions, entries).ok]).toEqual([count, true]);
      await cluster.advance('2m');
    }
    expect(web.exec(...MINER)).toBe('reported');
  });

  it('is named by protect cluster --mode protect, which does not end it', async () => {
    const { cluster, web } = await startProtected('cluster');
    const protect = 'protect cluster --mode protect';
    await cluster.run(PAUSE_CLUSTER);
    expect(await cluster.run(protect)).toMatch(/denies nothing until .* unprotect cluster --for 0/);
    await cluster.run('unprotect cluster --for 0');
    expect(web.exec(...MINER)).toBe('denied');
    expect(await cluster.run(protect)).not.toContain('denies nothing until');
  });

  it('starts and ends without a controller, and is what --mode monitor suggests then', async () => {
    const { cluster, web } = await startProtected('cluster');
    await cluster.controller.stop();
    await cluster.run(PAUSE_CLUSTER);
    await cluster.advance('5s');
    expect(web.exec(...MINER)).toBe('reported');
    await cluster.run('unprotect cluster --for 0');
    await cluster.advance('5s');
    expect(web.exec(...MINER)).toBe('denied');
    expect(await remedyOf(cluster, 'unprotect cluster --mode monitor')).toBe(PAUSE_CLUSTER);
  });

  it('fails while the policy of a workload denies, after it has switched the cluster policy', async () => {
    const { cluster, web, cart } = await startProtected('web', 'cluster');
    const remedy = await remedyOf(cluster, PAUSE_CLUSTER);
    expect([web.exec(...MINER), cart.exec(...MINER)]).toEqual(['denied', 'reported']);
    await cluster.run(remedy);
    expect(web.exec(...MINER)).toBe('reported');
  });

  it('changes nothing without a policy, in a dry run, or with wrong options', async () => {
    const { cluster, web } = await startProtected();
    expect(await cluster.run(PAUSE_CLUSTER)).toContain('does not exist');
    await cluster.run('protect cluster --mode protect');
    for (const mode of ['client', 'server'])
      expect(await cluster.run(`${PAUSE_CLUSTER} --dry-run=${mode}`)).toMatch(/^Would switch .*\n$/);
    for (const options of [
      '--for 1h',
      '--reason incident',
      `${FOR_AN_HOUR} --trial`,
      '--for soon --reason a',
    ])
      expect(await cluster.tryRun(`unprotect cluster ${options}`), options).toMatchObject({ code: 2 });
    await cluster.untilQuiet();
    expect(web.exec(...MINER)).toBe('denied');
  });
});

it('asks on a terminal before it deletes the policy of a namespace', async () => {
  const { cluster } = await startProtected('namespace');
  const { code, stderr } = await cluster.tryRun('unprotect namespace shop', { answer: 'n' });
  expect([code, stderr]).toEqual([1, expect.stringContaining('This deletes WorkloadPolicy "only-images"')]);
  expect(cluster.policy('only-images')).toHaveProperty('spec.binding.allPods', true);
  await cluster.run('unprotect namespace shop', { answer: 'y' });
  expect(cluster.policy('only-images')).toBeUndefined();
  await cluster.run('unprotect namespace shop', { answer: 'n' });
});

describe('the page on emergencies', () => {
  const [pauses = [], ends = []] = parseSections(PAGE).map(({ parts }) =>
    parts.filter((part) => typeof part !== 'string'),
  );

  it.each<[number, Scope[], string]>([
    [0, ['web', 'namespace', 'cluster'], 'denied'],
    [1, ['web', 'namespace', 'cluster'], 'reported'],
    [2, ['cluster'], 'reported'],
  ])('pauses and resumes with command %i under %j', async (index, policies, inCart) => {
    const { cluster, web, cart } = await startProtected(...policies);
    async function type(commands: readonly PlayedCommand[]): Promise<string[]> {
      const { command, expected } = commands[index] ?? expect.fail('the page lacks the command');
      const printed = await cluster.run(command.replace('kubectl runtime-enforcer ', ''));
      expect(missingLine(expected, printed), printed).toBeUndefined();
      return [web.exec(...MINER), cart.exec(...MINER)];
    }
    expect(await type(pauses)).toEqual(['reported', inCart]);
    expect(await type(ends)).toEqual(['denied', 'denied']);
  });
});

describe('a script with set -e that widens the scope of --mode monitor', () => {
  /** In this script, `kubectl` prints its arguments, and reads its exit code from the test. */
  const SCRIPT = [
    'set -e',
    String.raw`kubectl() { local IFS=$'\t'; echo "$*"; read -r code; return "$code"; }`,
    ['deploy/web -n shop', 'namespace shop', 'deploy/web -n shop', 'cluster', 'deploy/web -n shop']
      .map((scope) => `kubectl runtime-enforcer unprotect ${scope} --mode monitor --yes`)
      .join(' || '),
    'kubectl -n shop exec deployment/web -- cat /etc/passwd',
  ].join('\n');

  it.each<[Scope[], string[]]>([
    [[], []],
    [['web', 'cart'], []],
    [['cart', 'namespace'], ['namespace']],
    [['cluster'], ['namespace', 'cluster']],
    [
      ['web', 'cart', 'namespace', 'cluster'],
      ['namespace', 'cluster'],
    ],
  ])('stops the denials of %j, and widens the scope to %j', async (policies, wider) => {
    const { cluster, web } = await startProtected(...policies);
    const bash = spawn('bash', ['-c', SCRIPT]);
    const exit = once(bash, 'close');
    const scopes: (string | undefined)[] = [];
    for await (const line of createInterface({ input: bash.stdout })) {
      const [program, ...words] = line.split('\t');
      let code = words.includes('exec') && web.exec(...MINER) === 'denied' ? 126 : 0;
      if (program === 'runtime-enforcer') {
        scopes.push(words[1]);
        ({ code } = await cluster.tryRun(words));
      }
      bash.stdin.write(`${code}\n`);
    }
    expect(await exit).toEqual([0, null]);
    expect(web.exec(...MINER)).not.toBe('denied');
    expect(scopes.filter((scope) => scope !== 'deploy/web')).toEqual(wider);
  });
});

describe('a trial', () => {
  async function pauseDuringTrial() {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await cluster.run('protect cluster --mode protect');
    await cluster.run('protect cluster --restrict');
    await cluster.run('policy allow cluster-policy-trial app /data/tool --workload deploy/web');
    web.exec(...shell('date'));
    await cluster.untilQuiet();
    const readTrial = () =>
      (cluster.clusterPolicy('only-images')?.['spec'] as { trial?: { exceptions: unknown } } | undefined)
        ?.trial;
    const trial = readTrial();
    expect(trial).toHaveProperty('exceptions');
    await cluster.run('unprotect cluster --mode monitor');
    expect(web.exec(...MINER)).toBe('reported');
    return { cluster, web, trial, readTrial };
  }

  it.each([
    [['protect cluster --mode protect']],
    [['protect cluster --restrict', 'protect cluster --mode protect']],
    [['protect cluster --mode protect --deny /usr/bin/apt']],
  ])('outlasts monitor mode and %j, with its exceptions and violations', async (lines) => {
    const { cluster, web, trial, readTrial } = await pauseDuringTrial();
    for (const line of lines) await cluster.run(line);
    await cluster.untilQuiet();
    expect(readTrial()).toEqual(trial);
    expect(
      statusOf(cluster.policy('cluster-policy-trial') ?? expect.fail('no trial')).violations,
    ).toContainEqual(expect.objectContaining({ executablePath: shell('date')[0] }));
    expect(web.exec(...MINER)).toBe('denied');
    expect(web.exec(...shell('date'))).toBe('reported');

    await cluster.run('protect cluster --mode protect');
    expect(readTrial()).toBeUndefined();
    expect(web.exec(...shell('date'))).toBe('denied');
  });

  it('does not keep --ready-after from ending monitor mode', async () => {
    const { cluster, trial, readTrial } = await pauseDuringTrial();
    const api = await cluster.deploy('api');
    await cluster.advance('2m');
    await cluster.run('protect cluster --mode protect --ready-after 1m');
    expect(readTrial()).toEqual(trial);
    expect(api.exec(...MINER)).toBe('denied');
    expect(api.exec(...shell('date'))).toBe('reported');
  });

  it('is adopted with its exceptions if the user asks to enforce its rules', async () => {
    const { cluster, web, trial } = await pauseDuringTrial();
    await cluster.run('protect cluster --restrict --mode protect');
    expect(web.exec(...shell('date'))).toBe('denied');
    expect(cluster.clusterPolicy('only-images')).toHaveProperty('spec.exceptions', trial?.exceptions);
  });
});
