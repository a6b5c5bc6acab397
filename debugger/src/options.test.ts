import { UsageError } from '@runtime-enforcer/api/base/errors';
import { describe, expect, it } from 'vitest';
import { readDebuggerOptions } from './options.ts';

describe('readDebuggerOptions', () => {
  it('has the documented defaults', () => {
    expect(readDebuggerOptions([], {})).toEqual({
      once: false,
      output: 'text',
      intervalMs: 10_000,
      grpcPort: 50_051,
      agentSelector: [{ key: 'app.kubernetes.io/component', operator: 'In', values: ['agent'] }],
      certificateDirectory: '/etc/runtime-enforcer/certs',
    });
  });

  it('reads environment variables, and prefers flags', () => {
    const environment = {
      DEBUGGER_GRPC_PORT: '1',
      DEBUGGER_INTERVAL: '30s',
      DEBUGGER_AGENT_LABEL_SELECTOR: 'a=b',
      DEBUGGER_CERT_DIR: '/c',
      DEBUGGER_AGENT_SERVER_NAME: 'release-agent',
      POD_NAMESPACE: 'enforcer',
    };
    expect(readDebuggerOptions(['--interval=1m', '--once', '-o', 'json'], environment)).toMatchObject({
      once: true,
      output: 'json',
      intervalMs: 60_000,
      grpcPort: 1,
      podNamespace: 'enforcer',
      agentSelector: [{ key: 'a', values: ['b'] }],
      certificateDirectory: '/c',
      agentServerName: 'release-agent',
    });
    expect(readDebuggerOptions([], { DEBUGGER_GRPC_PORT: '' }).grpcPort).toBe(50_051);
  });

  it('reads every flag, and ignores the invalid variables that they override', () => {
    const args =
      '--once=false -ojson --interval 1s --grpc-port 2 --agent-label-selector a --cert-dir= --agent-server-name= --kubeconfig k';
    const environment = { DEBUGGER_INTERVAL: 'x', DEBUGGER_CERT_DIR: '/c', DEBUGGER_AGENT_SERVER_NAME: 'n' };
    expect(readDebuggerOptions(args.split(' '), environment)).toEqual({
      once: false,
      output: 'json',
      intervalMs: 1_000,
      grpcPort: 2,
      agentSelector: [expect.objectContaining({ key: 'a' })],
      certificateDirectory: '',
      kubeconfig: 'k',
    });
  });

  it.each([
    [['--grpc-port=x'], {}, '--grpc-port "x": expected a port'],
    [[], { DEBUGGER_GRPC_PORT: 'x' }, 'DEBUGGER_GRPC_PORT: --grpc-port "x": expected a port'],
    [[], { DEBUGGER_INTERVAL: '10' }, 'DEBUGGER_INTERVAL: --interval "10": expected a positive duration'],
    [
      [],
      { DEBUGGER_AGENT_LABEL_SELECTOR: 'a in' },
      'DEBUGGER_AGENT_LABEL_SELECTOR: --agent-label-selector "a in"',
    ],
    [
      ['--agent-label-selector='],
      {},
      '--agent-label-selector "": expected labels that only the agent pods have',
    ],
    [['-o', 'yaml'], {}, '--output "yaml": expected one of text, json'],
    [['--twice'], {}, "unknown option '--twice'"],
  ])('rejects %j %j', (args, environment, message) => {
    expect(() => readDebuggerOptions(args, environment)).toThrow(message);
    expect(() => readDebuggerOptions(args, environment)).toThrow(UsageError);
  });
});
