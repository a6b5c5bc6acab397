import { UsageError } from '@runtime-enforcer/api/base/errors';
import { describe, expect, it } from 'vitest';
import { readControllerOptions } from './options.ts';

const INTERVAL = '--wp-status-reconciler-update-interval=30s';
const read = (args: readonly string[], environment: NodeJS.ProcessEnv = {}) =>
  readControllerOptions([INTERVAL, ...args], environment);

describe('readControllerOptions', () => {
  it('has the documented defaults', () => {
    const webhookCertificates = {
      directory: '/tmp/k8s-webhook-server/serving-certs',
      names: { certificate: 'tls.crt', key: 'tls.key', authorities: 'ca.crt' },
    };
    expect(read([])).toEqual({
      logLevel: 'info',
      exemptNamespaces: [],
      maxPauseMs: 4 * 3_600_000,
      health: { host: '', port: 8081 },
      metrics: { address: undefined, secure: true, certificates: webhookCertificates },
      election: undefined,
      webhook: {
        address: { host: '', port: 9443 },
        certificates: webhookCertificates,
        unknownPolicy: 'warn',
        waitsForAgent: false,
        customWorkloads: [],
        shutdownDelayMs: 0,
      },
      reportsMissingDriver: false,
      status: {
        intervalMs: 30_000,
        agentPort: 50_051,
        agentSelector: 'app.kubernetes.io/component=agent',
        agentCertificateDirectory: '/etc/runtime-enforcer/certs',
      },
    });
  });

  it('reads the flags that the chart passes', () => {
    const options = read(
      [
        '--metrics-bind-address=:8443',
        '--leader-elect',
        '--health-probe-bind-address',
        ':8081',
        '--metrics-cert-path=/m',
        '--metrics-cert-key=k.pem',
        '--webhook-cert-name=c.pem',
        '--enable-http2=false',
        '--wp-status-reconciler-agent-grpc-mtls-enabled=false',
        '--admission-unknown-policy=deny',
      ],
      { POD_NAME: 'c-1', POD_NAMESPACE: 're', OTEL_EXPORTER_OTLP_ENDPOINT: 'otel:4317' },
    );
    expect(options).toMatchObject({
      metrics: {
        address: { host: '', port: 8443 },
        certificates: { directory: '/m', names: { certificate: 'tls.crt', key: 'k.pem' } },
      },
      election: { leaseMs: 15_000, renewDeadlineMs: 10_000, retryMs: 2_000 },
      webhook: { certificates: { names: { certificate: 'c.pem' } }, unknownPolicy: 'deny' },
      otlp: { endpoint: 'otel:4317', protocol: 'grpc' },
      podName: 'c-1',
      podNamespace: 're',
    });
    expect(options.status).not.toHaveProperty('agentCertificateDirectory');
  });

  it('reads the remaining flags', () => {
    const args = `--metrics-secure=false --metrics-cert-path m --metrics-cert-name n --health-probe-bind-address=
      --leader-elect=true --leader-elect-lease-duration 3s --leader-elect-renew-deadline 2s --leader-elect-retry-period 1s
      --webhook-cert-path w --webhook-cert-key k --webhook-bind-address [::1]:1 --log-level debug --kubeconfig c
      --exempt-namespaces a,b
      --wp-status-reconciler-agent-grpc-port 2 --wp-status-reconciler-agent-label-selector a=b
      --wp-status-reconciler-agent-grpc-mtls-cert-dir d --wp-status-reconciler-agent-grpc-server-name s
      --generated-certificates-release r --generated-certificates-cluster-domain x
      --generated-certificates-authority-lifetime 4s --generated-certificates-lifetime 1s`;
    expect(read(args.split(/\s+/))).toMatchObject({
      kubeconfig: 'c',
      logLevel: 'debug',
      exemptNamespaces: ['a', 'b'],
      health: undefined,
      metrics: { secure: false, certificates: { directory: 'm', names: { certificate: 'n' } } },
      election: { leaseMs: 3_000, renewDeadlineMs: 2_000, retryMs: 1_000 },
      webhook: { address: { host: '::1', port: 1 }, certificates: { directory: 'w', names: { key: 'k' } } },
      status: { agentPort: 2, agentSelector: 'a=b', agentCertificateDirectory: 'd', agentServerName: 's' },
      generatedCertificates: {
        release: 'r',
        clusterDomain: 'x',
        authorityLifetimeMs: 4_000,
        lifetimeMs: 1_000,
      },
    });
  });

  it('has defaults for generated certificates', () => {
    expect(read(['--generated-certificates-release=r']).generatedCertificates).toEqual({
      release: 'r',
      clusterDomain: 'cluster.local',
      authorityLifetimeMs: 8_736 * 3_600_000,
      lifetimeMs: 720 * 3_600_000,
    });
  });

  it('ignores overridden values and the flags of disabled features', () => {
    expect(
      read([
        '--log-level=loud',
        '--log-level=info',
        '--leader-elect-retry-period=x',
        '--generated-certificates-lifetime=',
      ]),
    ).toEqual(read([]));
  });

  it.each([
    [['--generated-certificates-release=r', '--generated-certificates-lifetime=2185h'], 'at most a quarter'],
    [['--nope'], "unknown option '--nope'"],
    [['-leader-elect'], 'unknown option'],
    [['extra'], 'unexpected argument "extra"'],
    [['--log-level=loud'], '--log-level "loud": expected one of debug, info'],
    [['--log-level'], "'--log-level <debug|info|warn|error>' argument missing"],
    [['--leader-elect=maybe'], '--leader-elect "maybe"'],
    [['--wp-status-reconciler-update-interval=0'], 'expected a positive duration'],
    [['--wp-status-reconciler-update-interval=-30s'], 'expected a positive duration'],
    [['--wp-status-reconciler-agent-grpc-port=70000'], 'expected a port'],
    [['--wp-status-reconciler-agent-label-selector=a in'], '--wp-status-reconciler-agent-label-selector'],
    [['--metrics-bind-address=8443'], 'expected HOST:PORT'],
    [['--webhook-bind-address=0'], '--webhook-bind-address "0": expected HOST:PORT'],
    [['--enable-http2'], 'HTTP/2 is not supported'],
    [['--leader-elect', '--leader-elect-renew-deadline=15s'], 'must be whole seconds and longer than'],
  ])('rejects %j', (args, words) => {
    expect(() => read(args)).toThrow(words);
    expect(() => read(args)).toThrow(UsageError);
  });

  it('requires the status update interval', () => {
    expect(() => readControllerOptions([], {})).toThrow('--wp-status-reconciler-update-interval');
  });
});
