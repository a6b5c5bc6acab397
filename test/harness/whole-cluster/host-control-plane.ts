import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type CertifiedKey, createAuthority, issueCertificate } from '@runtime-enforcer/certs/authority';
import { issueUserCertificate } from '../control-plane/cluster-credentials.ts';
import { type ControlPlane, startControlPlane } from '../control-plane/control-plane.ts';
import { createRunDirectory } from '../vm/run-directory.ts';
import { API_SERVICE_ADDRESS, HOST_ADDRESS, SERVICE_NETWORK } from './cluster-network.ts';
import type { KubeletCredentials } from './node-files.ts';
import { serveServiceNames } from './service-names.ts';

const API_PORT = 443;
const VALID_FOR_MS = 86_400_000;

/** A control plane on the host, for kubelets in a guest. */
export interface HostControlPlane {
  readonly plane: ControlPlane;
  /** Issues what the kubelet of a node needs to join. */
  issueCredentials(nodeName: string, address: string): Promise<KubeletCredentials>;
}

/** Starts etcd, the API server and the DNS server for pods. `cleanUp` stops them. */
export async function startHostControlPlane(cleanUp: AsyncDisposableStack): Promise<HostControlPlane> {
  const directory = await createRunDirectory();
  cleanUp.defer(() => rm(directory, { recursive: true, force: true }));
  const authority = await createAuthority({
    commonName: 'kubelet',
    now: new Date(),
    validForMs: VALID_FOR_MS,
  });
  const plane = await startControlPlane({
    addresses: [HOST_ADDRESS, API_SERVICE_ADDRESS],
    port: API_PORT,
    apiServerArguments: [
      `--service-cluster-ip-range=${SERVICE_NETWORK}`,
      ...(await kubeletClientArguments(directory, authority)),
    ],
  });
  cleanUp.defer(() => plane.stop());
  cleanUp.defer(await serveServiceNames(plane.admin.client));
  return {
    plane,
    async issueCredentials(nodeName, address) {
      const user = `system:node:${nodeName}`;
      const serving = await issueCertificate(authority, {
        commonName: user,
        dnsNames: [nodeName],
        ipAddresses: [address],
        usages: ['server'],
        now: new Date(),
        validForMs: VALID_FOR_MS,
      });
      return {
        authority: authority.certificate,
        ...serving,
        kubeconfig: await kubeletKubeconfig(plane, user),
      };
    },
  };
}

/** Lets the API server reach kubelet, and webhook pods without kube-proxy. */
async function kubeletClientArguments(
  directory: string,
  kubeletAuthority: CertifiedKey,
): Promise<readonly string[]> {
  const client = await issueCertificate(kubeletAuthority, {
    commonName: 'kube-apiserver-kubelet-client',
    organizations: ['system:masters'],
    usages: ['client'],
    now: new Date(),
    validForMs: VALID_FOR_MS,
  });
  const files = {
    'kubelet-ca.crt': kubeletAuthority.certificate,
    'kubelet-client.crt': client.certificate,
    'kubelet-client.key': client.key,
  };
  for (const [name, text] of Object.entries(files))
    await writeFile(join(directory, name), text, { mode: 0o600 });
  return [
    `--advertise-address=${HOST_ADDRESS}`,
    '--allow-privileged=true',
    '--enable-aggregator-routing=true',
    '--kubelet-preferred-address-types=InternalIP',
    `--kubelet-certificate-authority=${join(directory, 'kubelet-ca.crt')}`,
    `--kubelet-client-certificate=${join(directory, 'kubelet-client.crt')}`,
    `--kubelet-client-key=${join(directory, 'kubelet-client.key')}`,
  ];
}

async function kubeletKubeconfig({ credentials }: ControlPlane, user: string): Promise<string> {
  const { certificate, key } = await issueUserCertificate(credentials.authority, user, ['system:nodes']);
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const cluster = {
    server: `https://${HOST_ADDRESS}:${API_PORT}`,
    'certificate-authority-data': base64(credentials.authority.certificate),
  };
  const keys = { 'client-certificate-data': base64(certificate), 'client-key-data': base64(key) };
  const name = 'node';
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    'current-context': name,
    clusters: [{ name, cluster }],
    users: [{ name, user: keys }],
    contexts: [{ name, context: { cluster: name, user: name } }],
  });
}
