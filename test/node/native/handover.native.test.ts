import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { access, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  fakeStatus,
  startFakeApiServer,
  type FakeApiServer,
  type FakeRequest,
} from '@runtime-enforcer/kube/testing/fake-api-server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { previewHandover } from '@runtime-enforcer/agent/node/handover';
import type { NriContainer, NriPodSandbox } from '@runtime-enforcer/agent/nri/messages';
import {
  createFakePolicyApi,
  type FakePolicyApi,
  policySpec,
} from '@runtime-enforcer/agent/testing/fake-policy-api';
import {
  startFakeRuntime,
  type FakeRuntime,
  type FakeRuntimePlugin,
} from '@runtime-enforcer/agent/testing/fake-runtime';
import { shortTmpdir } from '@runtime-enforcer/agent/testing/short-tmpdir';
import { freePorts } from '../../harness/control-plane/port.ts';
import { fakeNodeAgent } from '../../harness/host-agent/fake-node-agent.ts';

/** Allows for a process start on a busy machine. */
const POLL = { timeout: 60_000, interval: 50 };
const TEST_MS = 300_000;

const POD: NriPodSandbox = {
  id: 'p1',
  name: 'web-1',
  uid: '0c7f4e3e-7c0f-4d38-9a52-5b4a5a1d2c3b',
  namespace: 'shop',
  annotations: new Map(),
  cgroupParent: '/kubepods',
  runtimeHandler: '',
  pid: 1,
  labels: new Map([[POLICY_LABEL, 'web']]),
};
const CONTAINER: NriContainer = {
  id: 'c1',
  podSandboxId: 'p1',
  name: 'main',
  state: 'running',
  labels: new Map(),
  annotations: new Map(),
  args: [],
  cgroupsPath: '/c1',
  pid: 2,
  image: 'shop/web:1',
};

interface Agent {
  readonly child: ChildProcess;
  log(): string;
  probe(path: '/healthz' | '/readyz'): Promise<string>;
  metrics(): Promise<string>;
  end(signal: NodeJS.Signals): Promise<void>;
}

let directory: string;
let api: FakeApiServer;
let policies: FakePolicyApi;
/** Returns whether it has taken the request. */
let intercept: (request: FakeRequest) => boolean;
let runtime: FakeRuntime;
/** What the runtime lists for a new connection. */
let containers: readonly NriContainer[];
let agents: Agent[];
let served: { plugin: FakeRuntimePlugin; syncedAt: number; closedAt: number }[];
/** The errors of the connections that ended before the runtime had sent its list of containers. */
let failedSynchronizations: unknown[];
beforeEach(async () => {
  failedSynchronizations = [];
  directory = await mkdtemp(join(shortTmpdir(), 'handover-'));
  [agents, served, containers, intercept] = [[], [], [CONTAINER], () => false];
  policies = createFakePolicyApi();
  policies.put('web', policySpec('/bin/server'));
  api = await startFakeApiServer((request) => {
    if (!intercept(request) && !policies.answer(request)) request.reply(404, fakeStatus(404, 'NotFound'));
  });
  await mkdir(join(directory, 'state'));
  await writeFile(
    join(directory, 'kubeconfig'),
    JSON.stringify({
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': 'test',
      clusters: [{ name: 'fake', cluster: { server: api.url, 'insecure-skip-tls-verify': true } }],
      users: [{ name: 'test', user: {} }],
      contexts: [{ name: 'test', context: { cluster: 'fake', user: 'test' } }],
    }),
  );
  runtime = await startFakeRuntime({ socketPath: join(directory, 'nri.sock'), requestTimeoutMs: 60_000 });
  void serve();
});
afterEach(async () => {
  // Killing the agents can break off a synchronization too, so look at the list first.
  const failed = [...failedSynchronizations];
  for (const { child } of agents) if (child.exitCode === null) child.kill('SIGKILL');
  await runtime.close();
  await api.stop();
  await rm(directory, { recursive: true });
  expect(failed).toEqual([]);
});

