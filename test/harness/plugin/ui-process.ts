import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { GROUP } from '@runtime-enforcer/api/resources/api-names';
import type { ControlPlane, ServiceAccountOptions } from '../control-plane/control-plane.ts';
import type { PolicyRule } from '../control-plane/service-account.ts';
import { kubectlDirectory } from './kubectl-binary.ts';
import { PLUGIN_DIRECTORY } from './package-plugin.ts';

const READ = ['get', 'list', 'watch'];
const OWN_RESOURCES = { apiGroups: [GROUP], resources: ['workloadpolicies', 'workloadpolicyproposals'] };

export const READ_POLICIES: PolicyRule = { ...OWN_RESOURCES, verbs: READ };
export const VIEWER: readonly PolicyRule[] = [
  READ_POLICIES,
  { apiGroups: [''], resources: ['pods', 'events'], verbs: READ },
  { apiGroups: ['apps', 'batch'], resources: ['*'], verbs: READ },
];
export const WRITER: readonly PolicyRule[] = [
  ...VIEWER,
  { ...OWN_RESOURCES, verbs: ['create', 'update', 'delete'] },
  { apiGroups: ['apps'], resources: ['deployments'], verbs: ['patch'] },
];

/** The environment of a user's shell. */
export type User = Readonly<Record<string, string>>;

/** Creates an account in the namespace `shop`. Its files are removed with the control plane. */
export async function createUser(
  plane: ControlPlane,
  name: string,
  options: ServiceAccountOptions,
): Promise<User> {
  const { tokenFile } = await plane.serviceAccount('shop', name, options);
  const home = `${tokenFile}.home`;
  const cluster = {
    server: options.server ?? plane.url,
    'certificate-authority': plane.credentials.file('ca.crt'),
  };
  const config = {
    clusters: [{ name: 'staging', cluster }],
    users: [{ name, user: { token: await readFile(tokenFile, 'utf8') } }],
    contexts: [{ name: 'staging', context: { cluster: 'staging', user: name, namespace: 'shop' } }],
    'current-context': 'staging',
  };
  await mkdir(home);
  await writeFile(join(home, 'config'), JSON.stringify(config));
  return {
    HOME: home,
    KUBECONFIG: join(home, 'config'),
    PATH: `${await kubectlDirectory()}:${PLUGIN_DIRECTORY}`,
  };
}

export interface UiProcess {
  /** The address that it printed. */
  readonly url: string;
  readonly stderr: () => string;
  /** Null while it runs. */
  readonly exitCode: () => number | null;
  /** Presses Ctrl-C and waits for the exit. */
  readonly stop: () => Promise<void>;
}

/** Runs `kubectl runtime-enforcer ui`. Rejects with its standard error if it exits without an address. */
export async function startUi(user: User, ...args: readonly string[]): Promise<UiProcess> {
  const child = spawn('kubectl', ['runtime-enforcer', 'ui', ...args], { env: user });
  const closed = once(child, 'close');
  let stderr = '';
  child.stderr.on('data', (chunk) => (stderr += String(chunk)));
  const printed = await Promise.race([once(child.stdout, 'data'), closed.then(() => undefined)]);
  if (printed === undefined) throw new Error(stderr);
  return {
    url: String(printed[0]).trim(),
    stderr: () => stderr,
    exitCode: () => child.exitCode,
    async stop() {
      child.kill('SIGINT');
      await closed;
    },
  };
}
