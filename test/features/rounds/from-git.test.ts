// The rounds for a policy that a repository holds.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import { ALLOW, listWaiting, monitor, shell, startRecording } from './scene.ts';

const TASK = shell('uname -p');
const WARNING =
  /after you apply these files, protect mode will deny .*\n +In Deployment shop\/web .*\n +\/usr\/bin\/dash/;

function roundOf(scope: string): string {
  return `protect ${scope} --mode protect --ready-after 0`;
}

/** `web` needs a change, and waits in `file`. */
async function startScene(scope = 'cluster') {
  const cluster = await startCluster();
  await monitor(cluster, scope);
  const web = await cluster.deploy('web');
  web.exec(...TASK);
  await cluster.untilQuiet();
  return { cluster, web, file: await previewFile(cluster, scope) };
}

async function previewFile(cluster: MemoryCluster, scope = 'cluster'): Promise<KubeObject> {
  return JSON.parse((await cluster.tryRun(`${roundOf(scope)} --dry-run -o json`)).stdout) as KubeObject;
}

function edited(file: KubeObject, fields: object): KubeObject {
  return { ...file, spec: { ...(file['spec'] as object), ...fields } };
}

/** Writes as Helm 3 does, without a record of the applied file. */
async function patch(cluster: MemoryCluster, { metadata }: KubeObject, body: object): Promise<void> {
  const collection =
    metadata.namespace === undefined ? 'clusterworkloadpolicies' : 'namespaces/shop/workloadpolicies';
  const path = `/apis/${API_VERSION}/${collection}/${metadata.name}`;
  await cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
}

async function diff(cluster: MemoryCluster, file: KubeObject, words = '-A') {
  const directory = await mkdtemp(join(tmpdir(), 'policies-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, 'policy.json');
  await writeFile(path, JSON.stringify(file));
  return await cluster.tryRun(['policy', 'diff', words, '-f', path]);
}

describe.each(['cluster', 'namespace shop'])('after "protect %s"', (scope) => {
  it("policy diff warns of another cluster's round, and not of this one's", async () => {
    const { cluster, web, file } = await startScene(scope);
    const ofStaging = edited(file, { exceptions: undefined });
    for (const words of ['-A', 'only-images']) {
      expect((await diff(cluster, ofStaging, words)).stderr).toMatch(WARNING);
      expect((await diff(cluster, file, words)).stderr).not.toContain('after you apply these files');
    }
    expect((await diff(cluster, ofStaging)).code).toBe(3);
    await cluster.apply(file);
    await cluster.untilQuiet();
    expect((await diff(cluster, ofStaging)).stderr).toMatch(WARNING);
    await cluster.apply(ofStaging);
    await cluster.untilQuiet();
    expect(web.exec(...TASK)).toBe('denied');
    expect(await diff(cluster, ofStaging)).toMatchObject({ code: 0, stderr: '' });
  });

  it('leaves the first round to the chart of Helm 3, and writes the later ones', async () => {
    const { cluster, web, file } = await startScene(scope);
    await patch(cluster, file, { metadata: { annotations: { 'meta.helm.sh/release-name': 'policies' } } });
    await cluster.untilQuiet();
    const { code, stdout, stderr } = await cluster.tryRun(roundOf(scope));
    expect(stderr).toMatch(/Deployment shop\/web.*could keep protect mode/s);
    expect(stdout).toContain('reason: waits until');
    expect([code, listWaiting(cluster), web.exec(...TASK)]).toEqual([1, [], 'reported']);
    expect((await previewFile(cluster, scope))['spec']).toEqual(file['spec']);

    await patch(cluster, file, { spec: file['spec'] });
    await cluster.untilQuiet();
    await cluster.run('policy set only-images app shells=Allow --workload deploy/web --wait');
    await cluster.untilQuiet();
    await cluster.run(roundOf(scope));
    expect(listWaiting(cluster)).toEqual([]);
  });
});

it('policy diff follows the selection, and keeps its exit code if it cannot read the violations', async () => {
  const { cluster, file } = await startScene();
  const strict = edited(file, { exceptions: undefined });
  const elsewhere = edited(strict, { namespaceSelector: { matchLabels: { stage: 'live' } } });
  expect((await diff(cluster, elsewhere)).stderr).not.toContain('after you apply these files');
  const overriding = { ...edited(strict, { priority: 5 }), metadata: { name: 'strict' } };
  expect((await diff(cluster, overriding)).stderr).toMatch(WARNING);
  cluster.api.intercept = (_, { path }, username) => {
    if (username === 'alice' && path.endsWith('/workloadpolicies')) throw new ApiError(path, 403, {});
  };
  const { code, stderr } = await diff(cluster, strict, 'only-images');
  expect([code, stderr]).toEqual([3, expect.stringContaining('it is not known what protect mode denies')]);
});

it('policy handover finds a cluster policy by its plain name', async () => {
  const cluster = await startRecording();
  await expect(cluster.run('policy handover only-images')).rejects.toThrow(
    'ClusterWorkloadPolicy "only-images" cannot be handed over, because no tool has applied its rules',
  );
  await expect(cluster.run('policy handover other')).rejects.toThrow('not found');
});

it('names the remedies for a policy that is full, and too large for a client-side apply', async () => {
  const cluster = await startRecording();
  expect(await cluster.run('export -A')).not.toContain('--server-side');
  const exceptions = Array.from({ length: 1_000 }, (_, index) => ({
    namespace: 'lab',
    workload: { kind: 'Deployment', name: `web-${index}` },
    mode: 'monitor',
    reason: 'x'.repeat(200),
  }));
  await patch(cluster, await previewFile(cluster), { spec: { exceptions } });
  expect(await cluster.run('export -A')).toContain('--server-side');
  expect(await cluster.run(`${roundOf('cluster')} --dry-run`)).toContain('--server-side');
  (await cluster.deploy('web')).exec(...TASK);
  await cluster.untilQuiet();
  await expect(cluster.run(ALLOW)).rejects.toThrow(/1001 exceptions.*among several cluster policies/s);
});
