// What the demo does with the user's machine, and with each result of a tool. Scripts stand in for the tools here; the
// suite `kind` runs the steps with the real ones.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it, onTestFinished } from 'vitest';

const TOOLS = {
  docker: 'exit 1',
  podman: 'echo "    rootless: false"',
  helm: '',
  kind: '[ "$1" = version ] && echo kind v0.33.0 || echo "$CLUSTERS"',
  npm: `/bin/mkdir -p "$7"; for name in "$8" "$9"; do : > "$7/$name"_${PRODUCT_VERSION}_linux-$5.oci.tar; done`,
  kubectl: `case "$*" in
    'get nodes'*) printf arm64 ;;
    *doctor*) echo "[$FINDING]"; [ -z "$FINDING" ] || exit 3 ;;
    *' exec '*) echo "sh: /tmp/miner: \${ERROR:-Operation not permitted}" >&2; exit 126 ;;
  esac`,
};

function runDemo(variables: Record<string, string> = {}, tools: Record<string, string> = TOOLS) {
  const home = mkdtempSync(join(tmpdir(), "a user's home-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  mkdirSync(join(home, 'bin'));
  for (const [name, body] of Object.entries(tools)) {
    const log = `echo "$KUBECONFIG$HELM_KUBEAPISERVER ${name} $*" >> "$HOME/calls"`;
    writeFileSync(join(home, 'bin', name), `#!/bin/sh\n${log}\n${body}\n`, { mode: 0o755 });
  }
  const env = { HOME: home, PATH: join(home, 'bin'), ...variables };
  const demo = [process.execPath, join(import.meta.dirname, 'main.ts')];
  const result = spawnSync('/bin/sh', ['-c', 'DEMO_PID=$$ exec "$@"', 'sh', ...demo], {
    env,
    encoding: 'utf8',
  });
  return { ...result, home, env, readCalls: () => readFileSync(join(home, 'calls'), 'utf8') };
}

it('names all missing tools before it begins', () => {
  const { status, stderr, home } = runDemo({}, { docker: 'exit 1', kubectl: '' });
  expect(stderr).toMatch(/missing:\n {2}kind: .*\n {2}helm: .*\n {2}Docker or Podman/);
  expect(status).toBe(1);
  expect(existsSync(join(home, '.cache'))).toBe(false);
});

it.each([
  ['podman', 'host:\n  security:\n    rootless: true', 'podman machine set --rootful'],
  ['podman', '  rootless: true', 'and the commands that it prints, in a root shell'],
  ['docker', ' Security Options:\n  rootless\n  cgroupns', 'that runs as root'],
  ['kind', 'kind v0.26.0 go1.23.4 linux/amd64', 'kind 0.33 or later'],
])('rejects an unsuitable %s before it begins', (tool, output, remedy) => {
  const { status, stderr, home } = runDemo({}, { ...TOOLS, [tool]: `echo '${output}'` });
  expect(stderr).toContain(remedy);
  expect(status).toBe(1);
  expect(existsSync(join(home, '.cache'))).toBe(false);
});

it.each([
  ['docker', 27],
  ['podman', 33],
])('with %s, needs kind 0.%i', (engine, oldest) => {
  const runWith = (minor: number) =>
    runDemo({}, { ...TOOLS, [engine]: '', kind: `echo kind v0.${minor}.0 go1.26.3 linux/amd64` });
  expect(runWith(oldest - 1).stderr).toContain(`kind 0.${oldest} or later`);
  expect(runWith(oldest).status).toBe(0);
});

it.each(['exit 1', 'echo "  rootless: true"'])("shows Docker's error if Podman does `%s`", (podman) => {
  const docker = 'echo permission denied >&2; echo errors pretty printing info >&2; exit 1';
  expect(runDemo({}, { ...TOOLS, docker, podman }).stderr).toContain('docker info: permission denied');
});

it.each([
  [{}, 'docker'],
  [{ KIND_EXPERIMENTAL_PROVIDER: 'podman' }, 'podman'],
])('with both engines and the variables %j, builds with %s', (variables, engine) => {
  const npm = `echo "built with $RUNTIME_ENFORCER_ENGINE"; ${TOOLS.npm}`;
  expect(runDemo(variables, { ...TOOLS, docker: '', npm }).stdout).toContain(`built with ${engine}\n`);
});

it('advises to remove a cluster that has stopped', () => {
  const kind = '[ "$1" != export ] && echo runtime-enforcer-demo';
  expect(runDemo({}, { ...TOOLS, kind }).stderr).toMatch(/remove it first.*kind delete cluster/s);
});

it('advises to remove a cluster whose creation was interrupted, before it builds', () => {
  const kubectl = `[ "$2" != namespace ] || exit 1; ${TOOLS.kubectl}`;
  const { stderr, readCalls } = runDemo({ CLUSTERS: 'runtime-enforcer-demo' }, { ...TOOLS, kubectl });
  expect(stderr).toMatch(/remove it first.*kind delete cluster/s);
  expect(readCalls()).not.toContain('npm run images');
});

it('lets Helm clean up after Ctrl-C, and then stops', () => {
  const helm = `kill -INT "$DEMO_PID"; /bin/sleep 0.2; echo cancelled; echo cleaned up >> "$HOME/calls"`;
  const { status, stderr, readCalls } = runDemo({}, { ...TOOLS, helm });
  expect(readCalls()).toMatch(/cleaned up\n$/);
  expect(stderr).toMatch(/interrupted.*kind delete cluster/s);
  expect(status).toBe(1);
});

it('shows the cause and the remedy of a command whose output is hidden', () => {
  const kubectl = 'echo cause >&2; echo remedy >&2; exit 1';
  expect(runDemo({}, { ...TOOLS, kubectl }).stderr).toContain('failed: cause\nremedy');
});

it("gives no tool the user's cluster, also in the printed commands", () => {
  const { status, stdout, home, env, readCalls } = runDemo({
    KUBECONFIG: '/production',
    HELM_KUBEAPISERVER: 'production',
  });
  expect(status).toBe(0);
  const printed = stdout.slice(stdout.indexOf('To continue')).match(/^ {2}.*/gm) ?? [];
  expect(spawnSync('/bin/sh', ['-ec', printed.join('\n')], { env }).status).toBe(0);
  expect(readCalls()).toMatch(/kind create cluster.*--architecture arm64.*violations.*kind delete cluster/s);
  for (const call of readCalls().trim().split('\n'))
    expect(call).toContain(`${home}/.cache/runtime-enforcer/kind-demo/kubeconfig `);
  expect(printed.at(-1)).toContain('KIND_EXPERIMENTAL_PROVIDER=podman');
});

it.each([
  ['kind\nruntime-enforcer-demo', 'export kubeconfig'],
  ['runtime-enforcer-demo-2', 'create cluster'],
])('with the clusters %j, runs kind %s', (CLUSTERS, action) => {
  expect(runDemo({ CLUSTERS }).stdout).toContain(`kind ${action} --name runtime-enforcer-demo\n`);
});

it.each([
  ['warning', 0, 'The node will be Degraded'],
  ['error', 1, 'a node cannot run the agent'],
])('after a %s about the hook, exits with %i', (severity, code, text) => {
  const FINDING = JSON.stringify({ check: 'node-hook', severity, subject: 'node a', message: 'hook: why' });
  const { status, stdout, stderr, readCalls } = runDemo({ FINDING });
  expect(stdout).toContain('node a: hook: why');
  expect(stdout + stderr).toContain(text);
  expect(status).toBe(code);
  expect(readCalls().includes('helm upgrade')).toBe(code === 0);
});

it('does not take another failure for a denial', () => {
  const { status, stderr } = runDemo({ ERROR: 'applet not found' });
  expect(stderr).toMatch(/was not denied.*kind delete cluster --name runtime-enforcer-demo\n$/s);
  expect(status).toBe(1);
});
