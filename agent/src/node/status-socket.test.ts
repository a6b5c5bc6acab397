import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { formatStatus, type AgentStatus } from './agent-status.ts';
import { requestStatus, createStatusSocket } from './status-socket.ts';
import { shortTmpdir } from '../testing/short-tmpdir.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(shortTmpdir(), 'status-'));
});
afterEach(async () => rm(directory, { recursive: true }));

const STATUS: AgentStatus = {
  version: '0.1.0',
  pid: 12,
  nodeName: 'node-1',
  startedAt: '2026-01-01T00:00:00.000Z',
  attached: true,
  attachment: {
    programs: ['check_lsm'],
    kind: 'lsm',
    reason: 'r',
    kernel: '6.12.0',
    pathBytesMax: 4095,
    adopted: 'fresh',
  },
  override: 'none',
  nriConnected: true,
  outcomes: { denied: 3, allowed: 0 },
  recursionMisses: 0,
  policies: [{ name: 'shop/web', state: 'ready', mode: 'protect', paths: 4, digest: 'd' }],
  containers: [
    {
      namespace: 'shop',
      podName: 'web-1',
      containerName: 'main',
      containerId: 'c1',
      state: 'enforced',
      policy: 'shop/web',
      violations: 3,
    },
  ],
};

describe('the status of a running agent', () => {
  it('is served on a socket that only its owner can open', async () => {
    const socket = createStatusSocket(directory, () => Promise.resolve(STATUS));
    await socket.start();
    expect(await Promise.all([requestStatus(directory), requestStatus(directory)])).toEqual([STATUS, STATUS]);
    expect((await stat(join(directory, 'agent.sock'))).mode & 0o777).toBe(0o600);
    await socket.stop();
    expect(await requestStatus(directory)).toBeUndefined();
  });

  it('replaces the socket of a killed agent', async () => {
    await writeFile(join(directory, 'agent.sock'), '');
    const socket = createStatusSocket(directory, () => Promise.resolve({}));
    await socket.start();
    expect(await requestStatus(directory)).toEqual({});
    await socket.stop();
  });

  it('returns the error if it cannot be read', async () => {
    const socket = createStatusSocket(directory, () => Promise.reject(new Error('the map is closed')));
    await socket.start();
    await expect(requestStatus(directory)).rejects.toThrow(/cannot get the status .*: the map is closed/);
    await socket.stop();
  });

  it('is rejected if it is malformed', async () => {
    const server = createServer((socket) => socket.end('hello'));
    await new Promise<void>((resolve) => server.listen(join(directory, 'agent.sock'), resolve));
    await expect(requestStatus(directory)).rejects.toThrow('cannot get the status');
    server.close();
  });

  it('needs a directory for its socket', async () => {
    const socket = createStatusSocket(join(directory, 'x'.repeat(120)), () => Promise.resolve({}));
    await expect(socket.start()).rejects.toThrow('set --state-dir to a directory with a short path');
    await socket.stop();
  });
});

describe('formatStatus', () => {
  it('shows the enforcement state and its problems', () => {
    const text = formatStatus(STATUS);
    expect(text).toContain('lsm (check_lsm), fresh');
    expect(text).toMatch(/shop\/web +ready +protect +4 paths/);
    expect(text).toMatch(/shop\/web-1\/main +enforced +shop\/web +3 violations/);
    expect(text).toMatch(/denied +3/);
    expect(text).not.toContain('allowed');
    const degraded = { ...STATUS.attachment, degraded: 'boot with lsm=…,bpf' };
    const worse = formatStatus({
      ...STATUS,
      attachment: degraded,
      attached: false,
      nriConnected: false,
      recursionMisses: 7,
      policies: [],
      containers: [],
    });
    for (const part of [
      'removed from this node',
      'boot with',
      'bound after they start',
      'Skipped checks: 7; each may be',
      'none',
    ]) {
      expect(worse).toContain(part);
    }
  });

  it('shows why a container is not enforced', () => {
    const [container] = STATUS.containers;
    const problem = 'runtime handler "gvisor" runs its programs on a kernel of their own';
    const containers = [
      { ...container, state: 'notEnforceable', problem },
      { ...container, state: 'refused' },
    ] as AgentStatus['containers'];
    const text = formatStatus({ ...STATUS, containers });
    expect(text).toMatch(/main +not enforceable +shop\/web +runtime handler "gvisor"/);
    expect(text).toMatch(/main +refused, may start nothing +shop\/web/);
  });

  it('shows no enforcement while the kernel does not call the program', () => {
    const text = formatStatus({ ...STATUS, notCalled: 'no exec is checked: switch it on' });
    expect(text).toMatch(/enforcement +none: no exec is checked: switch it on/);
  });

  it('escapes invalid names', () => {
    const [container] = STATUS.containers;
    const hostile = { ...container, podName: '\u001b[2Jx', containerName: 'a\nb', policy: 'shop/\u202e' };
    const text = formatStatus({ ...STATUS, containers: [hostile] as AgentStatus['containers'] });
    expect(text.includes('\u001b') || text.includes('\u202e')).toBe(false);
    expect(text).toContain('"a\\nb"');
  });

  it('limits the number of rows', () => {
    const containers = Array.from({ length: 5000 }, () => STATUS.containers).flat();
    const text = formatStatus({ ...STATUS, containers });
    expect(text.split('\n').length).toBeLessThan(300);
    expect(text).toContain('and 4800 more; --json lists all');
  });
});
