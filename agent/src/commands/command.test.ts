import { hostname } from 'node:os';
import { expect, it } from 'vitest';
import { readCommand } from './command.ts';

const read = (line: string, environment: NodeJS.ProcessEnv = {}) =>
  readCommand(line.split(/\s+/), environment);
const STATE = '/run/runtime-enforcer';

it.each([
  ['-V', { name: 'version' }],
  ['--version --unknown', { name: 'version' }],
  ['--policy-dir -h', { name: 'help' }],
  ['status --unknown --help', { name: 'help', of: 'status' }],
  ['check', { name: 'check', nriSocketPath: '/var/run/nri/nri.sock' }],
  ['check --nri-socket-path=-s --', { name: 'check', nriSocketPath: '-s' }],
  ['status', { name: 'status', stateDirectory: STATE, format: 'text' }],
  ['status --json --state-dir s', { name: 'status', stateDirectory: 's', format: 'json' }],
  ['promote --mode=protect -- -f', { name: 'promote', file: '-f', mode: 'protect', output: '-' }],
  ['promote --output - f --mode monitor', { name: 'promote', file: 'f', mode: 'monitor', output: '-' }],
  ['override --mode off', { name: 'override', mode: 'off' }],
  ['mount', { name: 'mount' }],
  ['release', { name: 'release', stateDirectory: STATE }],
  ['resume --state-dir=s', { name: 'resume', stateDirectory: 's' }],
])('parses agent %s', (line, command) => expect(read(line)).toEqual(command));

it('has the documented defaults', () => {
  expect(read('--policy-dir p --node-name=', { NRI_FAILOPEN: 'TRUE', NODE_NAME: '' })).toEqual({
    name: 'run',
    options: {
      policyDirectory: 'p',
      dataDirectory: '/var/lib/runtime-enforcer',
      nriSocketPath: '/var/run/nri/nri.sock',
      nriPluginIndex: '00',
      onExit: 'keep',
      attachment: 'auto',
      stateDirectory: STATE,
      logLevel: 'info',
      failOpen: false,
      nodeName: hostname(),
    },
  });
});

it.each(['=', ' '])('reads flags with %j before the value', (separator) => {
  const standalone = `--learn-dir=l --violations-file=v --nri-socket-path=s --nri-plugin-index=42 --on-exit=release --capacity=1024
    --denial-error=EACCES --attachment=lsm --metrics-bind-address=:1 --state-dir=d --node-name=n --log-level=warn`;
  expect(read(standalone.replaceAll('=', separator), { NRI_FAILOPEN: 'true' })).toEqual({
    name: 'run',
    options: {
      learnDirectory: 'l',
      violationsFile: 'v',
      nriSocketPath: 's',
      nriPluginIndex: '42',
      onExit: 'release',
      capacity: 1_024,
      denialError: 'EACCES',
      attachment: 'lsm',
      metricsAddress: { host: '', port: 1 },
      stateDirectory: 'd',
      nodeName: 'n',
      logLevel: 'warn',
      failOpen: true,
    },
  });
  const cluster = `--kubeconfig=k --grpc-port=0 --grpc-mtls-enabled=false --grpc-controller-name=c --grpc-debugger-name=d
    --journal-dir=j --otlp-endpoint=e --otlp-ca-cert=a --otlp-client-cert=b --otlp-client-key=c`;
  expect(read(cluster.replaceAll('=', separator))).toHaveProperty('options.cluster', {
    kubeconfig: 'k',
    healthAddress: { host: '', port: 8081 },
    grpcPort: 0,
    grpcControllerName: 'c',
    grpcDebuggerName: 'd',
    journalDirectory: 'j',
    otlp: { endpoint: 'e', protocol: 'grpc', caFile: 'a', clientCertificateFile: 'b', clientKeyFile: 'c' },
  });
});
