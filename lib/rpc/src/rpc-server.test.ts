import { afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { CertifiedKey } from '@runtime-enforcer/certs/authority';
import type { KeyPair } from '@runtime-enforcer/certs/key-pair';
import { createCompanyAuthorities } from '@runtime-enforcer/certs/testing/company-authorities';
import {
  AGENT_NAME,
  SILENT_HANDLERS,
  startTestServer,
  testAuthority,
  testPair,
  testStore,
} from './testing/rpc-fixture.ts';
import { InvalidRequestError } from './rpc-server.ts';

type TestServer = Awaited<ReturnType<typeof startTestServer>>;

let authority: CertifiedKey;
let other: CertifiedKey;
let controller: KeyPair;
let debuggers: KeyPair;
let running: TestServer | undefined;

beforeAll(async () => {
  authority = await testAuthority();
  other = await testAuthority();
  controller = await testPair(authority, 'controller');
  debuggers = await testPair(authority, 'debugger');
});
afterEach(async () => {
  await running?.stop();
  running = undefined;
});

async function start(options: Parameters<typeof startTestServer>[1] = {}): Promise<TestServer> {
  running = await startTestServer(authority, options);
  return running;
}

describe('an intermediate authority in ca.crt', () => {
  it('is trusted by both sides, at the start and after a rotation', async () => {
    const { cluster, sibling } = await createCompanyAuthorities();
    running = await startTestServer(cluster);
    await expect(running.client(await testPair(cluster, 'controller')).isServing()).resolves.toBe(true);

    running.store.replace(await testPair(sibling, AGENT_NAME));
    await expect(running.client(await testPair(sibling, 'controller')).isServing()).resolves.toBe(true);
    const previous = running.client(await testPair(cluster, 'controller', { trusts: sibling }));
    await expect(previous.listPoliciesStatus()).rejects.toMatchObject({ name: 'AgentCallError' });
  });

  it.each(['root', 'sibling'] as const)('makes neither side trust its %s', async (issuer) => {
    const company = await createCompanyAuthorities();
    const chain = company.sibling.certificate + company.root.certificate;
    const foreignPair = async (name: string): Promise<KeyPair> => {
      const pair = await testPair(company[issuer], name, { trusts: company.cluster });
      return { ...pair, certificate: pair.certificate + chain };
    };
    running = await startTestServer(company.cluster);
    const foreign = running.client(await foreignPair('controller'));
    await expect(foreign.listPoliciesStatus()).rejects.toMatchObject({ name: 'AgentCallError' });

    running.store.replace(await foreignPair(AGENT_NAME));
    const own = running.client(await testPair(company.cluster, 'controller'));
    await expect(own.listPoliciesStatus()).rejects.toThrow(/certificate/);
  });
});

describe('authentication and authorization', () => {
  it('allows the controller only its own methods', async () => {
    const client = (await start()).client(controller);
    await expect(client.acknowledge({})).resolves.toEqual({
      violationsAccepted: true,
      observationsAccepted: false,
    });
    await expect(client.listPoliciesStatus()).resolves.toEqual(new Map());
    await expect(client.isServing()).resolves.toBe(true);
    await expect(client.listPods().next()).rejects.toMatchObject({
      problem: 'forbidden',
      message: expect.stringMatching(/controller may not call .*ListPods: .*DNS name debugger/) as string,
    });
  });

  it('allows the debugger only its own methods', async () => {
    const client = (await start()).client(debuggers);
    await expect(client.listPods().next()).resolves.toMatchObject({ done: true });
    await expect(client.listPoliciesStatus()).resolves.toEqual(new Map());
    await expect(client.acknowledge({})).rejects.toMatchObject({ problem: 'forbidden' });
    const { value } = await client.watch({ signal: AbortSignal.timeout(5_000) }).next();
    expect(value).toMatchObject({ kind: 'lost', error: { problem: 'forbidden' } });
  });

  it('rejects a client with an unknown name, and returns and logs the cause', async () => {
    const { client, log } = await start();
    const collector = client(await testPair(authority, 'collector'));
    await expect(collector.listPoliciesStatus()).rejects.toMatchObject({
      problem: 'forbidden',
      message: expect.stringMatching(/DNS:collector.* may not call .*ListPoliciesStatus/) as string,
    });
    expect(log.lines).toContainEqual(
      expect.objectContaining({ level: 'warn', message: expect.stringMatching(/client rejected/) as string }),
    );
  });

  it.each([
    ['a name in the subject only', { commonName: 'controller', dnsNames: [] }],
    ['a wildcard', { dnsNames: ['*'] }],
    ['a name below ours', { dnsNames: ['controller.evil.example'] }],
    ['an address', { ipAddresses: ['127.0.0.1'], dnsNames: [] }],
  ])('does not accept %s as a client name', async (_, request) => {
    const client = (await start()).client(await testPair(authority, 'unused', request));
    await expect(client.listPoliciesStatus()).rejects.toMatchObject({ problem: 'forbidden' });
  });

  it('rejects a certificate of another authority, and counts it', async () => {
    const { client, server } = await start();
    const foreign = client(await testPair(other, 'controller', { trusts: authority }));
    await expect(foreign.listPoliciesStatus()).rejects.toMatchObject({ problem: 'unreachable' });
    await vi.waitFor(() => expect(server.counters.handshakesFailed).toBeGreaterThan(0), { timeout: 60_000 });
    expect(server.counters.accepted).toBe(0);
  });

  it('rejects an expired certificate', async () => {
    const { client, server } = await start();
    const ended = await testPair(authority, 'controller', {
      now: new Date(Date.now() - 120_000),
      validForMs: 60_000,
    });
    await expect(client(ended).listPoliciesStatus()).rejects.toMatchObject({ problem: 'unreachable' });
    expect(server.counters.accepted).toBe(0);
  });

  it('rejects a certificate that is for servers only', async () => {
    const { client } = await start();
    const pair = await testPair(authority, 'controller', { usages: ['server'] });
    await expect(client(pair).listPoliciesStatus()).rejects.toMatchObject({ problem: 'unreachable' });
  });

  it('fails if the client expects another agent or trusts another authority', async () => {
    const { client } = await start();
    await expect(client(controller, { podName: 'agent-2' }).listPoliciesStatus()).rejects.toMatchObject({
      problem: 'unreachable',
      message: expect.stringMatching(
        /is for DNS:agent-1\.enforcer; expected DNS:agent-2\.enforcer/,
      ) as string,
    });
    const distrustful = await testPair(authority, 'controller', { trusts: other });
    await expect(client(distrustful).listPoliciesStatus()).rejects.toMatchObject({
      problem: 'unreachable',
    });
  });

  it('verifies both sides also with NODE_TLS_REJECT_UNAUTHORIZED=0', async () => {
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    onTestFinished(() => void vi.unstubAllEnvs());
    const { client } = await start();
    const distrustful = await testPair(authority, 'controller', { trusts: other });
    const foreign = await testPair(other, 'controller', { trusts: authority });
    for (const pair of [distrustful, foreign]) {
      await expect(client(pair).listPoliciesStatus()).rejects.toMatchObject({ problem: 'unreachable' });
    }
  });

  it('succeeds if the client expects the name that all agents share', async () => {
    const { client, store } = await start();
    store.replace(await testPair(authority, 'release-agent'));
    const shared = { podName: 'agent-2', serverName: 'release-agent' };
    await expect(client(controller, shared).listPoliciesStatus()).resolves.toEqual(new Map());
    const another = { serverName: 'another-agent' };
    await expect(client(controller, another).listPoliciesStatus()).rejects.toMatchObject({
      problem: 'unreachable',
      message: expect.stringMatching(/is for DNS:release-agent; expected DNS:another-agent/) as string,
    });
  });

  it('rejects calls on a connection whose certificate has expired', async () => {
    const { client } = await start();
    const brief = client(await testPair(authority, 'controller', { validForMs: 600_000 }));
    await expect(brief.listPoliciesStatus()).resolves.toEqual(new Map());
    vi.setSystemTime(Date.now() + 601_000);
    onTestFinished(() => void vi.useRealTimers());
    await expect(brief.listPoliciesStatus()).rejects.toMatchObject({
      problem: 'forbidden',
      message: expect.stringMatching(/the certificate of controller expired at/) as string,
    });
  });
});

describe('certificate rotation', () => {
  it('serves the new certificate, and keeps open connections', async () => {
    const { client, store } = await start();
    const before = client(controller);
    await before.isServing();
    store.replace(await testPair(authority, 'agent-2.enforcer'));
    await expect(before.isServing()).resolves.toBe(true);
    await expect(client(controller, { podName: 'agent-2' }).isServing()).resolves.toBe(true);
    await expect(client(controller).isServing()).rejects.toMatchObject({ problem: 'unreachable' });
  });

  it('closes connections when their authority is no longer trusted', async () => {
    const { client, store, server } = await start();
    const before = client(controller);
    await before.isServing();
    store.replace(await testPair(authority, 'agent-1.enforcer', { trusts: other }));
    await vi.waitFor(() => expect(before.isServing()).rejects.toMatchObject({ problem: 'unreachable' }), {
      timeout: 60_000,
    });
    const after = client(await testPair(other, 'controller', { trusts: authority }));
    await expect(after.isServing()).resolves.toBe(true);
    expect(server.counters.accepted).toBe(2);
  });

  it('uses the new client certificate for the next connection', async () => {
    const { server, client: connect } = await start();
    const certificates = testStore(await testPair(other, 'controller', { trusts: authority }));
    const client = connect(controller, { certificates });
    await expect(client.isServing()).rejects.toMatchObject({ problem: 'unreachable' });
    const { accepted } = server.counters;
    expect(accepted).toBe(0);
    certificates.replace(controller);
    await vi.waitFor(() => expect(client.isServing()).resolves.toBe(true), { timeout: 60_000 });
    // On a busy machine a connection may be made twice.
    expect(server.counters.accepted - accepted).toBeGreaterThan(0);
  });
});

describe('error handling', () => {
  it('explains an invalid request, hides an internal error, and keeps serving', async () => {
    const { client, log } = await start({
      handlers: {
        ...SILENT_HANDLERS,
        listPods() {
          throw new InvalidRequestError('page_token: "x" is not a page');
        },
        listPoliciesStatus() {
          throw new Error('secret');
        },
        watch: () => Promise.reject(new Error('secret')),
      },
    });
    await expect(client(debuggers).listPods().next()).rejects.toThrow('page_token: "x" is not a page');
    await expect(client(controller).listPoliciesStatus()).rejects.toThrow('failed to answer: see its log');
    const { value } = await client(controller)
      .watch({ signal: AbortSignal.timeout(5_000) })
      .next();
    expect(value).toMatchObject({ kind: 'lost', error: { problem: 'incompatible' } });
    expect(log.lines.filter(({ level }) => level === 'error')).toHaveLength(2);
    await expect(client(controller).isServing()).resolves.toBe(true);
  });
});

it('a closed client ends its open calls, and makes no further one', async () => {
  const client = (await start()).client(controller);
  const events = client.watch({ signal: new AbortController().signal });
  await events.next();
  client.close();
  expect((await events.next()).value).toMatchObject({ kind: 'lost' });
  await events.return();
  await expect(client.isServing()).rejects.toMatchObject({ problem: 'cancelled' });
});

describe('health', () => {
  it('reports the status of the service and of the whole server', async () => {
    const { client, server } = await start();
    const caller = client(controller);
    await expect(caller.isServing()).resolves.toBe(true);
    server.setServing(false);
    await expect(caller.isServing()).resolves.toBe(false);
  });
});
