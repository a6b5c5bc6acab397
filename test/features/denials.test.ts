// From a denial to a decision: the evidence, the two branches, and what their commands do.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { POLICIES, policyOf } from '../../kubectl-plugin/src/cluster/objects.ts';
import { groupViolations } from '../../kubectl-plugin/src/ui/server/violation-groups.ts';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { decidePath } from '@runtime-enforcer/api/policy/matcher';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';

const SHELL = '/usr/bin/dash';
const shell = (text: string) => ({ command: ['sh', '-c', text] });
const CREATED = { fileState: 'Created' } as const;
/** As the alerts print them, also those of 0.4.0. */
const OF_SHELL = `explain deployment/web ${SHELL} -n shop -c app --caller /app/server`;
const OF_MINER = 'explain deployment/web /tmp/miner -n shop -c app --caller /app/server --changed';
const OF_WORKLOAD = 'violations -n shop --workload web -o wide';

async function print(cluster: MemoryCluster, line: string): Promise<string> {
  await cluster.untilQuiet();
  const { stdout, stderr } = await cluster.tryRun(line);
  return stdout + stderr;
}

function policyCommandsIn(output: string): string[] {
  return output.match(/(?<=^ +kubectl runtime-enforcer )policy (allow|set) .*/gm) ?? [];
}

/** Runs every printed command that changes a policy and needs no confirmed release, and returns them. */
async function follow(cluster: MemoryCluster, line: string): Promise<string[]> {
  const [unconditional = ''] = (await print(cluster, line)).split('first confirm with its team');
  const commands = policyCommandsIn(unconditional);
  for (const command of commands) await cluster.run(command);
  await cluster.untilQuiet();
  return commands;
}

function policiesIn(cluster: MemoryCluster) {
  return cluster.api.list(collectionPath(POLICIES, 'shop')).map((each) => policyOf(each));
}

function groupsOnPage(cluster: MemoryCluster) {
  return groupViolations(policiesIn(cluster));
}

/** A web server whose own policy lists only the server. */
async function startWithAllowList(mode: string, settings: object = {}) {
  const cluster = await startCluster();
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode, rulesByContainer: { app: { executables: { allowed: ['/app/server'], ...settings } } } },
  });
  await cluster.untilQuiet();
  return { cluster, web: await cluster.deploy('web', { policy: 'web' }) };
}

async function startRestricted() {
  const cluster = await startCluster();
  const web = await cluster.deploy('web', { replicas: 2 });
  await cluster.run('protect cluster --restrict --mode protect --yes');
  return { cluster, web };
}

/** The denials of a workload that was released long ago get a recording, and not the steps for a release. */
async function startRestrictedLongAgo() {
  const scene = await startRestricted();
  await scene.cluster.skip('2h');
  await scene.cluster.advance('90s');
  return scene;
}