async function startAgent(
  pod: string,
  env: Readonly<Record<string, string>> = {},
  metricsPort?: number,
): Promise<Agent> {
  const [health = 0, freePort = 0] = await freePorts(2);
  const metrics = metricsPort ?? freePort;
  const flags = {
    kubeconfig: join(directory, 'kubeconfig'),
    'grpc-mtls-enabled': 'false',
    'log-level': 'debug',
    'nri-socket-path': runtime.socketPath,
    'state-dir': join(directory, 'state'),
    'health-probe-bind-address': `127.0.0.1:${health}`,
    'metrics-bind-address': `127.0.0.1:${metrics}`,
  };
  const child = spawn(
    process.execPath,
    [await fakeNodeAgent(), ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)],
    {
      env: {
        ...process.env,
        ...env,
        FAKE_NODE: directory,
        NODE_NAME: 'n1',
        POD_NAME: pod,
        POD_NAMESPACE: 'enforcer',
      },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  );
  let log = '';
  child.stdout.on('data', (chunk: Buffer) => (log += chunk.toString()));
  const get = async (port: number, path: string): Promise<string> => {
    const answer = await fetch(`http://127.0.0.1:${port}${path}`).catch(() => undefined);
    return answer === undefined ? 'no answer' : `${answer.status} ${await answer.text()}`;
  };
  const agent: Agent = {
    child,
    log: () => log,
    probe: (path) => get(health, path),
    metrics: () => get(metrics, '/metrics'),
    async end(signal) {
      const exited = once(child, 'exit');
      child.kill(signal);
      await exited;
    },
  };
  agents.push(agent);
  return agent;
}

/** Accepts every plugin, as a runtime does. */
async function serve(): Promise<void> {
  for (;;) {
    const plugin = await runtime.accept(TEST_MS).catch(() => undefined);
    if (plugin === undefined) return;
    try {
      await plugin.configure();
      await plugin.synchronize([POD], containers);
    } catch (error) {
      failedSynchronizations.push(error);
      continue;
    }
    const entry = { plugin, syncedAt: performance.now(), closedAt: Infinity };
    void plugin.closed.then(() => (entry.closedAt = performance.now()));
    served.push(entry);
  }
}

function countConnected(): number {
  return served.filter(({ closedAt }) => closedAt === Infinity).length;
}

async function isReady(agent: Agent): Promise<void> {
  await expect.poll(() => agent.probe('/readyz'), POLL).toBe('200 ok\n');
}

async function hasRole(agent: Agent, role: string): Promise<void> {
  await expect.poll(() => agent.metrics(), POLL).toContain(`runtime_enforcer_role{role="${role}"} 1`);
}

/** An agent on standby is ready too, so this also waits for its role and its connection. */
async function serves(agent: Agent): Promise<void> {
  await hasRole(agent, 'owner');
  await expect.poll(() => agent.metrics(), POLL).toContain('runtime_enforcer_nri_connected 1');
  await isReady(agent);
}

