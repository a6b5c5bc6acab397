// Writes V8's code cache for the bundled plugin. The cache holds only the functions that have run, so this program first
// runs the everyday commands against a server of its own, which has one workload with one violation.
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createSecureServer } from 'node:http2';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { basename } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Script } from 'node:vm';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { createPlaceholderPair } from '@runtime-enforcer/certs/placeholder-pair';
import { EXIT_FINDING, EXIT_OK } from '@runtime-enforcer/kubectl-plugin/base/exit-code';

const COMMANDS = ['--help', 'workloads', 'violations', 'explain deploy/web /tmp/tool'];
const TIME = '2026-01-01T00:00:00Z';

const metadata = { namespace: 'default', name: 'web', creationTimestamp: TIME, generation: 1 };
const spec = { nodeName: 'node', containers: [{ name: 'app', image: 'web:1' }] };
const violation = {
  id: 0,
  workloadKind: 'Deployment',
  workloadName: 'web',
  podName: 'web',
  nodeName: 'node',
  containerName: 'app',
  executablePath: '/tmp/tool',
  action: 'monitor',
  reason: 'Unlisted',
  fileState: 'Created',
  occurrences: 1,
  firstObservedTimestamp: TIME,
  lastObservedTimestamp: TIME,
};
const policy = {
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata,
  spec: {
    mode: 'monitor',
    binding: { allPods: true },
    defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } },
  },
  status: { phase: 'Ready', observedGeneration: 1, violations: [violation] },
};
const LISTS: Readonly<Record<string, readonly object[]>> = {
  pods: [{ metadata, spec, status: { phase: 'Running' } }],
  deployments: [{ metadata, spec: { template: { spec } } }],
  workloadpolicies: [policy],
};

/** Starts the server, and returns a kubeconfig for it. The server does not keep the process alive. */
async function startServer(): Promise<string> {
  const { certificate: cert, key } = await createPlaceholderPair(new Date());
  const server = createSecureServer({ cert, key }, ({ url }, response) => {
    const name = basename(url.replace(/\?.*/, ''));
    const list = { metadata: { resourceVersion: '1' }, items: LISTS[name] ?? [] };
    response.end(JSON.stringify(name === 'web' ? LISTS['deployments']?.[0] : list));
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const { port } = server.address() as AddressInfo;
  return yamlText({
    'current-context': 'own',
    clusters: [
      { name: 'own', cluster: { server: `https://127.0.0.1:${port}`, 'insecure-skip-tls-verify': true } },
    ],
    users: [{ name: 'own', user: { token: 'none' } }],
    contexts: [{ name: 'own', context: { cluster: 'own', user: 'own' } }],
  });
}

const [scriptFile = '', cacheFile = ''] = process.argv.slice(2);
await writeFile('kubeconfig', await startServer());
// The builder's own settings, such as a proxy, must not reach the plugin.
process.env = { KUBECONFIG: 'kubeconfig' };

const script = new Script(await readFile(scriptFile, 'utf8'), { filename: 'kubectl-runtime_enforcer.cjs' });
const run = script.runInThisContext() as (require: NodeJS.Require) => void;
for (const command of COMMANDS) {
  process.argv = [process.execPath, 'plugin', ...command.split(' ')];
  await nextTurn();
  run(createRequire(import.meta.url));
  await new Promise((resolve) => process.once('beforeExit', resolve));
  if (process.exitCode !== EXIT_OK && process.exitCode !== EXIT_FINDING)
    throw new Error(`the plugin's command "${command}" failed`);
}
await writeFile(cacheFile, script.createCachedData());
process.exitCode = EXIT_OK;