describe('a dropped program', () => {
  it('is shown as it was stored, with what else its container tried, before any advice', async () => {
    const { cluster, web } = await startRestricted();
    const [one, other] = web.pods;
    one?.exec(SHELL, shell('id'));
    await cluster.advance('1m');
    for (const pod of [one, one, other]) pod?.exec('/tmp/miner', CREATED);
    const output = await print(cluster, OF_MINER);
    expect(output).toMatch(
      /^Denied: .*\n\nImage: .*\nPause: +A pause would also let the suspected exec run\..*\nPods: +web-\S+, web-\S+\nCaller: +\/app\/server\nFile: +created in the container \(Created\)\nCount: +denied 3 times\nFirst seen: .*\nLast seen: .*\nAlso tried: .* \/usr\/bin\/dash by \/app\/server: denied 1 time\n/,
    );
    expect(output).not.toMatch(/Modified|chmod/);
    expect(output).toMatch(/\nIf this is an attack:\n[^]*\nIf the workload needs it:\n[^]*--allow-drift/);
    const prose = output
      .split('If this is an attack')[1]
      ?.split('\n')
      .filter((line) => !/^ +kubectl /.test(line));
    expect(prose?.filter((line) => line.includes('kubectl '))).toEqual([]);

    const listing = await print(cluster, OF_WORKLOAD);
    expect(listing).toMatch(/If this is an attack:\n +\/tmp\/miner: [^]*If the workload needs it:/);
    expect(listing).not.toContain('policy allow');
    expect(groupsOnPage(cluster).find(({ executable }) => executable === '/tmp/miner')).toMatchObject({
      nearby: [expect.stringContaining(SHELL)],
      branches: [{ title: 'If this is an attack' }, { title: 'If the workload needs it' }],
    });
  });

  it('is one row under a trial that began later and records arguments', async () => {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await cluster.run('protect cluster --mode protect --yes');
    web.exec('/tmp/miner', CREATED);
    await cluster.run('protect cluster --restrict --yes');
    await cluster.run('policy set cluster-policy-trial app violationArguments=Record --workload deploy/web');
    for (const pool of ['a', 'b']) {
      await cluster.untilQuiet();
      web.exec('/tmp/miner', { ...CREATED, command: ['miner', pool] });
    }
    await cluster.untilQuiet();
    expect((await cluster.tryRun('violations --no-headers')).stdout).toMatch(
      /^.* 3 +protect .*\/tmp\/miner.*\n$/,
    );
    expect(groupsOnPage(cluster)).toMatchObject([{ record: { action: 'protect', occurrences: 3 } }]);
  });

  it('is counted without an incident that was acknowledged', async () => {
    const { cluster, web } = await startRestricted();
    web.exec('/tmp/miner', CREATED);
    await cluster.untilQuiet();
    await cluster.run('policy ack cluster-policy 0 --reason test --yes --wait');
    await cluster.advance('20m');
    web.exec('/tmp/miner', CREATED);
    expect(await print(cluster, OF_MINER)).toMatch(
      /Count: +denied 1 time\nFirst seen: +(.*)\nLast seen: +\1\n/,
    );
  });

  it.each([
    ['an allow-list', {}, false],
    ['a policy that denies unlisted containers', { unlistedContainers: 'deny' }, true],
    ['default rules', { defaultRules: { executables: { allowed: [], unlistedCommands: 'Deny' } } }, true],
  ])('is copied by programs that may start under %s', async (_, fields, isDenied) => {
    const cluster = await startCluster();
    await cluster.apply({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'web' },
      spec: {
        mode: 'protect',
        rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } },
        ...fields,
      },
    });
    await cluster.untilQuiet();
    const web = await cluster.deploy('web', { policy: 'web', replicas: 2 });
    await cluster.run('protect cluster --restrict --mode protect --yes');
    for (const pod of web.pods) pod.exec('/tmp/miner', CREATED);
    const first = await print(cluster, OF_MINER);
    expect([
      first.includes('Policy web denies the debug container'),
      first.includes('kubectl debug'),
    ]).toEqual([isDenied, !isDenied]);
    if (isDenied) {
      const guide = readFileSync(join(REPOSITORY, 'docs/guides/respond-to-a-denial.md'), 'utf8');
      await cluster.run(/policy set POLICY .*/.exec(guide)?.[0].replace('POLICY', 'web') ?? '');
    }
    const [attack = ''] = (await print(cluster, OF_MINER)).split('If the workload needs it');
    expect(attack.match(/kubectl (debug|wait|exec|delete) .*/g)).toEqual([
      expect.stringMatching(/^kubectl debug web-\S+ -c evidence .*--target=app .* -- sleep 3600$/),
      expect.stringMatching(/^kubectl wait pod\/web-/),
      expect.stringMatching(
        /^kubectl exec web-\S+ -c evidence -n shop -- cat \/proc\/1\/root\/tmp\/miner > /,
      ),
      expect.stringMatching(/^kubectl delete pod web-\S+ web-/),
    ]);

    expect(policyCommandsIn(attack)).toEqual([]);
    const subject = { container: 'evidence', labels: new Map([[POLICY_LABEL, 'web']]), nowMs: Date.now() };
    for (const { rules } of selectAmong(subject, policiesIn(cluster)).applied) {
      for (const [path, caller] of [
        ['/bin/sleep', FIRST_PROGRAM],
        ['/bin/cat', RUNTIME],
      ] as const)
        expect(decidePath(rules, path as ExecutablePath, { caller }).outcome).not.toBe('violation');
    }
    expect(['/tmp/miner', '/bin/cat'].map((path) => web.exec(path, CREATED))).toEqual(['denied', 'denied']);
  });

  it('can be allowed by its ID after an acknowledgement', async () => {
    const { cluster, web } = await startRestricted();
    web.exec('/data/tool', { fileState: 'Volume' });
    await cluster.untilQuiet();
    await cluster.run('policy ack cluster-policy 0 --reason test --yes');
    await cluster.untilQuiet();
    await cluster.run('policy allow cluster-policy --from-violations --id 0 --for 20m');
    await cluster.untilQuiet();
    expect(web.exec('/data/tool', { fileState: 'Volume' })).toBe('allowed');
  });
});