it(
  'goes to an agent that asks for it, back when that is killed, and stays with the newest pod',
  { timeout: TEST_MS },
  async () => {
    const old = await startAgent('old');
    await isReady(old);
    old.child.kill('SIGUSR2');
    await expect.poll(() => old.metrics(), POLL).toContain('log_keys{log="violations"} 1');

    const next = await startAgent('new');
    await isReady(next);
    expect(served).toHaveLength(2);
    expect(served[1]?.syncedAt).toBeLessThan(served[0]?.closedAt ?? 0);
    expect(served[1]?.closedAt).toBe(Infinity);
    expect(await old.probe('/healthz')).toBe('200 ok\n');
    expect(await old.probe('/readyz')).toBe('200 ok\n');
    expect(old.log()).toMatch(/handed this node over to the agent of pod enforcer\/new \(pid \d+/);
    // Only the successor reports the stored violation.
    expect(await next.metrics()).toContain('log_keys{log="violations"} 1');
    expect(await next.metrics()).toContain('runtime_enforcer_role{role="owner"} 1');
    expect(await old.metrics()).toContain('runtime_enforcer_role{role="standby"} 1');
    expect(await old.metrics()).not.toContain('log_keys');
    old.child.kill('SIGUSR2');

    await next.end('SIGKILL');
    await serves(old);
    const again = await startAgent('newer');
    await isReady(again);

    await old.end('SIGKILL');
    const restarted = await startAgent('old');
    await expect
      .poll(() => restarted.probe('/readyz'), POLL)
      .toContain('pod enforcer/old has handed this node over before; taking over when it ends');
    expect(await restarted.probe('/healthz')).toBe('200 ok\n');
    await isReady(again);
    // An agent on standby must not satisfy the runtime's validator.
    expect(countConnected()).toBe(1);
    expect(await again.metrics()).toContain('log_keys{log="violations"} 1');

    await again.end('SIGTERM');
    await isReady(restarted);
    await restarted.end('SIGTERM');
    expect(restarted.child.exitCode).toBe(0);
    await expect(access(join(directory, 'overlap'))).rejects.toThrow();
  },
);

it('serves its metrics while its start hangs', { timeout: TEST_MS }, async () => {
  await writeFile(join(directory, 'hang-first'), '');
  const agent = await startAgent('first');
  await expect.poll(() => agent.metrics(), POLL).toMatch(/^200 /);
  expect(await agent.probe('/readyz')).toContain('the agent is starting');
});

it('exits without becoming ready if the port of its metrics is taken', { timeout: TEST_MS }, async () => {
  const [port = 0] = await freePorts(1);
  await using other = createServer().listen(port, '127.0.0.1');
  await once(other, 'listening');
  const agent = await startAgent('first', {}, port);
  expect(await once(agent.child, 'close')).toEqual([1, null]);
  expect(agent.log()).not.toContain('agent is ready');
});

it('logs that it is ready only when its readiness probe succeeds', { timeout: TEST_MS }, async () => {
  Object.assign(policies, { hasColumns: true, gets: 'refused' });
  const agent = await startAgent('first');
  await expect.poll(() => agent.log(), POLL).toMatch(/agent (is ready|has started)/);
  expect(await agent.probe('/readyz')).toMatch(/^503 /);
  expect(agent.log()).not.toContain('agent is ready');
  policies.gets = 'answered';
  await expect.poll(() => agent.log(), POLL).toContain('agent is ready');
  expect(await agent.probe('/readyz')).toBe('200 ok\n');
});

describe('when an upgrade fails', { timeout: TEST_MS }, () => {
  const BARRED = 'runtime_enforcer_barred_agent_info{barred_pod="enforcer/new"} 1';
  const hang = (pod: string) => writeFile(join(directory, `hang-${pod}`), '');
  const skipThreeMinutes = (agent: Agent) => agent.child.kill('SIGHUP');

  /** Starts a working agent, and a new agent that takes the node and does not finish loading the eBPF program. */
  async function startHungUpgrade(): Promise<{ old: Agent; next: Agent }> {
    const old = await startAgent('old');
    await isReady(old);
    await hang('new');
    const next = await startAgent('new');
    await expect.poll(() => old.log(), POLL).toContain('standing by');
    await expect.poll(() => next.probe('/readyz'), POLL).toContain('the agent is starting');
    return { old, next };
  }

  it('a pod whose agent has exited gets the node only once, and another pod gets it', async () => {
    const { old, next } = await startHungUpgrade();
    expect(await old.probe('/readyz')).toBe('200 ok\n');
    await next.end('SIGKILL');
    await serves(old);
    expect(await old.metrics()).toContain(BARRED);

    // The runtime records a connection a moment after the agent does.
    const connections = 3;
    await expect.poll(() => served, POLL).toHaveLength(connections);
    const restarted = await startAgent('new');
    await expect.poll(() => restarted.probe('/readyz'), POLL).toMatch(/^503 .*delete its pod to try again/);
    expect(served).toHaveLength(connections);
    await restarted.end('SIGTERM');
    await serves(await startAgent('corrected'));
  });

  /**
   * Upgrades twice, and pauses the third agent just before the second agent releases the lock. The first agent keeps
   * running, and tries to take the lock all the time.
   */
  async function startSecondUpgrade(): Promise<{ old: Agent; replaced: Agent; next: Agent }> {
    const old = await startAgent('old');
    await isReady(old);
    const replaced = await startAgent('replaced');
    await serves(replaced);
    const keepsLock = join(directory, 'keep-replaced');
    await writeFile(keepsLock, '');
    const next = await startAgent('new');
    await expect.poll(() => replaced.log(), POLL).toContain('handing this node over');
    next.child.kill('SIGSTOP');
    await rm(keepsLock);
    await expect.poll(() => replaced.log(), POLL).toContain('standing by');
    return { old, replaced, next };
  }

  it('a third agent gets the node directly from the second, and only once', async () => {
    const { old, replaced, next } = await startSecondUpgrade();
    await sleep(500);
    next.child.kill('SIGCONT');
    await serves(next);
    expect(old.log()).not.toContain('took this node back');
    expect(served).toHaveLength(3);

    await replaced.end('SIGTERM');
    await next.end('SIGKILL');
    await serves(old);
    expect((await old.metrics()).match(/^runtime_enforcer_barred_agent_info.*/gm)).toEqual([BARRED]);
    await expect(access(join(directory, 'overlap'))).rejects.toThrow();
  });

  it('the second agent takes the node back if the third agent dies before it has the lock', async () => {
    const { old, replaced, next } = await startSecondUpgrade();
    await next.end('SIGKILL');
    await serves(replaced);
    expect(await replaced.metrics()).toContain(BARRED);
    expect(old.log()).not.toContain('took this node back');
  });

  it('the first agent takes the node if the other two die during their handover', async () => {
    const { old, replaced, next } = await startSecondUpgrade();
    await replaced.end('SIGKILL');
    await next.end('SIGKILL');
    await serves(old);
  });

  it('a barred pod takes the node when the previous agent has ended', async () => {
    const { old, next } = await startHungUpgrade();
    await next.end('SIGKILL');
    await serves(old);
    await rm(join(directory, 'hang-new'));
    const restarted = await startAgent('new');
    await expect.poll(() => restarted.probe('/readyz'), POLL).toContain('delete its pod');
    await old.end('SIGTERM');
    await serves(restarted);
  });

  it('an agent whose start hangs gives the node back after three minutes, without a gap', async () => {
    const { old, next } = await startHungUpgrade();
    skipThreeMinutes(old);
    expect(await old.probe('/readyz')).toBe('200 ok\n');
    skipThreeMinutes(next);
    await serves(old);
    expect(await old.metrics()).toContain(BARRED);
    await expect.poll(() => served, POLL).toHaveLength(3);
    expect(served[2]?.syncedAt).toBeLessThan(served[1]?.closedAt ?? 0);
    await expect.poll(() => next.child.signalCode, POLL).toBe('SIGKILL');
  });

  it('an agent that could not fetch a policy gives the node back, and takes it again once it can', async () => {
    const old = await startAgent('old');
    await isReady(old);
    policies.hasColumns = true;
    let failures = 0;
    intercept = ({ url, reply }) => {
      if (!url.pathname.endsWith('/workloadpolicies/web')) return false;
      failures++;
      reply(503, fakeStatus(503, 'ServiceUnavailable'));
      return true;
    };
    const next = await startAgent('new');
    await expect.poll(() => next.log(), POLL).toContain('has taken over the containers');
    expect(await next.probe('/readyz')).toContain('1 policies are not loaded yet');
    skipThreeMinutes(next);
    await serves(old);
    await expect.poll(() => next.probe('/readyz'), POLL).toContain('when the API server has listed');
    expect(await old.metrics()).not.toContain('barred_pod=');

    // The previous agent now waits for the same policy, and that time does not count against its minute.
    skipThreeMinutes(old);
    const before = failures;
    await expect.poll(() => failures, POLL).toBeGreaterThan(before + 3);
    expect(await old.probe('/readyz')).toBe('200 ok\n');
    expect(served).toHaveLength(3);
    intercept = () => false;
    await serves(next);
  });

  it('a working agent keeps the node, however long the previous agent stands by', async () => {
    const old = await startAgent('old');
    await isReady(old);
    const next = await startAgent('new');
    await isReady(next);
    skipThreeMinutes(next);
    const self = { pid: 1, pod: 'enforcer/old', version: '0.9.1', takesBack: true } as const;
    const request = { path: join(directory, 'handover.sock'), self, done: new AbortController().signal };
    expect(await previewHandover(request)).toMatchObject({ kind: 'refused' });
  });

  it('the previous agent is ready for only a minute if it cannot take the node back', async () => {
    const { old, next } = await startHungUpgrade();
    await hang('old');
    await next.end('SIGKILL');
    await hasRole(old, 'starting');
    expect(await old.probe('/readyz')).toBe('200 ok\n');
    skipThreeMinutes(old);
    await expect.poll(() => old.probe('/readyz'), POLL).toMatch(/^503 /);
  });

  it('the previous agent stays ready while it waits for the runtime to return', async () => {
    const { old, next } = await startHungUpgrade();
    await runtime.close();
    await next.end('SIGKILL');
    await expect.poll(() => old.log(), POLL).toContain('not connected to the container runtime');
    skipThreeMinutes(old);
    // The agent tries to connect at least once after the clock has advanced, and logs each attempt.
    const countAttempts = (): number => old.log().split('not connected to the container runtime').length;
    const before = countAttempts();
    await expect.poll(countAttempts, POLL).toBeGreaterThan(before + 1);
    expect(await old.probe('/readyz')).toBe('200 ok\n');
    runtime = await startFakeRuntime({ socketPath: runtime.socketPath, requestTimeoutMs: 60_000 });
    void serve();
    await serves(old);
  });

  it('the previous agent is not ready if it was not ready at the handover', async () => {
    Object.assign(policies, { hasColumns: true, gets: 'refused' });
    const old = await startAgent('old');
    await expect.poll(() => old.log(), POLL).toContain('agent has started, but is not ready yet');
    await startAgent('new');
    await hasRole(old, 'standby');
    expect(await old.probe('/readyz')).toMatch(/^503 hand(ing|ed) this node over/);
  });

  it('the previous agent is not ready once the node is released', async () => {
    const { old } = await startHungUpgrade();
    await writeFile(join(directory, 'state', 'released'), '');
    await expect.poll(() => old.probe('/readyz'), POLL).toMatch(/^503 /);
  });
});

it('leaves the node with an unresponsive owner, and logs it', { timeout: TEST_MS }, async () => {
  const owner = await startAgent('owner');
  await isReady(owner);
  owner.child.kill('SIGSTOP');
  const asking = await startAgent('asking');
  await expect.poll(() => asking.log(), POLL).toContain('does not answer; will retry');
  expect(asking.log()).toContain('no answer within 5 s');
  expect(await asking.probe('/healthz')).toBe('200 ok\n');
  expect(await asking.probe('/readyz')).toContain('503 ');
  expect(served.map(({ closedAt }) => closedAt)).toEqual([Infinity]);
  owner.child.kill('SIGCONT');
  await isReady(asking);
  await expect(access(join(directory, 'overlap'))).rejects.toThrow();
});

it(
  'leaves the node with its owner until the API server has listed the policies',
  { timeout: TEST_MS },
  async () => {
    const owner = await startAgent('owner');
    await isReady(owner);
    let lists = 0;
    intercept = ({ url, reply }) => {
      if (!url.pathname.endsWith('/workloadpolicies')) return false;
      lists++;
      reply(503, fakeStatus(503, 'ServiceUnavailable'));
      return true;
    };
    const next = await startAgent('next');
    await expect.poll(() => lists, POLL).toBeGreaterThan(1);
    expect(await next.probe('/readyz')).toMatch(/^503 .*when the API server has listed the policies/);
    expect([await next.probe('/healthz'), await owner.probe('/readyz')]).toEqual(['200 ok\n', '200 ok\n']);
    expect(served).toHaveLength(1);
    intercept = () => false;
    await isReady(next);
  },
);

it(
  'keeps its connection if the owner dies while a protected container is starting',
  { timeout: TEST_MS },
  async () => {
    const owner = await startAgent('owner');
    await isReady(owner);
    const starting = { ...CONTAINER, id: 'c2', name: 'main', state: 'created', pid: 0 } as const;
    containers = [CONTAINER, starting];
    const next = await startAgent('next');
    await expect.poll(countConnected, POLL).toBe(2);
    expect(await next.probe('/readyz')).toMatch(/^503 .*no protected container is starting/);
    expect(await owner.probe('/readyz')).toBe('200 ok\n');
    await owner.end('SIGKILL');
    await isReady(next);
    await served[1]?.plugin.startContainer(POD, { ...starting, pid: 3 });
    expect(served).toHaveLength(2);
    expect(await next.metrics()).toContain('runtime_enforcer_containers{state="enforced"} 2');
  },
);

it('hands a released node over without a connection to the runtime', { timeout: TEST_MS }, async () => {
  await writeFile(join(directory, 'state', 'released'), '');
  for (const pod of ['old', 'new']) {
    const agent = await startAgent(pod);
    await expect.poll(() => agent.probe('/readyz'), POLL).toMatch(/^503 .*agent resume restores it/);
  }
  expect(served).toEqual([]);
});

it.each([true, false])(
  'removes the eBPF program at its start only if the file "released" exists (%s)',
  { timeout: TEST_MS },
  async (isReleased) => {
    if (isReleased) await writeFile(join(directory, 'state', 'released'), '');
    const agent = await startAgent('a');
    await hasRole(agent, isReleased ? 'released' : 'owner');
    expect(existsSync(join(directory, 'cleared'))).toBe(isReleased);
  },
);

it('keeps a node released across a handover', { timeout: TEST_MS }, async () => {
  const agent = await startAgent('a');
  await isReady(agent);
  await writeFile(join(directory, 'state', 'released'), '');
  await expect.poll(() => agent.probe('/readyz'), POLL).toMatch(/^503 .*agent resume restores it/);
  expect(await agent.probe('/healthz')).toBe('200 ok\n');
  // The probe changes before the kernel side is closed.
  await expect.poll(() => existsSync(join(directory, 'opened-by')), POLL).toBe(false);
  await agent.end('SIGKILL');

  const next = await startAgent('b');
  await expect.poll(() => next.probe('/readyz'), POLL).toMatch(/^503 .*agent resume restores it/);
  expect(await next.probe('/healthz')).toBe('200 ok\n');
  await hasRole(next, 'released');
  expect(existsSync(join(directory, 'opened-by'))).toBe(false);
  await rm(join(directory, 'state', 'released'));
  await isReady(next);
});

it('stands by after a slow handover', { timeout: TEST_MS }, async () => {
  const old = await startAgent('old', { FAKE_READ_MS: '2500' });
  await isReady(old);
  await isReady(await startAgent('new'));
  await expect.poll(() => old.log(), POLL).toMatch(/failed to stop|standing by/);
  expect(old.log()).not.toContain('failed to stop');
  expect(await old.probe('/healthz')).toBe('200 ok\n');
});

it.each([
  ['is not known', { OTEL_EXPORTER_OTLP_ENDPOINT: '127.0.0.1:1', OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json' }],
  [
    'ca.crt: cannot be read',
    { OTEL_EXPORTER_OTLP_ENDPOINT: '127.0.0.1:1', OTEL_EXPORTER_OTLP_CERTIFICATE: '/none/ca.crt' },
  ],
])('is enforced by an agent whose export setting %s', { timeout: TEST_MS }, async (problem, environment) => {
  const agent = await startAgent('only', environment);
  await isReady(agent);
  expect(await agent.metrics()).toContain('runtime_enforcer_export_misconfigured 1');
  expect(agent.log()).toContain(problem);
});

describe('at the exit of an agent of a DaemonSet', { timeout: TEST_MS }, () => {
  /** Longer than an agent takes to stop. */
  const LATE_MS = 2_500;
  const metadata = (name: string) => ({ name, namespace: 'enforcer', uid: name, resourceVersion: '7' });
  const SERVICE = { metadata: metadata('agent-metrics') };
  const DAEMON_SET = { metadata: metadata('agent') };
  let serviceWatches: ((type: string, object: unknown) => void)[];
  let answerDaemonSet: (request: FakeRequest) => void;

  beforeEach(() => {
    serviceWatches = [];
    answerDaemonSet = ({ reply }) => reply(200, DAEMON_SET);
    intercept = (request) => {
      const { pathname, searchParams } = request.url;
      if (!pathname.includes('/namespaces/enforcer/')) return false;
      if (pathname.includes('/pods/')) {
        const ownerReferences = [{ kind: 'DaemonSet', name: 'agent', controller: true }];
        request.reply(200, { metadata: { ...metadata('agent-x'), ownerReferences } });
      } else if (pathname.includes('/daemonsets')) answerDaemonSet(request);
      else if (searchParams.has('sendInitialEvents')) request.reply(400, fakeStatus(400, 'BadRequest'));
      else if (searchParams.has('watch')) serviceWatches.push(request.watch());
      else request.reply(200, { metadata: { resourceVersion: '8' }, items: [SERVICE] });
      return true;
    };
  });

  async function startWatching(pod: string): Promise<Agent> {
    const watches = serviceWatches.length;
    const agent = await startAgent(pod);
    await isReady(agent);
    await expect.poll(() => serviceWatches.length, POLL).toBeGreaterThan(watches);
    return agent;
  }
  const deny = ({ reply }: FakeRequest): void => reply(401, fakeStatus(401, 'Unauthorized'));
  const deleteService = (): void => {
    for (const emit of serviceWatches) emit('DELETED', SERVICE);
  };
  const isCleared = (): boolean => existsSync(join(directory, 'cleared'));

  it('an uninstallation clears the node if the API server is slow', async () => {
    const agent = await startWatching('only');
    answerDaemonSet = (request) => void setTimeout(deny, LATE_MS, request);
    deleteService();
    await agent.end('SIGTERM');
    expect(isCleared(), agent.log()).toBe(true);
  });

  it('an uninstallation clears the node if the event comes after the denial', async () => {
    const agent = await startWatching('only');
    answerDaemonSet = deny;
    setTimeout(deleteService, LATE_MS);
    await agent.end('SIGTERM');
    expect(isCleared(), agent.log()).toBe(true);
  });

  it('an uninstallation during a rollout clears the node, also if the last agent never owned it', async () => {
    const owner = await startWatching('old');
    owner.child.kill('SIGSTOP');
    const next = await startAgent('new');
    await expect.poll(() => serviceWatches.length, POLL).toBe(2);
    await expect.poll(() => next.log(), POLL).toContain('taking over when it ends');
    answerDaemonSet = deny;
    deleteService();
    // The signal is pending when the lock becomes free.
    next.child.kill('SIGSTOP');
    await owner.end('SIGKILL');
    const ended = next.end('SIGTERM');
    next.child.kill('SIGCONT');
    await ended;
    expect(isCleared(), next.log()).toBe(true);
  });

  it('a rollout clears nothing, and the replaced agent sends no request', async () => {
    const old = await startWatching('old');
    await startWatching('new');
    await old.end('SIGTERM');
    expect(api.requests.filter((each) => each.includes('/daemonsets'))).toEqual([]);
    expect(isCleared()).toBe(false);
  });

  it('a restart clears nothing if the API server is slow', async () => {
    const agent = await startWatching('only');
    answerDaemonSet = ({ reply }) => void setTimeout(reply, LATE_MS, 200, DAEMON_SET);
    await agent.end('SIGTERM');
    expect(isCleared()).toBe(false);
    expect(agent.log()).not.toContain('enforcement stays');
  });

  it('the agent of a new installation takes over during the wait, and keeps the node', async () => {
    const old = await startWatching('old');
    const held: FakeRequest[] = [];
    answerDaemonSet = (request) => void held.push(request);
    const ended = old.end('SIGTERM');
    await expect.poll(() => held.length, POLL).toBe(1);
    await startWatching('new');
    answerDaemonSet = ({ reply }) => reply(404, fakeStatus(404, 'NotFound'));
    for (const request of held) answerDaemonSet(request);
    await ended;
    expect(isCleared()).toBe(false);
  });
});
