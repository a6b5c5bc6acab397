import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClusterCredentials } from './cluster-credentials.ts';
import { mutatingPolicyVersion } from './kubernetes-binary.ts';

/** The arguments of an etcd for one API server, without durability. */
export function etcdCommand(program: string, directory: string, url: string, peerPort: number): string[] {
  const peer = `http://127.0.0.1:${peerPort}`;
  return [
    program,
    `--data-dir=${join(directory, 'etcd')}`,
    '--unsafe-no-fsync',
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ];
}

/** The command line of kube-apiserver on a port of 127.0.0.1, with RBAC. */
export function apiServerCommand(
  program: string,
  { file }: ClusterCredentials,
  etcdUrl: string,
  port: number,
): string[] {
  return [
    // A proxy that the environment names would carry its calls to other machines.
    'env',
    'NO_PROXY=*',
    program,
    `--etcd-servers=${etcdUrl}`,
    '--bind-address=127.0.0.1',
    '--advertise-address=127.0.0.1',
    `--secure-port=${port}`,
    '--service-cluster-ip-range=127.96.0.0/16',
    '--authorization-mode=Node,RBAC',
    // The endpoints of the `kubernetes` service may not be a loopback address, and nothing here needs them.
    '--endpoint-reconciler-type=none',
    `--client-ca-file=${file('ca.crt')}`,
    `--tls-cert-file=${file('server.crt')}`,
    `--tls-private-key-file=${file('server.key')}`,
    `--service-account-key-file=${file('sa.pub')}`,
    `--service-account-signing-key-file=${file('sa.key')}`,
    '--service-account-issuer=https://kubernetes.default.svc',
    '--enable-aggregator-routing=false',
  ];
}

/**
 * Makes an API server send its calls through egress-proxy.ts, so that none leaves this machine.
 * @returns the command line of the proxy, and the argument of the API server
 */
export async function prepareEgressProxy(
  directory: string,
): Promise<{ command: string[]; argument: string }> {
  // An abstract socket, because the path of the directory can be too long for one.
  const name = `runtime-enforcer-egress-${randomUUID()}`;
  const connection = { proxyProtocol: 'HTTPConnect', transport: { uds: { udsName: `@${name}` } } };
  const configuration = {
    apiVersion: 'apiserver.k8s.io/v1beta1',
    kind: 'EgressSelectorConfiguration',
    // The first is for webhooks with a URL.
    egressSelections: ['controlplane', 'cluster'].map((each) => ({ name: each, connection })),
  };
  const file = join(directory, 'egress.json');
  await writeFile(file, JSON.stringify(configuration));
  return {
    command: [process.execPath, join(import.meta.dirname, 'egress-proxy.ts'), name],
    argument: `--egress-selector-config-file=${file}`,
  };
}

/** Enables MutatingAdmissionPolicies in a version that has them as a beta feature. */
export function betaArguments(version: string): string[] {
  const served = mutatingPolicyVersion(version) ?? '';
  return served.includes('beta')
    ? ['--feature-gates=MutatingAdmissionPolicy=true', `--runtime-config=${served}=true`]
    : [];
}