describe.each([
  ['shells: Deny', startRestrictedLongAgo],
  ['an allow-list without it', () => startWithAllowList('protect')],
])('a shell of the application under %s', (_, start) => {
  it.each([OF_SHELL, OF_WORKLOAD])('gets its text and no injection by the commands of "%s"', async (line) => {
    const { cluster, web } = await start();
    web.exec(SHELL, shell('ping -c1 x;id'));
    expect(await print(cluster, line)).not.toContain('shellCallers+=');
    expect(await follow(cluster, line)).toEqual([
      expect.stringMatching(/violationArguments=Record .*--for 24h$/),
    ]);
    expect(await follow(cluster, line)).toEqual([]);

    for (const text of ['ping -c1 a', 'ping -c1 x;id']) {
      web.exec(SHELL, shell(text));
      await cluster.untilQuiet();
    }
    const output = await print(cluster, OF_SHELL);
    expect(output).toMatch(
      /Command: +sh -c 'ping -c1 x;id' \(denied 1 time, may be an injection\)\n +sh -c 'ping -c1 a'/,
    );
    expect(output).toMatch(/If this is an attack:\n.*;id` may be an attack/);
    expect(policyCommandsIn(output)).toEqual([expect.stringContaining("+=ping -c1 a'")]);

    web.exec(SHELL, shell('ping -c1 a'));
    expect(await print(cluster, OF_SHELL)).toMatch(/If this is an attack:\n.*;id` may be an attack/);
    await follow(cluster, OF_SHELL);
    expect(web.exec(SHELL, shell('ping -c1 a'))).toBe('allowed');
    expect(web.exec(SHELL, shell('ping -c1 x;id'))).toBe('denied');

    await cluster.skip('25h');
    await cluster.advance('2m');
    web.exec(SHELL, shell('secret'));
    expect(await print(cluster, OF_WORKLOAD)).not.toContain('sh -c secret');
  });
});

it('records texts again after an earlier recording was ended for good', async () => {
  const { cluster, web } = await startRestrictedLongAgo();
  for (const value of ['Record', 'Omit'])
    await cluster.run(`policy set cluster-policy app violationArguments=${value} --workload deploy/web`);
  await cluster.untilQuiet();
  web.exec(SHELL, shell('id'));
  await follow(cluster, OF_SHELL);
  web.exec(SHELL, shell('id'));
  expect(await print(cluster, OF_SHELL)).toMatch(/Command: +sh -c id/);
});

it('links the page of the last resort, and prints no command for it', async () => {
  const { cluster, web } = await startRestricted();
  await cluster.run('policy set cluster-policy app violationArguments=Record --workload deploy/web');
  await cluster.untilQuiet();
  for (const name of ['ann', 'bob']) web.exec(SHELL, shell(`perl -e 'print "${name}"'`));
  for (const line of [OF_SHELL, OF_WORKLOAD]) {
    const output = await print(cluster, line);
    expect(output).toMatch(/needs it:[^]*no rule can allow[^]*shell-commands\.md#when-no-rule-is-possible/);
    expect(output).not.toContain('shellCallers+=');
  }
});

describe('a program that an injection has started', () => {
  it('shares no printed command with another one, also if the shell is allowed', async () => {
    const { cluster, web } = await startWithAllowList('monitor');
    for (const path of ['/usr/bin/id', '/usr/bin/cat']) web.exec(path, { caller: SHELL });
    expect(policyCommandsIn(await print(cluster, 'violations')).map((each) => each.match(/--id/g))).toEqual([
      ['--id'],
      ['--id'],
    ]);
  });

  it('gets no command from violations, and is left out when all violations are allowed', async () => {
    const { cluster, web } = await startWithAllowList('monitor');
    await cluster.run(`policy set web app violationArguments=Record allowedInScripts+=${SHELL}`);
    await cluster.untilQuiet();
    for (const text of ['ping -c1 a', 'ping -c1 x;id']) web.exec(SHELL, shell(text));
    for (const path of ['/usr/bin/ping', '/usr/bin/id']) web.exec(path, { caller: SHELL });
    web.exec('/usr/bin/cat');
    expect((await print(cluster, 'violations')).match(/To allow \/\S+/g)).toEqual(['To allow /usr/bin/cat,']);
    expect(await cluster.run('policy allow web --from-violations', { exitCode: 3 })).toContain(
      '/usr/bin/id may be an attack',
    );
    await cluster.untilQuiet();
    const verdicts = ['/usr/bin/ping', '/usr/bin/id'].map((path) => web.exec(path, { caller: SHELL }));
    expect(verdicts).toEqual(['allowed', 'reported']);
  });
});

describe('allowing all violations of a shell that the allow-list lacks', () => {
  it.each([
    ['', 'denied'],
    ['--id 0', 'allowed'],
  ])('applies only a named text beside an injection: --from-violations %s', async (option, honest) => {
    const { cluster, web } = await startWithAllowList('protect');
    await cluster.run('policy set web app violationArguments=Record --wait');
    const texts = ['ping -c1 a', 'ping -c1 x;id'];
    for (const text of texts) {
      web.exec(SHELL, shell(text));
      await cluster.untilQuiet();
    }
    await cluster.run(`policy allow web --from-violations --wait ${option}`.trim(), {
      exitCode: option === '' ? 3 : 0,
    });
    expect(texts.map((text) => web.exec(SHELL, shell(text)))).toEqual([honest, 'denied']);
  });

  it('lists a shell without a recorded command only with --id, and states the cost', async () => {
    const { cluster, web } = await startWithAllowList('protect');
    web.exec(SHELL, shell('date'));
    await cluster.untilQuiet();
    expect(await cluster.run('policy allow web --from-violations --wait', { exitCode: 3 })).toContain(
      '--from-violations --id 0',
    );
    expect(web.pod.decide(SHELL, shell('uptime')).verdict).toBe('denied');
    expect(await cluster.run('policy allow web --from-violations --id 0 --wait')).toContain(
      'starts any program that it is given',
    );
    expect(web.exec(SHELL, shell('uptime'))).toBe('allowed');
  });
});

it.each([
  ['cluster', '7d'],
  ['namespace shop --mode protect', '24h'],
])('the preview of protect %s --restrict records an unknown text for %s', async (scope, time) => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  web.exec(SHELL, shell('ping -c1 x;id'));
  await cluster.advance('1m');
  await cluster.run('protect cluster --mode protect --yes');
  const preview = await cluster.run(`protect ${scope} --restrict --yes`);
  expect(preview).not.toContain('shellCallers');
  const commands = preview.match(/(?<=kubectl runtime-enforcer )policy set .*/g) ?? [];
  expect(commands).toEqual([expect.stringMatching(new RegExp(`violationArguments=Record .*--for ${time}$`))]);
  await cluster.run(`${commands[0] ?? ''} --wait`);
  web.exec(SHELL, shell('date'));
  expect(await print(cluster, OF_WORKLOAD)).toContain('sh -c date');
});

