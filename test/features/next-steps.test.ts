// The way from a proposal to bound pods: every command names the same next step, and that step works.

import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { DEPLOYMENTS } from '../harness/memory-cluster/workload-objects.ts';

const PROMOTE = 'promote deploy-web --deny-drift -n shop';
const BIND = 'bind deployment/web deploy-web -n shop';
const EXPORT = 'export deploy-web -n shop';
const EXPORT_PROPOSAL = 'export deploy-web --proposals --deny-drift -n shop';
const DENY = 'protect deploy/web --mode protect';
const RESTRICT = 'protect cluster --restrict --mode protect';

async function learnWeb(annotations: Readonly<Record<string, string>> = {}) {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  await cluster.request({
    method: 'PATCH',
    path: objectPath({ resource: DEPLOYMENTS, namespace: 'shop', name: 'web' }),
    patchType: 'application/merge-patch+json',
    body: { metadata: { annotations } },
  });
  await cluster.untilQuiet();
  return { cluster, web };
}

function lastCommand(output: string): string | undefined {
  return /kubectl runtime-enforcer (.*)\n$/.exec(output)?.[1];
}

async function readRow(cluster: MemoryCluster): Promise<unknown> {
  return (JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as unknown[])[0];
}

async function readUnusedFinding(cluster: MemoryCluster): Promise<string> {
  const { stdout } = await cluster.tryRun('doctor');
  return stdout.slice(stdout.indexOf('No pod or workload uses the policy'));
}

it.each(['monitor', 'protect'])('leads from the review to bind, in %s mode', async (mode) => {
  const { cluster, web } = await learnWeb();
  expect(lastCommand(await cluster.run('proposal review deploy-web'))).toBe(PROMOTE);
  expect(lastCommand(await cluster.run(`${PROMOTE} --mode ${mode}`))).toBe(BIND);
  await cluster.untilQuiet();
  expect(await readRow(cluster)).toMatchObject({ nextStep: BIND });
  expect(await readUnusedFinding(cluster)).toContain(BIND);
  await cluster.run(`${BIND} --yes --wait`);
  expect(web.exec('/usr/bin/cat')).toBe(mode === 'protect' ? 'denied' : 'reported');
});

it.each([
  ['Flux', 'kustomize.toolkit.fluxcd.io/name'],
  ['Argo CD', 'argocd.argoproj.io/tracking-id'],
  ['Helm', 'meta.helm.sh/release-name'],
])('leads a workload of %s to a commit, and never to bind', async (tool, mark) => {
  const { cluster } = await learnWeb({ [mark]: 'shop' });
  const commit = new RegExp(`${tool} manages .* commit .*${POLICY_LABEL}=deploy-web .*autoBind`);
  expect(await readRow(cluster)).toMatchObject({
    nextStep: EXPORT_PROPOSAL,
    note: expect.stringMatching(commit) as string,
  });
  expect(lastCommand(await cluster.run('proposal review deploy-web'))).toBe(EXPORT_PROPOSAL);
  expect((await cluster.tryRun(DENY)).stdout).toContain(EXPORT_PROPOSAL);
  expect(await cluster.run(EXPORT_PROPOSAL)).toMatch(commit);
  const promoted = await cluster.run(PROMOTE);
  expect(promoted).toContain('policy handover deploy-web -n shop');
  expect(promoted).toMatch(commit);
  expect(lastCommand(promoted)).toBe(EXPORT);
  await cluster.untilQuiet();
  expect(await readRow(cluster)).toMatchObject({
    nextStep: EXPORT,
    note: expect.stringMatching(commit) as string,
  });
  expect((await cluster.tryRun(DENY)).stdout).toContain(EXPORT);
  const finding = await readUnusedFinding(cluster);
  expect(finding).toMatch(commit);
  expect(finding).toContain(EXPORT);
  expect(await cluster.run(EXPORT)).toContain('kind: WorkloadPolicy\n');
  expect(await cluster.run(`${BIND} --yes`)).toMatch(commit);
});

it.each([
  '--deny-drift',
  '--deny-drift --restrict --mode protect',
  '--patterns --hook-commands --name other',
])('exports a proposal as the policy that promote creates: %s', async (choices) => {
  const { cluster, web } = await learnWeb();
  for (const version of ['1.4', '1.5']) web.exec(`/opt/engine-${version}/run`);
  web.exec('/usr/bin/dash', { command: ['sh', '-c', 'date'] });
  await cluster.untilQuiet();
  const exported = await cluster.tryRun(`export deploy-web --proposals ${choices} --yes`);
  expect(exported.code, exported.stderr).toBe(0);
  expect(exported.stdout).not.toBe((await cluster.tryRun('export deploy-web --proposals')).stdout);
  await cluster.run(`promote deploy-web ${choices} --yes`);
  expect((await cluster.tryRun('export')).stdout).toBe(
    exported.stdout.replace(/ {2}annotations:\n.*exported-from: .*\n/, ''),
  );
  // The options would not apply to the policy.
  expect(await cluster.tryRun(`export deploy-web --proposals ${choices}`)).toMatchObject({
    code: 1,
    stdout: '',
  });
  expect((await cluster.tryRun(`export ${choices}`)).stderr).toContain('so they require --proposals');
});

