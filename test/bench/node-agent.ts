import { spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import type { AgentStatus } from '@runtime-enforcer/agent/node/agent-status';
import { requestStatus } from '@runtime-enforcer/agent/node/status-socket';
import { createCertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { createAgentClient } from '@runtime-enforcer/rpc/agent-client';
import { AGENT_NAMESPACE, AGENT_POD } from '../node/cluster-agent/guest-files.ts';
import { FILES, type NodeOrder } from './node-order.ts';

const PORTS = { grpc: 50_051, metrics: 8_080, probes: 8_081 };
/** The chart's periods. */
const PROBES = [
  { path: '/readyz', periodMs: 5_000 },
  { path: '/healthz', periodMs: 20_000 },
] as const;
const READY_POLL_MS = 200;
/**
 * Either message ends the agent's start. An agent that is not ready at once logs its readiness up to 250 ms late, and its
 * work in that time must not count.
 */
const START_MESSAGE = /"agent (?:is ready|has started, but is not ready yet)"/;
const EXIT_POLL_MS = 10;
const READY_TIMEOUT_MS = 40_000;
const CERTIFICATES = `${FILES}/agent-certificates`;
const STATE = '/run/runtime-enforcer';
const ROOT = '/mnt';
/** Earlier releases have no gate. */
const GATE = '/opt/runtime-enforcer/gate';
const MIB = 1024 * 1024;
export const PROFILE = '/run/agent.cpuprofile';

/** The disk is unmounted with the mount namespace, so that the next agent is charged for its pages again. */
const MOUNT = `
  mount /dev/vdb ${ROOT}
  for path in /proc /sys /dev /run /var/log/containers; do
    mkdir -p ${ROOT}$path
    mount --rbind $path ${ROOT}$path
  done
  echo $$ > "$0/cgroup.procs"
`;
const ENTER = `${MOUNT}
  if [ -x ${ROOT}${GATE} ]; then
    mkdir -p ${ROOT}/var/run/nri
    mount --bind /run/nri ${ROOT}/var/run/nri
    /usr/sbin/chroot ${ROOT} ${GATE} > /dev/null &
    set -- "$@" --gate-max-wait=10m
  fi
  exec /usr/sbin/chroot ${ROOT} "$@"
`;

/** The agent and the gate of an image, running in a cgroup of their own with the chart's arguments. */
export interface MeasuredAgent {
  /** Millions of instructions so far. */
  instructions(): number;
  /** By thread: how often it was scheduled, and its millions of instructions. */
  threads(): ReadonlyMap<string, { readonly wakeUps: number; readonly instructions: number }>;
  /** In MiB: the working set as the kubelet computes it, the anonymous and kernel memory, and a list of all parts. */
  memory(): { readonly workingSet: number; readonly unreclaimable: number; readonly parts: string };
  /** Resolves when the agent has logged this message, which may have happened before the call. */
  logged(message: string): Promise<void>;
  /** Starts the kubelet's probes and a controller's watch. Resolves when the watch has reported all policies. */
  connect(): Promise<void>;
  /** Resolves at the next report that has a policy. */
  reported(): Promise<void>;
  /** @throws Error if a probe or the watch has failed, or a container is not enforced */
  check(containers: number): Promise<void>;
  /** Kills the agent and the gate, and leaves their files and pins for the next agent. */
  crash(): Promise<void>;
  /** Also removes what the agent has left in the kernel. */
  stop(): Promise<void>;
}

/**
 * Resolves when the agent is ready and knows all policies. Ends this process if the agent exits by itself.
 * @param journal the name of a directory on the disk. An agent finds there what earlier agents with that name stored.
 */
export async function startMeasuredAgent(
  order: NodeOrder,
  policies: number,
  journal = 'journal',
): Promise<MeasuredAgent> {
  const [node = '', ...program] = order.entrypoint;
  const profiling = order.isProfiled ? ['--cpu-prof', '--cpu-prof-dir=/', `--cpu-prof-name=${PROFILE}`] : [];
  const command = [node, ...profiling, ...program, ...agentArguments(journal)];
  const { child, cgroup } = spawnInImage(order, ENTER, command);
  const stopping = new AbortController();
  const exited = once(child, 'exit').then(([code]) => {
    if (!stopping.signal.aborted) throw new Error(`the agent has exited with ${String(code)}`);
  });

  const started = Promise.withResolvers<undefined>();
  const awaited = new Set(['start', 'policies']);
  const synced = `"policies":${policies},`;
  const lines: string[] = [];
  const output = createInterface({ input: child.stdout }).on('line', (line) => {
    lines.push(line);
    if (/"level":"(?:warn|error)"/.test(line)) console.log(line);
    if (line.includes('"WorkloadPolicy cache synced"') && line.includes(synced)) awaited.delete('policies');
    if (START_MESSAGE.test(line)) awaited.delete('start');
    if (awaited.size === 0) started.resolve(undefined);
  });
  const late = setTimeout(() => {
    throw new Error(`the agent is not ready after ${READY_TIMEOUT_MS} ms`);
  }, READY_TIMEOUT_MS);
  await started.promise;
  while (!(await probe('/readyz'))) await delay(READY_POLL_MS);
  clearTimeout(late);

  const certificates = createCertificateStore({
    directory: `${FILES}/controller-certificates`,
    onRefused: console.log,
  });
  await certificates.start();
  const client = createAgentClient({
    address: '127.0.0.1',
    port: PORTS.grpc,
    podName: AGENT_POD,
    namespace: AGENT_NAMESPACE,
    certificates,
  });
  const reports = new EventEmitter();
  const problems: string[] = [];
  const timers: NodeJS.Timeout[] = [];
  const watch = async (): Promise<void> => {
    for await (const event of client.watch({ signal: stopping.signal })) {
      if (event.kind === 'lost') problems.push(event.error.message);
      else if (event.report.policies?.more === false) reports.emit('policies');
    }
  };
  const reported = async (): Promise<void> => {
    await once(reports, 'policies', { signal: AbortSignal.timeout(READY_TIMEOUT_MS) });
  };
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    stopping.abort();
    for (const timer of timers) clearInterval(timer);
    client.close();
    certificates.stop();
    child.kill(signal);
    await exited;
    writeFileSync(`${cgroup}/cgroup.kill`, '1');
    // The disk stays mounted while the gate runs, and the next agent would not be charged for the cached pages.
    while (readField(`${cgroup}/cgroup.events`, 'populated') === 1) await delay(EXIT_POLL_MS);
  };

  return {
    instructions: () => readInstructions(cgroup),
    threads: () => readThreads(child.pid ?? 0),
    memory: () => readMemory(cgroup),
    async logged(message) {
      const signal = AbortSignal.timeout(READY_TIMEOUT_MS);
      while (!lines.some((line) => line.includes(`"${message}"`))) await once(output, 'line', { signal });
    },
    async connect() {
      for (const { path, periodMs } of PROBES) {
        const ask = async (): Promise<void> => {
          if (!(await probe(path).catch(() => false))) problems.push(`${path} has failed`);
        };
        timers.push(setInterval(() => void ask(), periodMs));
      }
      void watch();
      await reported();
    },
    reported,
    async check(containers) {
      const status = (await requestStatus(STATE)) as AgentStatus;
      const bound = status.containers.filter(({ state }) => state === 'enforced').length;
      if (bound !== containers) problems.push(`${bound} of ${containers} containers are bound`);
      if (existsSync(`${STATE}/gate`) && !readFileSync(`${STATE}/gate/state`, 'utf8').includes('"open":""'))
        problems.push('the gate is open');
      if (problems.length > 0) throw new Error(problems.join('\n'));
    },
    crash: () => end('SIGKILL'),
    async stop() {
      // The profile is written at a regular exit.
      await end(order.isProfiled ? 'SIGTERM' : 'SIGKILL');
      rmSync('/sys/fs/bpf/runtime-enforcer', { recursive: true, force: true });
      rmSync(STATE, { recursive: true, force: true });
    },
  };
}

/**
 * Measures the image's Node.js without the agent. It only opens a TLS connection and an HTTP/2 server, which any agent
 * needs. The instructions are in millions, and the working set is in MiB.
 */
export async function measureBareNode(
  order: NodeOrder,
): Promise<{ instructions: number; workingSet: number }> {
  const script = `
    const read = (name) => require('fs').readFileSync('${CERTIFICATES}/' + name);
    const files = { cert: read('tls.crt'), key: read('tls.key'), ca: read('ca.crt') };
    require('http2').createSecureServer(files).listen(0, '127.0.0.1');
    const options = { host: '127.0.0.1', port: ${order.ports.collector}, ALPNProtocols: ['h2'], checkServerIdentity() {} };
    require('tls').connect({ ...options, ...files }, () => console.log('connected'));
  `;
  const command = [...order.entrypoint.slice(0, -1), '-e', script];
  const { child, cgroup } = spawnInImage(order, `${MOUNT} exec /usr/sbin/chroot ${ROOT} "$@"`, command);
  await once(child.stdout, 'data', { signal: AbortSignal.timeout(READY_TIMEOUT_MS) });
  const figures = { instructions: readInstructions(cgroup), workingSet: readMemory(cgroup).workingSet };
  child.kill('SIGKILL');
  await once(child, 'exit');
  return figures;
}

/** Runs a command through a shell script that begins with {@link MOUNT}, and returns the path of its new cgroup. */
function spawnInImage(order: NodeOrder, script: string, command: readonly string[]) {
  const cgroup = `/sys/fs/cgroup/agent-${Date.now()}`;
  writeFileSync('/sys/fs/cgroup/cgroup.subtree_control', '+memory');
  mkdirSync(cgroup);
  mkdirSync('/var/log/containers', { recursive: true });
  const child = spawn(
    'unshare',
    ['--mount', '--propagation=slave', 'sh', '-ec', script, cgroup, ...command],
    {
      env: agentEnvironment(order),
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  );
  return { child, cgroup };
}

function readField(file: string, field: string): number {
  return Number(new RegExp(`^${field} (\\d+)$`, 'm').exec(readFileSync(file, 'utf8'))?.[1]);
}

function readInstructions(cgroup: string): number {
  return readField(`${cgroup}/cpu.stat`, 'usage_usec') / 1_000;
}

function readMemory(cgroup: string): ReturnType<MeasuredAgent['memory']> {
  const mib = (field: string): number => readField(`${cgroup}/memory.stat`, field) / MIB;
  const charged = Number(readFileSync(`${cgroup}/memory.current`, 'utf8')) / MIB;
  const parts = ['anon', 'active_file', 'inactive_file', 'file_mapped', 'kernel'];
  return {
    workingSet: charged - mib('inactive_file'),
    unreclaimable: mib('anon') + mib('kernel'),
    parts: parts.map((field) => `${field} ${mib(field).toFixed(1)}`).join(', '),
  };
}

function agentArguments(journal: string): string[] {
  const selector = { matchExpressions: [{ key: 'kubernetes.io/metadata.name', operator: 'Exists' }] };
  return [
    `--kubeconfig=${FILES}/kubeconfig`,
    '--nri-socket-path=/run/nri/nri.sock',
    `--journal-dir=/var/lib/runtime-enforcer/${journal}`,
    `--health-probe-bind-address=:${PORTS.probes}`,
    `--metrics-bind-address=:${PORTS.metrics}`,
    `--grpc-port=${PORTS.grpc}`,
    `--grpc-mtls-cert-dir=${CERTIFICATES}`,
    `--learning-namespace-selector=${JSON.stringify(selector)}`,
  ];
}

function agentEnvironment({ environment, nodeName, ports }: NodeOrder): Record<string, string> {
  return {
    ...Object.fromEntries(environment.map((entry) => entry.split(/=(.*)/s, 2) as [string, string])),
    NODE_NAME: nodeName,
    POD_NAME: AGENT_POD,
    POD_NAMESPACE: AGENT_NAMESPACE,
    RUNTIME_ENFORCER_OTLP_DELIVERY: 'at-most-once',
    OTEL_EXPORTER_OTLP_ENDPOINT: `https://127.0.0.1:${ports.collector}`,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc',
    OTEL_EXPORTER_OTLP_CERTIFICATE: `${CERTIFICATES}/ca.crt`,
  };
}

/** Sends the kubelet's request on a new connection. */
async function probe(path: string): Promise<boolean> {
  const socket = createConnection({ host: '127.0.0.1', port: PORTS.probes });
  const headers = ['Host: 10.0.2.15:8081', 'User-Agent: kube-probe/1.34', 'Accept: */*', 'Connection: close'];
  socket.write(`GET ${path} HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`);
  return (await text(socket)).startsWith('HTTP/1.1 200');
}

function readThreads(pid: number): ReturnType<MeasuredAgent['threads']> {
  return new Map(
    readdirSync(`/proc/${pid}/task`).map((id) => {
      const read = (file: string): string => readFileSync(`/proc/${pid}/task/${id}/${file}`, 'utf8').trim();
      const [nanoseconds = 0, , wakeUps = 0] = read('schedstat').split(' ').map(Number);
      return [`${read('comm')} ${id}`, { wakeUps, instructions: nanoseconds / 1e6 }];
    }),
  );
}
