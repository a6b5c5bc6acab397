import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { constants, existsSync } from 'node:fs';
import { chmod, copyFile, mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { parse } from 'yaml';
import { APPLICATIONS as COMMON, type Application } from '../../harness/images/application-clients.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { runAgentCommand } from '../../harness/runtime/agent-process.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import { replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';
import { APPLICATIONS, INJECTION_IN_GUEST, MOSQUITTO, TOMCAT } from './applications.ts';
import { mustServe, violationsOf } from './observations.ts';

const LEARNING_BUDGET_MS = 180_000;
/** The volume with the library of injection.c, its FIFO, and the file that the injected command writes. */
const VOLUME = '/injection';
const INJECTED = `echo > ${VOLUME}/written`;
/** A person opens it while the application is learned. That is also the last exec, so it marks the end of the records. */
const PERSONAL_SHELL = '/usr/bin/bash';
const DASH = '/usr/bin/dash';

interface Scenario {
  readonly application: Application;
  /** The file that its server runs. */
  readonly program: string;
  /** The target of `/bin/sh`. */
  readonly shell: string;
  readonly runtime: 'runc' | 'crun';
  readonly probe?: readonly string[];
}

const [, postgres] = COMMON;
const [, , , rabbitmq, valkey, npm] = APPLICATIONS;

const SCENARIOS: readonly Scenario[] = [
  {
    application: valkey,
    program: '/usr/bin/valkey-check-rdb',
    shell: DASH,
    runtime: 'runc',
    probe: ['sh', '-c', `valkey-cli -p ${valkey.port} ping | grep -q PONG`],
  },
  { application: MOSQUITTO, program: '/usr/sbin/mosquitto', shell: '/usr/bin/busybox', runtime: 'runc' },
  {
    application: postgres,
    program: '/usr/lib/postgresql/17/bin/postgres',
    shell: DASH,
    runtime: 'crun',
    probe: ['sh', '-c', 'exec pg_isready -t 0 -U postgres -p "$PORT"'],
  },
  { application: npm, program: '/usr/bin/node', shell: DASH, runtime: 'crun' },
  {
    application: TOMCAT,
    program: '/usr/lib/jvm/java-21-openjdk-amd64/bin/java',
    shell: DASH,
    runtime: 'crun',
  },
  {
    application: rabbitmq,
    program: '/usr/lib/erlang/erts-15.2.7/bin/beam.smp',
    shell: DASH,
    runtime: 'crun',
  },
];

/** A pod that serves, and whose probe has passed. */
interface Running {
  readonly pod: Pod;
  /** Makes the server pass {@link INJECTED} to `system()`. */
  readonly inject: () => Promise<void>;
  readonly hasInjectionRun: () => boolean;
}

enforcedSuite(
  'learned, promoted with --restrict and protected',
  (suite) => {
    const { cri } = suite;

    async function withServer<Result>(
      { application, program, runtime, probe }: Scenario,
      policy: string | undefined,
      use: (running: Running) => Promise<Result>,
    ): Promise<Result> {
      const hostPath = await mkdtemp('/var/lib/injection-');
      await chmod(hostPath, 0o777);
      await copyFile(INJECTION_IN_GUEST, join(hostPath, 'injection.so'));
      execFileSync('mkfifo', ['-m', '666', join(hostPath, 'fifo')]);
      const env = {
        LD_PRELOAD: `${VOLUME}/injection.so`,
        INJECTION_PROGRAM: program,
        INJECTION_FIFO: `${VOLUME}/fifo`,
      };
      const mounts = [{ hostPath, containerPath: VOLUME, readonly: false }];
      const { name, labels } = replicaOf(application.name);
      const pod = await runPod(cri, {
        name,
        labels: policy === undefined ? labels : { ...labels, [POLICY_LABEL]: policy },
        runtime,
        containers: [{ name: 'main', image: application.image, command: [], env, mounts }],
      });
      try {
        await mustServe(suite, pod, application);
        if (probe !== undefined) await mustRun(cri, pod, 'main', probe);
        const flag = constants.O_WRONLY | constants.O_NONBLOCK;
        return await use({
          pod,
          inject: () => writeFile(join(hostPath, 'fifo'), INJECTED, { flag }),
          hasInjectionRun: () => existsSync(join(hostPath, 'written')),
        });
      } finally {
        await removePod(cri, pod);
      }
    }

    /** Returns the file of the proposal when it has every exec, and the server as a process that stays. */
    async function awaitLearned({ application, program }: Scenario, pod: Pod): Promise<string> {
      await mustRun(cri, pod, 'main', [PERSONAL_SHELL, '-c', ':']);
      const file = await waitForProposal(suite.enforcer, application.name, [PERSONAL_SHELL]);
      let text = '';
      const poll = async () => {
        text = await readFile(file, 'utf8');
        const observations =
          (parse(text) as Pick<WorkloadPolicyProposal, 'status'>).status?.observations ?? [];
        const { callers } =
          observations.find(({ executablePath }) => executablePath === PERSONAL_SHELL) ?? {};
        const stays = observations
          .flatMap(({ processes = [] }) => processes)
          .some(({ executablePath, exited }) => executablePath === program && exited !== true);
        return stays && callers?.some(({ caller }) => caller === RUNTIME) ? file : undefined;
      };
      return await eventually(() => `${program} stays in:\n${text}`, poll, LEARNING_BUDGET_MS);
    }

    /** Loads the promoted policy as it is, and returns its name. */
    async function promote({ application: { name, image }, probe }: Scenario, file: string): Promise<string> {
      const manifest = `/run/${name}.yaml`;
      const containers = [{ name: 'main', image, readinessProbe: probe && { exec: { command: probe } } }];
      await writeFile(
        manifest,
        yamlText({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { containers } }),
      );
      const flags = ['--mode', 'protect', '--restrict', '--workload', manifest];
      const { exitCode, stdout, stderr } = await runAgentCommand(['promote', file, ...flags]);
      assert.equal(exitCode, 0, `${stderr}${await readFile(file, 'utf8')}`);
      const { metadata, spec } = parse(stdout) as { metadata: { name: string }; spec: object };
      console.log(`${name}: ${JSON.stringify(spec)}\n${stderr}`);
      await suite.enforcer.write(name, stdout);
      await suite.enforcer.agent.waitFor({ msg: 'policy loaded', policy: `default/${metadata.name}` });
      return metadata.name;
    }

    for (const scenario of SCENARIOS) {
      const { application, program, shell } = scenario;
      it(`${application.name} serves, and a new command is denied to it and from outside`, async () => {
        const policy = await withServer(scenario, undefined, async ({ pod, inject, hasInjectionRun }) => {
          const name = await promote(scenario, await awaitLearned(scenario, pod));
          await inject();
          await eventually('the injection works without a policy', () =>
            Promise.resolve(hasInjectionRun() || undefined),
          );
          return name;
        });

        await withServer(scenario, policy, async ({ pod, inject, hasInjectionRun }) => {
          const podName = pod.spec.name;
          await inject();
          const hasEnded = async () =>
            hasInjectionRun() ||
            (await violationsOf(suite, pod)).some(({ caller }) => caller === program) ||
            undefined;
          await eventually('the injected command runs or is reported', hasEnded);
          assert.ok(!hasInjectionRun(), 'the injected command ran');
          await mustBeDenied(cri, pod, 'main', ['sh', '-c', INJECTED]);
          // Records arrive in order, so this violation follows any other.
          await suite.enforcer.violation({ podName, caller: RUNTIME });
          assert.deepEqual(
            (await violationsOf(suite, pod)).map((each) => [each.executablePath, each.caller, each.action]),
            [
              [shell, program, 'protect'],
              [shell, RUNTIME, 'protect'],
            ],
          );
          await mustServe(suite, pod, application);
        });
      });
    }
  },
  { args: ['--learn-commands'] },
);