it('advises no recording at the adoption of a trial that records for a limited time', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run(
    'policy set cluster-policy-trial app violationArguments=Record --workload deploy/web --for 7d --wait',
  );
  for (const text of ['ping -c1 x', 'ping -c1 x', 'ping -c1 x;id']) web.exec(SHELL, shell(text));
  await cluster.advance('1m');
  const adoption = await cluster.run('protect cluster --mode protect --yes');
  expect(adoption).toContain('LEFT OUT, because it may be an attack');
  expect(adoption).not.toContain('To record');
});

describe('an unlisted shell that needs only its place in allowedInScripts', () => {
  const AWK = '/usr/bin/mawk';
  const TEXT = 'date +%s';

  async function startScript(executables: object) {
    const settings = { drift: 'Deny', violationArguments: 'Record', ...executables };
    const { cluster, web } = await startWithAllowList('protect', settings);
    return { cluster, start: (text: string) => web.exec(SHELL, { ...shell(text), caller: AWK }) };
  }
  const EXPLAIN = `explain deployment/web ${SHELL} -n shop -c app --caller ${AWK}`;

  it('gets no command, because a caller of that list could pass any text', async () => {
    const { cluster, start } = await startScript({ allowedInScripts: [AWK] });
    expect(start(TEXT)).toBe('denied');
    expect(await print(cluster, EXPLAIN)).toContain(`the policy cannot limit the shell commands of ${AWK}`);
    expect(await follow(cluster, EXPLAIN)).toEqual([]);
  });

  it('gets no command beside an injection', async () => {
    const { cluster, start } = await startScript({ allowedInScripts: [AWK] });
    for (const text of [TEXT, `${TEXT}; id`]) start(text);
    await cluster.untilQuiet();
    start(TEXT);
    expect(await follow(cluster, EXPLAIN)).toEqual([]);
  });

  it('gets a command that allows no other text, if its text is listed', async () => {
    const { cluster, start } = await startScript({
      allowedInScripts: ['/usr/bin/bash'],
      allowedShellCommands: [TEXT],
    });
    expect(start(TEXT)).toBe('denied');
    expect(await print(cluster, EXPLAIN)).not.toContain('any command');
    expect(await follow(cluster, EXPLAIN)).toHaveLength(1);
    expect([start(TEXT), start('id')]).toEqual(['allowed', 'denied']);
  });
});

it('does not describe a violation in explain if none is stored', async () => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict');
  await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
  await cluster.deploy('web');
  const printed = await cluster.run('explain deploy/web /usr/bin/dash --caller /app/server', { exitCode: 3 });
  expect(printed).toContain('No violation is stored');
  expect(printed).not.toContain('this violation');
  expect(printed).toContain('pass it to "explain" after "--"');
  const line = 'explain deploy/web /usr/bin/dash --caller /app/server -- sh -c date';
  expect(await cluster.run(line, { exitCode: 3 })).toContain('allowedShellCommands+=date');
});