it('does not advise bind for a policy in protect mode whose workload is in git', async () => {
  const { cluster } = await learnWeb({ 'kustomize.toolkit.fluxcd.io/name': 'shop' });
  await cluster.run(`${PROMOTE} --mode protect`);
  await cluster.untilQuiet();
  expect(await readRow(cluster)).toMatchObject({ nextStep: EXPORT });
  expect((await cluster.tryRun('protect deploy/web')).stdout).toContain(EXPORT);
});

it('names the unusual paths of a promoted policy, with a command that removes one', async () => {
  const { cluster, web } = await learnWeb();
  for (const path of ['/usr/bin/dash', '/usr/bin/curl']) web.exec(path);
  await cluster.untilQuiet();
  const promoted = await cluster.run(`${PROMOTE} --mode protect`);
  const [, removal = ''] =
    /may start \/usr\/bin\/curl \(dangerous\)\. .*: kubectl runtime-enforcer (.*)/.exec(promoted) ??
    expect.fail(promoted);
  await cluster.run(removal.replace('PATH', '/usr/bin/curl'));
  await cluster.run(`${BIND} --yes --wait`);
  expect([web.exec('/usr/bin/dash'), web.exec('/usr/bin/curl')]).toEqual(['allowed', 'denied']);
});

it('knows the shells of a promoted workload, and writes no exception for them', async () => {
  const { cluster, web } = await learnWeb();
  const startShell = () => web.exec('/usr/bin/dash', { command: ['sh', '-c', 'date'] });
  startShell();
  await cluster.untilQuiet();
  await cluster.run(PROMOTE);
  await cluster.run(`${BIND} --yes --wait`);
  const preview = await cluster.run(`${RESTRICT} --allow-learned`);
  expect(preview).not.toContain('Learning has no data');
  expect(preview).toMatch(
    /before their proposals were promoted.*\n.*Deployment web.*\/app\/server starts \/usr\/bin\/dash/,
  );
  expect(preview).not.toContain('With a yes');
  expect(startShell()).toBe('denied');
});

it('names a promoted workload whose policy has kept no callers', async () => {
  const { cluster } = await learnWeb();
  await cluster.run(`${PROMOTE} --restrict`);
  await cluster.run(`${BIND} --yes --wait`);
  const preview = await cluster.run(`${RESTRICT} --dry-run`);
  expect(preview).toContain('No policy records who starts a shell in 1 workload: Deployment shop/web\n');
  expect(preview).not.toContain('Learning has no data');
});

it('calls a managed policy by the name of its cluster policy', async () => {
  const { cluster, web } = await learnWeb();
  await cluster.run('protect cluster --mode protect');
  web.exec('/tmp/miner', { fileState: 'Created' });
  await cluster.untilQuiet();
  for (const line of [
    'policy ack cluster-policy 0 --reason test',
    'policy set cluster-policy app memoryFiles=Allow --workload deploy/web --wait',
    'unprotect deploy/web --for 1h --reason test --yes',
  ]) {
    const printed = await cluster.run(line);
    expect(printed).toContain('ClusterWorkloadPolicy "only-images"');
    expect(printed).not.toContain('"cluster-policy"');
  }
  for (const refused of ['policy monitor only-images', 'policy prune only-images']) {
    const { stderr } = await cluster.tryRun(refused);
    expect(stderr).toContain('ClusterWorkloadPolicy "only-images"');
    expect(stderr).not.toContain('"cluster-policy"');
  }
});

it.each([
  'only-images app',
  'only-images app --workload deploy/web',
  'only-images app --workload deploy/web --for 1h',
  'only-images * --image example.org/web -A',
])('policy set %s warns once of what it opens, although admission warns too', async (place) => {
  const { cluster } = await learnWeb();
  await cluster.run('protect cluster --mode protect');
  const printed = await cluster.run(`policy set ${place} memoryFiles=Allow`.split(' '));
  expect(printed.match(/^warning: .*\(memoryFiles\)/gm), printed).toHaveLength(1);
});

it('removes a debugging session before the promotion, which otherwise names all of it', async () => {
  const { cluster, web } = await learnWeb();
  web.exec('/usr/bin/bash', { caller: 'Runtime' });
  web.exec('/usr/bin/ps', { caller: '/usr/bin/bash', descendsFromRuntime: true });
  await cluster.untilQuiet();
  const { stderr } = await cluster.tryRun('proposal review deploy-web');
  const [, removal = ''] =
    /only through kubectl exec\. To remove them .*?: kubectl runtime-enforcer (.*)/.exec(stderr) ??
    expect.fail(stderr);
  expect(removal).toBe('proposal deny deploy-web app /usr/bin/bash /usr/bin/ps -n shop');
  expect(await cluster.run(PROMOTE)).toMatch(
    /may start \/usr\/bin\/bash \(only from kubectl exec\), \/usr\/bin\/ps /,
  );
});
