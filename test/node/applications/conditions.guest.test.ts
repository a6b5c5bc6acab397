import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { constants, existsSync } from 'node:fs';
import { copyFile, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { parse, parseDocument, type YAMLMap } from 'yaml';
import { APPLICATIONS as COMMON, type Application } from '../../harness/images/application-clients.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { runAgentCommand } from '../../harness/runtime/agent-process.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { containerPid, execIn, type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import { replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';
import { APPLICATIONS, INJECTION_IN_GUEST, MOSQUITTO, TOMCAT, WITH_VOLUMES } from './applications.ts';
import { createVolume, exceptionsOf, load, mustServe, violationsOf } from './observations.ts';
import { callOperator, OPERATOR_PORT_VARIABLE } from './operator-protocol.ts';
import { forwardHostPorts, type HostPorts } from '../cluster-agent/host-network.ts';
import type { ViolationLine } from '../../harness/runtime/enforcer.ts';
import { POLICY_COPY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';

const LEARNING_BUDGET_MS = 180_000;
/** The read-only volume with the library of injection.c. */
const LIBRARY = '/library';
/** The volume with its FIFO, and the file that the injected command writes. */
const VOLUME = '/injection';
const INJECTED = `echo > ${VOLUME}/written`;
/** A person opens it while the application is learned. That is also the last exec, so it marks the end of the records. */
const PERSONAL_SHELL = '/usr/bin/bash';
/** The liveness probe of every pod. */
const PROBE = ['/usr/bin/true'];
/** The characters that end the name of a pod. */
const SUFFIXES = 'bcdfghjklmnpqrstvwxz';
const DASH = '/usr/bin/dash';
/** Where a learned policy has the rules of the container. */
const OWN_RULES = ['spec', 'rulesByContainer', 'main', 'executables'];

type Volume = 'empty' | 'filled';
/** Files that are not from the image, listed commands of a shell or a wrapper, or a shell with any command. */
type Need = 'files' | 'texts' | 'shellCallers';

interface Scenario {
  readonly application: Application;
  /** The file that its server runs. */
  readonly program: string;
  /** The target of `/bin/sh`. With it, the server gets a command injection. */
  readonly shell?: string;
  readonly runtime?: 'runc';
  readonly probe?: readonly string[];
  /** With it, the application has a volume, and writes `result` there once its work has succeeded. */
  readonly learnsOn?: Volume;
  /** What its exception under `protect cluster --restrict` allows, sorted. */
  readonly needs: readonly Need[];
  /** How many commands write that exception, if `policy allow --from-violations` covers two needs. */
  readonly commands?: number;
  /** A shell command that it runs only after learning. Its entry needs the arguments, so the policy records them. */
  readonly unlearnedShell?: { readonly caller: string; readonly command: string };
  /** The programs that get the last resort, because no text can be listed for them. */
  readonly shellCallers?: readonly string[];
}

const [, postgres] = COMMON;
const [pyinstaller, jna, dotnet, rabbitmq, valkey, npm, bundler, supervisord, permissions] = APPLICATIONS;
const [s6, site, job, cron] = WITH_VOLUMES;
const BUSYBOX = '/usr/bin/busybox';
const ERLANG = '/usr/lib/erlang/erts-15.2.7/bin';
const JAVA = '/usr/lib/jvm/java-21-openjdk-amd64/bin/java';

const SCENARIOS: readonly Scenario[] = [
  { application: s6, program: '/usr/bin/s6-svscan', learnsOn: 'empty', needs: ['files'] },
  {
    application: site,
    program: BUSYBOX,
    learnsOn: 'filled',
    needs: ['texts'],
    unlearnedShell: { caller: '/usr/bin/mawk', command: 'head -c1k /dev/urandom | sha1sum | cut -c1-40' },
  },
  { application: job, program: BUSYBOX, learnsOn: 'empty', needs: ['files', 'texts'], commands: 1 },
  { application: cron, program: '/usr/sbin/cron', learnsOn: 'empty', needs: ['texts'] },
  {
    application: valkey,
    program: '/usr/bin/valkey-check-rdb',
    shell: DASH,
    runtime: 'runc',
    probe: ['sh', '-c', `valkey-cli -p ${valkey.port} ping | grep -q PONG`],
    needs: [],
  },
  {
    application: MOSQUITTO,
    program: '/usr/sbin/mosquitto',
    shell: BUSYBOX,
    runtime: 'runc',
    needs: [],
  },
  { application: permissions, program: '/app/capable/httpd', needs: ['files'] },
  { application: pyinstaller, program: '/app/one-file/server', needs: ['files'] },
  { application: supervisord, program: '/usr/bin/python3.13', needs: ['texts'] },
  {
    application: postgres,
    program: '/usr/lib/postgresql/17/bin/postgres',
    shell: DASH,
    probe: ['sh', '-c', 'exec pg_isready -t 0 -U postgres -p "$PORT"'],
    needs: [],
  },
  { application: npm, program: '/usr/bin/node', shell: DASH, needs: ['texts'] },
  { application: bundler, program: '/usr/bin/ruby3.3', needs: [] },
  { application: dotnet, program: '/usr/share/dotnet/dotnet', needs: [] },
  { application: jna, program: JAVA, needs: ['files'] },
  { application: TOMCAT, program: JAVA, shell: DASH, needs: [] },
  {
    application: rabbitmq,
    program: `${ERLANG}/beam.smp`,
    shell: DASH,
    needs: ['shellCallers', 'texts'],
    // Erlang starts `sh -s` and writes its commands to the shell's input, where no rule can see them.
    shellCallers: [`${ERLANG}/erl_child_setup`],
  },
];

/** A pod that serves, and whose probes have passed. */
interface Running {
  readonly pod: Pod;
  /** Makes the server pass {@link INJECTED} to `system()`. */
  readonly inject: () => Promise<void>;
  readonly hasInjectionRun: () => boolean;
}

enforcedSuite(
  'under "protect cluster --restrict" and a learned policy with conditions',
  (suite) => {
    const { cri } = suite;
    let ports: HostPorts;
    let starts = 0;
    before(async () => {
      ports = await forwardHostPorts([Number(process.env[OPERATOR_PORT_VARIABLE])]);
    });
    after(() => ports.close());

    async function withServer<Result>(
      { application, program, shell, runtime, probe, learnsOn }: Scenario,
      { policy, volume }: { readonly policy?: string; readonly volume: Volume | undefined },
      use: (running: Running) => Promise<Result>,
    ): Promise<Result> {
      const [library, hostPath, data] = [await createVolume(), await createVolume(), await createVolume()];
      await copyFile(INJECTION_IN_GUEST, join(library, 'injection.so'));
      execFileSync('mkfifo', ['-m', '666', join(hostPath, 'fifo')]);
      if (volume === 'filled') await writeFile(join(data, 'old'), 'secret=0a\n');
      const env = {
        LD_PRELOAD: `${LIBRARY}/injection.so`,
        INJECTION_PROGRAM: program,
        INJECTION_FIFO: `${VOLUME}/fifo`,
      };
      const mounts = [
        { hostPath: library, containerPath: LIBRARY, readonly: true },
        { hostPath, containerPath: VOLUME, readonly: false },
        ...(learnsOn ? [{ hostPath: data, containerPath: '/data', readonly: false }] : []),
      ];
      const { name, labels } = replicaOf(application.name);
      const pod = await runPod(cri, {
        name: `${name.slice(0, -2)}${SUFFIXES[Math.floor(starts / SUFFIXES.length)]}${SUFFIXES[starts++ % SUFFIXES.length]}`,
        namespace: application.name,
        labels: policy === undefined ? labels : { ...labels, [POLICY_LABEL]: policy },
        runtime: runtime ?? 'crun',
        containers: [{ name: 'main', image: application.image, command: [], mounts, ...(shell && { env }) }],
      });
      try {
        await mustServe(suite, pod, application);
        if (learnsOn)
          await eventually('its result', () =>
            Promise.resolve(existsSync(join(data, 'result')) || undefined),
          );
        for (const command of probe ? [probe, PROBE] : [PROBE]) await mustRun(cri, pod, 'main', command);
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

    /** Returns the proposal when it has every exec, and the server as a process that stays. */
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
        return stays && callers?.some(({ caller }) => caller === RUNTIME) ? text : undefined;
      };
      return await eventually(() => `${program} stays in:\n${text}`, poll, LEARNING_BUDGET_MS);
    }

    /** Returns the restricted policy, in protect mode. */
    async function promote(
      { application: { name, image }, probe }: Scenario,
      proposal: string,
    ): Promise<string> {
      const [file, manifest] = [`/run/${name}-proposal.yaml`, `/run/${name}.yaml`];
      const probes = {
        livenessProbe: { exec: { command: PROBE } },
        readinessProbe: probe && { exec: { command: probe } },
      };
      const containers = [{ name: 'main', image, ...probes }];
      await writeFile(file, proposal);
      await writeFile(
        manifest,
        yamlText({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { containers } }),
      );
      const flags = ['--mode', 'protect', '--restrict', '--workload', manifest];
      const { exitCode, stdout, stderr } = await runAgentCommand(['promote', file, ...flags]);
      assert.equal(exitCode, 0, `${stderr}${proposal}`);
      console.log(`${name}: ${JSON.stringify((parse(stdout) as { spec: object }).spec)}\n${stderr}`);
      return stdout;
    }

    /** Writes a program and a library into the container. Returns all other violations, which have arrived by then. */
    async function drop(
      pod: Pod,
      name: string,
      policies: readonly string[],
      action = 'protect',
    ): Promise<readonly ViolationLine[]> {
      const root = `/proc/${await containerPid(cri, pod, 'main')}/root`;
      const [program, library] = [`/tmp/dropped-${name}`, `/tmp/dropped-${name}.so`];
      await copyFile(`${root}/usr/bin/bash`, `${root}${program}`);
      await copyFile(INJECTION_IN_GUEST, `${root}${library}`);
      await writeFile(`${root}/etc/ld.so.preload`, library);
      const loading = await execIn(cri, pod, 'main', PROBE);
      await rm(`${root}/etc/ld.so.preload`);
      assert.ok(loading.started);
      assert.equal(loading.stderr.includes('cannot be preloaded'), action === 'protect', loading.stderr);
      await (action === 'protect' ? mustBeDenied : mustRun)(cri, pod, 'main', [program, '-c', ':']);
      for (const policyName of policies)
        for (const executablePath of [library, program])
          await suite.enforcer.violation({
            podName: pod.spec.name,
            policyName,
            executablePath,
            action,
          } as Partial<ViolationLine>);
      return (await violationsOf(suite, pod)).filter(
        ({ executablePath }) => !executablePath.startsWith('/tmp/dropped-'),
      );
    }

    /** Follows the printed commands, and returns the policy and their number. */
    async function resolve(policy: string, lines: readonly ViolationLine[]) {
      const { name } = (parse(policy) as { metadata: { name: string } }).metadata;
      return await callOperator(
        'remedy',
        policy,
        lines.filter(({ policyName }) => policyName === name),
      );
    }

    async function mustDenyInjection(
      { application, program, shell }: Scenario,
      own: string,
      { pod, inject, hasInjectionRun }: Running,
    ): Promise<void> {
      await inject();
      const hasEnded = async () =>
        hasInjectionRun() ||
        (await violationsOf(suite, pod)).some(
          ({ executablePath, caller }) => executablePath === shell && caller === program,
        ) ||
        undefined;
      await eventually('the injected command runs or is reported', hasEnded);
      assert.ok(!hasInjectionRun(), 'the injected command ran');
      await mustBeDenied(cri, pod, 'main', ['sh', '-c', INJECTED]);
      // Records arrive in order, so this violation follows any other.
      await suite.enforcer.violation({
        podName: pod.spec.name,
        executablePath: shell ?? '',
        caller: RUNTIME,
      });
      const lines = (await violationsOf(suite, pod)).filter(({ executablePath }) => executablePath === shell);
      const callersFor = (policy: string) =>
        lines
          .filter(({ policyName }) => policyName === policy)
          .map(({ caller, action }) => `${action} ${caller}`);
      assert.deepEqual(callersFor(own), [`protect ${program}`, `protect ${RUNTIME}`]);
      assert.deepEqual(callersFor(POLICY_COPY_NAME), [`protect ${program}`]);
      await mustServe(suite, pod, application);
    }

    for (const scenario of SCENARIOS) {
      const { application, shell, learnsOn, unlearnedShell } = scenario;
      const { name } = application;
      it(`${name} serves after few commands, and every policy denies what is dropped into it`, async () => {
        await callOperator('protect', name, '--restrict');
        const monitoring = await callOperator('record', name);
        await load(suite, monitoring);
        const seen: ViolationLine[] = [];
        const proposal = await withServer(
          scenario,
          { volume: learnsOn },
          async ({ pod, inject, hasInjectionRun }) => {
            const learned = await awaitLearned(scenario, pod);
            seen.push(...(await drop(pod, 'learning', [POLICY_COPY_NAME], 'monitor')));
            if (shell === undefined) return learned;
            await inject();
            await eventually('the injection works in monitor mode', () =>
              Promise.resolve(hasInjectionRun() || undefined),
            );
            return learned;
          },
        );

        const promoted = await promote(scenario, proposal);
        const document = parseDocument(promoted);
        document.setIn(['spec', 'mode'], 'monitor');
        if (unlearnedShell) document.setIn([...OWN_RULES, 'violationArguments'], 'Record');
        const monitored = String(document);
        const policy = await load(suite, monitored);
        const both = [POLICY_COPY_NAME, policy];
        const volumes = learnsOn ? (['empty', 'filled'] as const) : [undefined];
        for (const volume of learnsOn ? volumes : [])
          seen.push(
            ...(await withServer(scenario, { policy, volume }, ({ pod }) =>
              drop(pod, 'monitor', both, 'monitor'),
            )),
          );
        const [ofCluster, ofOwn] = [await resolve(monitoring, seen), await resolve(monitored, seen)];
        console.log(`${name} needs: ${JSON.stringify([ofCluster.commands, ofOwn.commands])}`);
        if (unlearnedShell) checkShellEntry(ofOwn.policy, unlearnedShell);
        else assert.ok(!ofOwn.commands.some((each) => each.includes(`allowedInScripts+=${DASH}`)));
        assert.ok(!ofOwn.commands.some((each) => each.includes('violationArguments=Record')));
        assert.ok(ofOwn.commands.length <= 2);

        await load(suite, await callOperator('protect', name, '--mode protect'));
        await load(suite, ofOwn.policy.replace('mode: monitor', 'mode: protect'));
        for (const volume of volumes)
          await withServer(scenario, { policy, volume }, async (running) => {
            assert.deepEqual(await drop(running.pod, 'restricted', both), []);
            if (shell !== undefined) await mustDenyInjection(scenario, policy, running);
            if (volume === 'empty') return;
            await load(suite, await callOperator('unprotect', name, '--restrict'));
            await load(suite, await callOperator('promote', proposal));
            await drop(running.pod, 'plain', both);
          });
        checkException(scenario, ofCluster);
      });
    }
  },
  { args: ['--learn-commands'] },
);

/** The caller gets its own shell command, and no other. */
function checkShellEntry(policy: string, { caller, command }: NonNullable<Scenario['unlearnedShell']>): void {
  const rules = (parseDocument(policy).getIn(OWN_RULES) as YAMLMap).toJSON() as Record<string, string[]>;
  assert.deepEqual(rules['allowedShellCommands'], [command]);
  assert.deepEqual(
    [DASH, caller].map((path) => rules['allowedInScripts']?.includes(path)),
    [true, false],
  );
}

function checkException(
  { needs, commands = needs.length, shellCallers = [] }: Scenario,
  remedy: { readonly policy: string; readonly commands: readonly string[] },
): void {
  const exceptions = exceptionsOf(remedy.policy);
  const found = {
    needs: [...new Set(exceptions.flatMap((each) => Object.keys(each).map(toNeed)))].toSorted(),
    commands: remedy.commands.length,
    shellCallers: exceptions.flatMap((each) => each.shellCallers ?? []),
  };
  assert.deepEqual(found, { needs, commands, shellCallers });
}

function toNeed(setting: string): Need {
  if (setting === 'shellCallers' || setting === 'shells') return 'shellCallers';
  return setting === 'allowedCommands' || setting === 'allowedShellCommands' ? 'texts' : 'files';
}
