/** Asks `test`, and the simulation that the previews use, about the latest attempts under the policies of the cluster. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { simulate, toRecordScope } from '@runtime-enforcer/api/learning/simulation';
import { managerOf, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import type { FileFacts } from '@runtime-enforcer/api/resources/file-state';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { policyOf } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { type Attempt, CONTAINER, INIT_VOLUME, SHELL, VOLUMES } from './node-protocol.ts';
import { resultKey } from './record-ledger.ts';
import { CLUSTER_POLICIES, type Finding, policiesPath, type Scene } from './scene.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../../kubectl-plugin/src/model/namespace-reader.ts';

/** A pod, with the name under which `workloads` lists it. */
interface ListedPod {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly workload: { readonly kind: string; readonly name: string };
  readonly image: string | undefined;
}

/** What a tool needs to decide the attempts of one pod under one policy. */
interface Question {
  readonly scene: Scene;
  readonly pod: ListedPod;
  readonly policy: KubeObject;
  readonly attempts: readonly Attempt[];
  readonly write: (content: string) => Promise<string>;
}

/** Each returns for each attempt whether the policy denies it. */
const TOOLS = { test: askTest, simulation: askSimulation };

/** These tools know only the policies, so they are asked only while the node enforces the policies as they are. */
export async function checkFileTools(scene: Scene): Promise<readonly Finding[]> {
  if (scene.faults.size > 0 || scene.isChanging) return [];
  const directory = await mkdtemp(join(tmpdir(), 'truth-'));
  let files = 0;
  const write = async (content: string): Promise<string> => {
    const path = join(directory, `${files++}.yaml`);
    await writeFile(path, content);
    return path;
  };
  const findings: Finding[] = [];
  try {
    for (const pod of await listPods(scene)) {
      const results = scene.results.filter((result) => result.pod === pod.name);
      if (results.length === 0) continue;
      const attempts = results.map(({ attempt }) => attempt);
      const policies = await findPolicies(scene, pod);
      for (const [tool, ask] of Object.entries(TOOLS)) {
        const answers: (readonly boolean[])[] = [];
        for (const policy of policies) answers.push(await ask({ scene, pod, policy, attempts, write }));
        for (const [index, result] of results.entries()) {
          const isDenied = answers.some((denials) => denials[index]);
          if (isDenied === (result.outcome === 'denied')) continue;
          const rule = isDenied
            ? `${tool} denies an exec that ran`
            : `${tool} passes an exec that was denied`;
          findings.push({ kind: 'verdict', rule, example: resultKey(result) });
        }
      }
    }
  } finally {
    await rm(directory, { recursive: true });
  }
  return findings;
}

async function listPods({ cluster, namespace }: Scene): Promise<readonly ListedPod[]> {
  const listed = await readNamespace(cluster.client, namespace, PODS_AND_OBJECTS);
  return listed.activeWorkloads.flatMap(({ ref: { kind, name }, pods }) => {
    return pods.map((pod) => ({
      name: pod.metadata.name,
      labels: new Map(Object.entries(pod.metadata.labels ?? {})),
      workload: { kind, name },
      image: new Map(imagesOf(pod)).get(CONTAINER),
    }));
  });
}

/** The policies that apply to a pod, as the API server has them. */
async function findPolicies(scene: Scene, { labels }: ListedPod): Promise<readonly KubeObject[]> {
  const { client } = scene.cluster;
  const { items } = (await client.request({ path: policiesPath(scene) })) as { items: KubeObject[] };
  const { applied } = selectAmong({ container: CONTAINER, labels }, items.map(policyOf));
  // A trial denies nothing.
  const names = applied.filter(({ role }) => role !== 'trial').map(({ policy }) => policy.metadata.name);
  return items.filter(({ metadata }) => names.includes(metadata.name));
}

/** In place of a managed policy, it tests the cluster policy. */
async function askTest({ scene, pod, policy, attempts, write }: Question): Promise<readonly boolean[]> {
  const manager = managerOf(policyOf(policy));
  const tested =
    manager === undefined
      ? policy
      : await scene.cluster.client.request({ path: `${CLUSTER_POLICIES}/${manager}` });
  const test = {
    apiVersion: API_VERSION,
    kind: 'PolicyTest',
    metadata: { name: 'attempts' },
    policy: await write(toManifest(tested as KubeObject)),
    namespace: manager && scene.namespace,
    workload: pod.workload,
    podName: pod.name,
    image: pod.image,
    execs: attempts.map((attempt) => ({
      ...factsOf(attempt),
      container: CONTAINER,
      path: attempt.target ?? attempt.path,
      expect: 'deny',
      expectMode: 'protect',
    })),
  };
  const { stdout } = await scene.cluster.plugin.run(`test ${await write(JSON.stringify(test))}`);
  const marks = Array.from(stdout.matchAll(/^ {2}\S*?(ok|FAIL)/gm), ([, mark]) => mark);
  if (marks.length !== attempts.length) throw new Error(`test did not run: ${stdout}`);
  return marks.map((mark) => mark === 'ok');
}

function askSimulation({ pod, policy, attempts }: Question): readonly boolean[] {
  const { name: podName, workload, image = '' } = pod;
  const records = attempts.map((attempt) => ({
    ...factsOf(attempt),
    ...toRecordScope({ podName, workloadKind: workload.kind, workloadName: workload.name, image }),
    containerName: CONTAINER,
    executablePath: attempt.target ?? attempt.path,
    occurrences: 1,
  }));
  const { execs } = simulate(policyOf(policy).spec, records, Date.now());
  return records.map(({ executablePath, loadedAs }) => {
    const exec = execs.find((each) => each.executablePath === executablePath && each.loadedAs === loadedAs);
    if (exec === undefined) throw new Error(`the simulation omits ${executablePath}`);
    return exec.decision.outcome === 'violation' && exec.decision.action === 'protect';
  });
}

function factsOf({ path, use, file }: Attempt): FileFacts & { readonly caller?: string } {
  const call = use === 'Program' ? { caller: SHELL } : { loadedAs: use };
  if (path.startsWith(`${INIT_VOLUME.mountPath}/`))
    return { ...call, fileState: 'Volume', initFile: file === 'left' ? 'Left' : 'Changed' };
  if (file === 'written') return { ...call, fileState: 'Created' };
  if (file !== 'volume') return { ...call, fileState: 'Image' };
  const readOnlyVolume = VOLUMES.some(
    ({ mountPath, readOnly }) => readOnly && path.startsWith(`${mountPath}/`),
  );
  return { ...call, fileState: 'Volume', readOnlyVolume };
}

/** The labels and annotations have the temporary exceptions. */
function toManifest({ apiVersion, kind, metadata: { name, labels, annotations }, spec }: KubeObject): string {
  return JSON.stringify({ apiVersion, kind, metadata: { name, labels, annotations }, spec });
}
