import assert from 'node:assert/strict';
import { chown, mkdtemp, readFile } from 'node:fs/promises';
import { after, before, it } from 'node:test';
import type { Application } from '../../harness/images/application-clients.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import type { ViolationLine } from '../../harness/runtime/enforcer.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import {
  containerCgroup,
  type ContainerSpec,
  type Pod,
  removePod,
  runPod,
} from '../../harness/runtime/pod.ts';
import { readProposals, replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';
import { forwardHostPorts, type HostPorts } from '../cluster-agent/host-network.ts';
import { APPLICATIONS, KAFKA, KAFKA_MESSAGE, WITH_VOLUMES } from './applications.ts';
import { exceptionsOf, load, mustServe, violationsOf } from './observations.ts';
import { callOperator, OPERATOR_PORT_VARIABLE } from './operator-protocol.ts';

/** No application starts it, so it marks the end of a trace. */
const COPIER = '/usr/bin/install';
const COPY = '/tmp/copy';
const VALKEY_USER = 999;
const KAFKA_LIBRARIES = '/tmp/*.so';

interface Scenario {
  readonly application: Application;
  /** What the first start violates, without a remedy. */
  readonly violations?: readonly RegExp[];
  /** The memory file from which its server runs the code that it compiles. */
  readonly mapsMemoryFile?: string;
  /** Changes to the application that avoid the violations. */
  readonly advice?: Partial<ContainerSpec>;
  /** The place that a warning of the draft names. Without it, the draft is complete and has no warning. */
  readonly draftEndsAt?: RegExp;
}

const [pyinstaller, jna, dotnet, rabbitmq, valkey, npm, bundler, supervisord, permissions] = APPLICATIONS;

const [s6, site, job, cron] = WITH_VOLUMES;

const SCENARIOS: readonly Scenario[] = [
  {
    application: s6,
    violations: [/^\/run\/service\/web\//, /^\/run\/service\/state\//],
    draftEndsAt: /s6-svscan/,
  },
  { application: site, draftEndsAt: /\/entrypoint\.sh:4: awk runs commands/ },
  {
    application: job,
    violations: [/^\/data\/run\.\w+\/ci\/build\.sh/],
    draftEndsAt: /\/job\.sh:6: this command starts a program whose name/,
  },
  { application: cron, draftEndsAt: /\/usr\/sbin\/cron/ },
  {
    application: pyinstaller,
    violations: [/^\/tmp\/_MEI\w+\/lib/],
    advice: { command: ['/app/one-folder/server/server'] },
  },
  {
    application: jna,
    violations: [/\/jna\d+\.tmp/, /\/libnetty_transport_native_epoll_x86_64\d+\.so/],
    advice: {
      env: { JAVA_TOOL_OPTIONS: '-Djna.boot.library.path=/app/native -Djava.library.path=/app/native' },
    },
    draftEndsAt: /\/app\/jna-[\d.]+\.jar/,
  },
  { application: dotnet, mapsMemoryFile: 'doublemapper' },
  {
    application: permissions,
    violations: [/^\/app\/owned\//, /^\/app\/moded\//, /^\/app\/capable\//],
    advice: { command: ['/app/start.sh'] },
  },
  { application: npm },
  { application: bundler },
  { application: supervisord, draftEndsAt: /\/usr\/bin\/supervisord/ },
  { application: rabbitmq, mapsMemoryFile: 'vmem', draftEndsAt: /\/erlexec/ },
];

const workloadIn = (namespace: string): string => `${namespace}-serving`;

enforcedSuite('under "only the image"', (suite) => {
  const { cri } = suite;
  let ports: HostPorts;
  before(async () => {
    ports = await forwardHostPorts([Number(process.env[OPERATOR_PORT_VARIABLE])]);
  });
  after(() => ports.close());

  const protect = async (namespace: string): Promise<string> => {
    const policy = await callOperator('protect', namespace, '--mode protect');
    await load(suite, policy);
    return policy;
  };

  async function withPod<Result>(
    namespace: string,
    suffix: 'b' | 'c',
    container: Partial<ContainerSpec>,
    use: (pod: Pod) => Promise<Result>,
  ): Promise<Result> {
    const mounts = [{ hostPath: await mkdtemp('/var/lib/data-'), containerPath: '/data', readonly: false }];
    const containers = [{ name: 'main', command: [], mounts, ...container }];
    // An exception covers one workload, so both pods belong to it.
    const { name, labels } = replicaOf(workloadIn(namespace));
    const pod = await runPod(cri, {
      name: `${name.slice(0, -1)}${suffix}`,
      labels,
      namespace,
      runtime: 'crun',
      containers,
    });
    try {
      return await use(pod);
    } finally {
      await removePod(cri, pod);
    }
  }

  /** Starts the application until it has caused the expected violations. */
  async function violate({ name, image }: Application, expected: readonly RegExp[]) {
    return await withPod(name, 'b', { image }, async (pod) => {
      let lines: readonly ViolationLine[] = [];
      const poll = async () => {
        lines = await violationsOf(suite, pod);
        const hasAll = expected.every((path) => lines.some((line) => path.test(line.executablePath)));
        return hasAll ? lines : undefined;
      };
      return await eventually(() => `${expected.join(' ')} in ${JSON.stringify(lines)}`, poll, 180_000);
    });
  }

  /** Asserts that it serves without a violation, and that a copy is denied. Returns the programs that it started. */
  async function serve(
    application: Application,
    namespace: string,
    change: Partial<ContainerSpec> = {},
    work?: (pod: Pod) => Promise<void>,
  ): Promise<readonly string[]> {
    return await withPod(namespace, 'c', { image: application.image, ...change }, async (pod) => {
      await mustServe(suite, pod, application);
      await work?.(pod);
      await mustRun(cri, pod, 'main', [COPIER, '/usr/bin/true', COPY]);
      const file = await waitForProposal(suite.enforcer, workloadIn(namespace), [COPIER]);
      const learned = (await readProposals(suite.enforcer)).get(file)?.spec.rulesByContainer['main'];
      await mustBeDenied(cri, pod, 'main', [COPY]);
      // Records arrive in order, so this violation follows any other.
      await suite.enforcer.violation({ podName: pod.spec.name, executablePath: COPY });
      const violated = (await violationsOf(suite, pod)).map(({ executablePath }) => executablePath);
      assert.deepEqual(violated, [COPY]);
      return learned?.executables.allowed.filter((path) => path !== COPIER) ?? [];
    });
  }

  /** The executable mappings of the container's processes. */
  async function readCodeMappings(pod: Pod): Promise<string> {
    const pids = await readFile(`${containerCgroup(pod, 'main')}/cgroup.procs`, 'utf8');
    let maps = '';
    // A child can exit meanwhile.
    for (const pid of pids.trim().split('\n'))
      maps += await readFile(`/proc/${pid}/maps`, 'utf8').catch(() => '');
    return maps.match(/^\S+ ..x.*\/.*/gm)?.join('\n') ?? '';
  }

  /** The broker decompresses each batch to validate it. */
  async function mustCarry(pod: Pod, codec: string): Promise<void> {
    const client = ['kcat', '-b', `127.0.0.1:${KAFKA.port}`, '-m', '120', '-t', codec];
    await mustRun(cri, pod, 'main', [...client, '-P', '-z', codec, KAFKA_MESSAGE.path]);
    const received = await mustRun(cri, pod, 'main', [...client, '-C', '-o', 'beginning', '-c', '1']);
    assert.equal(received, `${KAFKA_MESSAGE.text}\n`);
  }

  async function checkDraft({ application, draftEndsAt }: Scenario, trace: readonly string[]): Promise<void> {
    const { paths, warnings } = await callOperator('draft', application.image);
    const missing = trace.filter((path) => !paths.includes(path));
    console.log(
      `${application.name} starts ${trace.join(' ')}; the draft lacks ${missing.join(' ') || 'none'}`,
    );
    assert.ok(trace.length > 0);
    if (draftEndsAt !== undefined) assert.match(warnings, draftEndsAt);
    else
      assert.deepEqual(
        [missing, warnings.match(/^warning: (?!\S+ contains many commands in one file).*/gm)],
        [[], null],
      );
  }

  it('valkey serves on an empty and on a filled volume, and its draft covers both', async () => {
    const traces: (readonly string[])[] = [];
    for (const owner of [0, VALKEY_USER]) {
      const hostPath = await mkdtemp('/var/lib/valkey-');
      await chown(hostPath, owner, owner);
      await protect(`valkey-${owner}`);
      const mounts = [{ hostPath, containerPath: '/data', readonly: false }];
      traces.push(await serve(valkey, `valkey-${owner}`, { mounts }));
    }
    assert.deepEqual(
      traces.map((trace) => trace.includes('/usr/bin/chown')),
      [true, false],
    );
    await checkDraft({ application: valkey }, [...new Set(traces.flat())]);
  });

  it('kafka serves all codecs after a trial with one, and one printed command', async () => {
    const { name, image } = KAFKA;
    await load(suite, await callOperator('protect', name, ''));
    const lines = await withPod(name, 'b', { image }, async (pod) => {
      await mustServe(suite, pod, KAFKA);
      await mustCarry(pod, 'snappy');
      await suite.enforcer.violation({ podName: pod.spec.name });
      return await violationsOf(suite, pod);
    });
    assert.match(lines.map(({ executablePath }) => executablePath).join('\n'), /^\/tmp\/snappy-.*\.so$/);

    await callOperator('choose', name, lines, KAFKA_LIBRARIES);
    const adopted = await protect(name);
    assert.deepEqual(exceptionsOf(adopted), [{ allowedLibraries: [KAFKA_LIBRARIES] }]);
    await serve(KAFKA, name, {}, async (pod) => {
      for (const codec of ['gzip', 'snappy', 'lz4', 'zstd']) await mustCarry(pod, codec);
      const mappings = await readCodeMappings(pod);
      for (const library of ['snappy-', 'liblz4-java-', 'libzstd-jni-'])
        assert.ok(mappings.includes(`/tmp/${library}`), mappings);
    });
  });

  for (const scenario of SCENARIOS) {
    const { application, violations, mapsMemoryFile, advice } = scenario;
    const { name } = application;
    it(`${name} serves ${violations ? 'after the printed remedy' : 'as it is'}, and its draft is right`, async () => {
      const first = await protect(name);
      if (violations) {
        const { policy, commands } = await callOperator(
          'remedy',
          first,
          await violate(application, violations),
        );
        assert.equal(commands.length, 1, commands.join('\n'));
        await load(suite, policy);
      }
      const trace = await serve(application, name, {}, async (pod) => {
        if (mapsMemoryFile !== undefined)
          assert.match(await readCodeMappings(pod), new RegExp(`xs .* /memfd:${mapsMemoryFile}`));
      });
      await checkDraft(scenario, trace);
    });
    if (advice === undefined) continue;
    it(`${name} needs no remedy with ${JSON.stringify(advice)}`, async () => {
      await protect(`${name}-advised`);
      await serve(application, `${name}-advised`, advice);
    });
  }
});
