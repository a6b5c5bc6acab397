// Applications that pass input of their clients to a shell. Each goes through a trial of `protect cluster --restrict`
// with only the commands that the plugin prints. After the adoption it must work with values that the trial never saw.
// An injection must be denied, unless the plugin has said that no entry can list the application's texts.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import { POLICY_COPY_NAME, TRIAL_POLICY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { eventually } from '../../harness/runner/eventually.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import type { ViolationLine } from '../../harness/runtime/enforcer.ts';
import { containerPid, execIn, type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import { replicaOf } from '../../harness/runtime/proposals.ts';
import { forwardHostPorts, type HostPorts } from '../cluster-agent/host-network.ts';
import { WITH_VALUES } from './applications.ts';
import { type Mailbox, openMailbox, send } from './clients.ts';
import { createVolume, exceptionsOf, load, mustServe, violationsOf } from './observations.ts';
import { callOperator, OPERATOR_PORT_VARIABLE } from './operator-protocol.ts';
import { OWN_SHELL_SCENARIOS } from './own-shell-scenarios.ts';
import { INJECTED_OUTPUT, type Running, type Scenario } from './scenario.ts';
import { VALUE_SCENARIOS } from './value-scenarios.ts';

const FIRST_SHELL_BUDGET_MS = 300_000;
/** A script that the test writes into a container. Its violation marks the end of the records. */
const MARKER = '/tmp/marker';
const [, , , gitea] = WITH_VALUES;
const GIT_ROOT = '/data/git/repositories';

type RunningPod = Running & { readonly pod: Pod };

enforcedSuite(
  'through a trial of "protect cluster --restrict"',
  (suite) => {
    const { cri } = suite;
    let ports: HostPorts;
    let mailbox: Mailbox;
    before(async () => {
      ports = await forwardHostPorts([Number(process.env[OPERATOR_PORT_VARIABLE])]);
      mailbox = await openMailbox();
    });
    after(() => {
      mailbox.close();
      ports.close();
    });

    /** Starts the application on empty volumes. */
    async function withPod<Result>(
      { application, volumes = [] }: Pick<Scenario, 'application' | 'volumes'>,
      suffix: 'b' | 'c' | 'd',
      use: (running: RunningPod) => Promise<Result>,
    ): Promise<Result> {
      const data = await createVolume();
      const mounts = [{ hostPath: data, containerPath: '/data', readonly: false }];
      for (const containerPath of volumes)
        mounts.push({ hostPath: await createVolume(), containerPath, readonly: false });
      const { name, labels } = replicaOf(application.name);
      const pod = await runPod(cri, {
        name: `${name.slice(0, -1)}${suffix}`,
        namespace: application.name,
        labels,
        runtime: 'crun',
        containers: [{ name: 'main', image: application.image, command: [], mounts }],
      });
      try {
        return await use({ pod, data, mailbox, violations: async () => await violationsOf(suite, pod) });
      } finally {
        await removePod(cri, pod);
      }
    }

    async function mustBeReady({ application, awaitReady }: Scenario, running: RunningPod): Promise<void> {
      await (awaitReady?.(running) ?? mustServe(suite, running.pod, application));
    }

    /** All violations that a pod has caused until now. */
    async function collect(pod: Pod, marker: string): Promise<readonly ViolationLine[]> {
      const executablePath = `${MARKER}-${marker}`;
      const root = `/proc/${await containerPid(cri, pod, 'main')}/root`;
      await writeFile(`${root}${executablePath}`, '#!/bin/sh\n', { mode: 0o755 });
      await execIn(cri, pod, 'main', [executablePath]);
      await suite.enforcer.violation({ podName: pod.spec.name, executablePath });
      return (await violationsOf(suite, pod)).filter((line) => !line.executablePath.startsWith(MARKER));
    }

    /** Follows the command that `violations` prints for a shell without a text. Returns those violations. */
    async function startRecording({ application }: Scenario, { pod }: RunningPod) {
      await suite.enforcer.violation({ podName: pod.spec.name }, FIRST_SHELL_BUDGET_MS);
      const lines = await violationsOf(suite, pod);
      for (const line of lines) assert.equal(line.arguments, undefined);
      await load(suite, (await callOperator('follow', application.name, lines, 'To record')).trial);
      return lines;
    }

    /** For an application that starts shells on request, the recording begins in the running pod. */
    async function recordInPod(scenario: Scenario, running: RunningPod): Promise<void> {
      await scenario.startShell?.(running);
      await startRecording(scenario, running);
      const hasText = async () => {
        await scenario.startShell?.(running);
        const lines = await collect(running.pod, `recording-${Date.now()}`);
        return lines.some((line) => line.arguments !== undefined) || undefined;
      };
      await eventually('a text is recorded', hasText, FIRST_SHELL_BUDGET_MS);
    }

    /** Follows the command that `violations` prints for the recorded texts. */
    async function acceptOffer(
      { application, needs }: Scenario,
      lines: readonly ViolationLine[],
    ): Promise<void> {
      const isByHand = needs.kind === 'texts' && needs.hasEntryByHand === true;
      const label = needs.kind === 'shell' ? 'As the last resort' : 'To allow';
      const { printed, trial } = await callOperator('follow', application.name, lines, label);
      if (needs.kind === 'shell') assert.match(printed, /WILL BE DENIED: .*no rule can allow/);
      else if (isByHand) assert.match(printed, /WILL BE DENIED: .*only the placeholder \{\}\{\} matches/);
      else assert.doesNotMatch(printed, /shellCallers|WILL BE DENIED/);
      const leftOut = printed.match(/(?<=^ +shell command: ).*(?=\n.*\n +LEFT OUT)/gm) ?? [];
      assert.deepEqual(leftOut, needs.kind === 'texts' ? (needs.leftOut ?? []) : []);
      await load(suite, trial);
    }

    async function runTrial(scenario: Scenario): Promise<void> {
      const { application, startShell, rehearse, needs, injections } = scenario;
      await callOperator('protect', application.name, '--restrict');
      await load(suite, await callOperator('trial', application.name));
      const startsShellAtOnce = needs.kind !== 'nothing' && startShell === undefined;
      const ofFirstPod = startsShellAtOnce
        ? await withPod(scenario, 'b', async (running) => await startRecording(scenario, running))
        : [];
      await withPod(scenario, 'c', async (running) => {
        await mustBeReady(scenario, running);
        if (startShell !== undefined) await recordInPod(scenario, running);
        await rehearse?.(running);
        const lines = await collect(running.pod, 'trial');
        if (needs.kind === 'nothing') assert.deepEqual(lines, []);
        else await acceptOffer(scenario, [...ofFirstPod, ...lines]);
        // A trial denies nothing.
        for (const inject of injections) assert.match(await inject(running), INJECTED_OUTPUT);
      });
    }

    async function mustDenyInjections(scenario: Scenario, running: RunningPod): Promise<void> {
      const { application, awaitReady, program, injections } = scenario;
      // The greeting of pm2 has the server's process ID, so a crash would show.
      const greeting = async () =>
        awaitReady ? '' : /\w+ serves[\w ]*/.exec(await send(application, application.request))?.[0];
      const earlier = await greeting();
      for (const inject of injections) assert.doesNotMatch(await inject(running), INJECTED_OUTPUT);
      const denials = (await collect(running.pod, 'injected')).map(
        ({ policyName, action, reason, caller }) => ({
          policyName,
          action,
          reason,
          caller,
        }),
      );
      const denial = {
        policyName: POLICY_COPY_NAME,
        action: 'protect',
        reason: 'Caller',
        caller: program,
      };
      assert.deepEqual(
        denials,
        injections.map(() => denial),
      );
      assert.equal(await greeting(), earlier);
    }

    /** Pushes a commit as the repository's owner. The first push creates the repository. Returns git's exit code. */
    async function push({ pod }: RunningPod, owner: string, repository: string): Promise<number> {
      const url = `http://${owner}:password@127.0.0.1:${gitea.port}/${owner}/${repository}.git`;
      const commit = 'git -c user.name=a -c user.email=a@example.org commit --allow-empty -m a';
      const script = `git init -b main /tmp/work && cd /tmp/work && ${commit} && git push ${url} main`;
      const result = await execIn(cri, pod, 'main', ['sh', '-c', script]);
      assert.ok(result.started);
      console.log(result.stderr);
      return result.exitCode;
    }

    it('gitea accepts a push to a new repository of another owner, and a dropped hook is denied', async () => {
      await load(suite, await callOperator('protect', gitea.name, '--restrict'));
      await withPod({ application: gitea }, 'b', async (running) => {
        await mustServe(suite, running.pod, gitea);
        assert.equal(await push(running, 'ann', 'shop'), 0);
        const printed = await callOperator('explain', gitea.name, await collect(running.pod, 'trial'));
        assert.match(printed.replaceAll(/\s+/g, ' '), /is on a volume that the container can write to/);

        const adopted = await callOperator('protect', gitea.name, '--mode protect');
        const hooks = ['post-receive', 'pre-receive', 'update'].flatMap((name) => [name, `${name}.d/gitea`]);
        assert.deepEqual(
          exceptionsOf(adopted).map((each) => ({
            ...each,
            allowedPatterns: each.allowedPatterns?.toSorted(),
          })),
          [{ allowedPatterns: hooks.map((hook) => `${GIT_ROOT}/*/*.git/hooks/${hook}`) }],
        );
        await load(suite, adopted);
      });
      await withPod({ application: gitea }, 'c', async (running) => {
        await mustServe(suite, running.pod, gitea);
        assert.equal(await push(running, 'bob', 'new.site-2'), 0);
        assert.deepEqual(await collect(running.pod, 'adopted'), []);

        // Gitea's hook runs every file of this directory.
        const dropped = `${GIT_ROOT}/bob/new.site-2.git/hooks/pre-receive.d/dropped`;
        const onHost = dropped.replace('/data', running.data);
        await writeFile(onHost, '#!/bin/sh\necho > /data/injected\n', { mode: 0o755 });
        assert.notEqual(await push(running, 'bob', 'new.site-2'), 0);
        assert.ok(!existsSync(join(running.data, 'injected')));
        const denials = await collect(running.pod, 'injected');
        assert.deepEqual(
          denials.map(({ executablePath, action }) => [executablePath, action]),
          [[dropped, 'protect']],
        );
      });
    });

    for (const scenario of [...VALUE_SCENARIOS, ...OWN_SHELL_SCENARIOS]) {
      const { application, work, needs } = scenario;
      const { name } = application;
      const result =
        needs.kind === 'shell'
          ? 'is named as needing its shell, and works with the last resort'
          : 'works without shellCallers, and an injection is denied';
      it(`${name} ${result}`, async () => {
        await load(suite, await callOperator('protect', name, '--mode protect'));
        await runTrial(scenario);

        const adopted = await callOperator('protect', name, '--mode protect');
        await load(suite, adopted);
        await suite.enforcer.remove(`${name}-${TRIAL_POLICY_NAME}`);
        await withPod(scenario, 'd', async (running) => {
          await mustBeReady(scenario, running);
          await work?.(running);
          checkViolationsOfWork(scenario, await collect(running.pod, 'adopted'));
          if (scenario.injections.length > 0) await mustDenyInjections(scenario, running);
        });
        checkException(scenario, adopted);
      });
    }
  },
  // This is the value that the guide for production sets.
  { args: ['--denial-error=EACCES'] },
);

function checkViolationsOfWork({ writtenScript }: Scenario, lines: readonly ViolationLine[]): void {
  if (writtenScript === undefined) assert.deepEqual(lines, []);
  else
    assert.deepEqual(
      lines.map(({ executablePath, action }) => [writtenScript.test(executablePath), action]),
      [[true, 'monitor']],
      JSON.stringify(lines),
    );
}

function checkException({ needs, program }: Scenario, policy: string): void {
  const exceptions = exceptionsOf(policy);
  assert.equal(exceptions.length, needs.kind === 'nothing' ? 0 : 1, policy);
  if (needs.kind === 'nothing') return;
  const { allowedShellCommands = [], ...others } = exceptions[0] ?? {};
  const lastResort = needs.kind === 'shell' ? { shellCallers: [program] } : {};
  // The recording ends by itself, so it is not in the spec.
  assert.deepEqual(others, lastResort);
  const expected = needs.kind === 'texts' ? needs.entries : [];
  // An entry that fits its regular expression is replaced by it, so that a failure shows all differences.
  const found = allowedShellCommands.toSorted().map((entry, index) => {
    const pattern = expected[index];
    return pattern instanceof RegExp && pattern.test(entry) ? pattern : entry;
  });
  assert.deepEqual(found, expected);
}
