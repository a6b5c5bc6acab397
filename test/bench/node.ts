import { once } from 'node:events';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import {
  API_VERSION,
  CLUSTER_WORKLOAD_POLICY_KIND,
  POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { parseClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { hostArchitecture } from '../../tools/host/architecture.ts';
import { runHostCommand } from '../../tools/host/host-command.ts';
import { printProgress } from '../../tools/host/progress.ts';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { buildImages } from '../../tools/release/images/build.ts';
import { imageProgramNamed } from '../../tools/release/images/programs.ts';
import { UNTAGGED_RELEASES, type UntaggedRelease } from '../harness/released/releases.ts';
import { unpackImage } from '../e2e/images/unpacked-image.ts';
import { startBenchCluster, type BenchCluster } from '../harness/host-agent/bench-cluster.ts';
import { WORKLOAD_NAMESPACE, workloadLists } from '../harness/host-agent/workload.ts';
import { TOOLBOX_IMAGE } from '../harness/images/names.ts';
import { buildRelease } from '../harness/released/released-images.ts';
import { startCollector, writeCertificate } from '../harness/telemetry/collector.ts';
import { createRunDirectory } from '../harness/vm/run-directory.ts';
import type { Measured } from './figure.ts';
import { measureInGuest } from './guest-run.ts';
import {
  containerNames,
  ENTRYPOINT,
  FILES,
  NODE_FIGURES,
  POD_SIZES,
  POLICIES,
  UNLABELED_POD,
  type NodeFigure,
  type NodeOrder,
} from './node-order.ts';

const TIMEOUT_MS = 2_700_000;
const MEMORY_MIB = 3_072;
const DISK_SIZE = '256M';
/** The policy that `protect cluster --restrict --mode protect` creates. */
const CLUSTER_POLICY = {
  apiVersion: API_VERSION,
  kind: CLUSTER_WORKLOAD_POLICY_KIND,
  metadata: { name: 'only-images' },
  spec: {
    mode: 'protect',
    namespaceSelector: {},
    executables: {
      imageFiles: 'All',
      drift: 'Deny',
      readOnlyVolumes: 'Allow',
      initFiles: 'Allow',
      shells: 'Deny',
    },
  },
};

/**
 * Measures what the agent's image costs a node, in a guest that counts instructions. The API server and the collector
 * run on the host. docs/development/benchmarks.md describes the variables.
 */
export async function benchNode(report: (measured: Measured) => void): Promise<void> {
  const stops: (() => unknown)[] = [];
  try {
    await measure(report, stops);
  } finally {
    for (const stop of stops.toReversed()) await stop();
  }
}

async function measure(report: (measured: Measured) => void, stops: (() => unknown)[]): Promise<void> {
  const figures = parseFigures(process.env['RUNTIME_ENFORCER_FIGURES']);
  const release = parseCommit(process.env['RUNTIME_ENFORCER_COMMIT']);
  const profiles = process.env['RUNTIME_ENFORCER_PROFILES'];
  const directory = await createRunDirectory();
  stops.push(() => rm(directory, { recursive: true, force: true }));

  const { root, config } = unpackImage(await agentImage(release, directory), directory);
  const disk = join(directory, 'agent.img');
  await runHostCommand(['mke2fs', '-q', '-t', 'ext4', '-O', '^has_journal', '-d', root, disk, DISK_SIZE]);

  const cluster = await startBenchCluster();
  stops.push(() => cluster.stop());
  const files = join(directory, 'files');
  await mkdir(files);
  const { nodeName, issuer } = await cluster.access(files, 'direct');
  await writeCertificate(join(directory, 'collector'), issuer, 'collector', 'server');
  const collector = await startCollector(directory, join(directory, 'collector'));
  stops.push(() => collector.stop());
  const control = createServer((request, response) => {
    obey(request, cluster, profiles).then(
      () => response.end(),
      (error: unknown) => response.writeHead(500).end(String(error)),
    );
  }).listen(0, '127.0.0.1');
  stops.push(() => control.close());
  await once(control, 'listening');

  const order: NodeOrder = {
    figures,
    entrypoint: config.Entrypoint ?? [],
    environment: config.Env,
    nodeName,
    podUids: await createPods(cluster, nodeName),
    unlabeledPodUid: await createPod(cluster, nodeName, { name: UNLABELED_POD }, 1),
    isProfiled: profiles !== undefined,
    ports: {
      api: Number(new URL(cluster.plane.url).port),
      collector: collector.port,
      control: (control.address() as AddressInfo).port,
    },
  };
  await writeFile(join(files, 'order.json'), JSON.stringify(order));
  const measured = release === undefined ? {} : { commit: release.commit.slice(0, 12) };
  await measureInGuest('node.guest.ts', (figure) => report({ ...figure, ...measured }), {
    instructionCounted: 'with idle time',
    containerd: true,
    network: 'user',
    append: 'highres=on',
    secondDisk: disk,
    memoryMib: MEMORY_MIB,
    timeoutMs: TIMEOUT_MS,
    payload: [{ path: FILES, source: files }],
  });
}

function parseFigures(text: string | undefined): readonly NodeFigure[] {
  if (text === undefined) return NODE_FIGURES;
  return text.split(',').map((name) => {
    const figure = NODE_FIGURES.find((each) => each === name);
    if (figure !== undefined) return figure;
    throw new RangeError(`RUNTIME_ENFORCER_FIGURES names "${name}": expected ${NODE_FIGURES.join(', ')}`);
  });
}

function parseCommit(text: string | undefined): UntaggedRelease | undefined {
  if (text === undefined) return undefined;
  const commits = UNTAGGED_RELEASES.map(({ commit }) => commit);
  const release = UNTAGGED_RELEASES.find(({ commit }) => text !== '' && commit.startsWith(text));
  if (release !== undefined) return release;
  throw new RangeError(`RUNTIME_ENFORCER_COMMIT is "${text}": expected one of ${commits.join(', ')}`);
}

/** Returns the path of the OCI layout. */
async function agentImage(release: UntaggedRelease | undefined, directory: string): Promise<string> {
  const build = async () => {
    await runHostCommand(['npm', 'run', '--silent', 'build'], { cwd: REPOSITORY });
    const options = { architecture: hostArchitecture(), repository: 'bench.local', directory };
    return await buildImages([imageProgramNamed('agent')], options);
  };
  const images = release === undefined ? await build() : (await buildRelease(release)).images;
  const image = images.find(({ ref }) => ref.includes('/agent:'));
  if (image === undefined) throw new Error('the build has no image of the agent');
  return image.tarPath;
}

/** Returns their UIDs. The agent would request a pod that the API server lacks again for each container. */
async function createPods(cluster: BenchCluster, nodeName: string): Promise<string[]> {
  const uids: string[] = [];
  for (const [number, size] of POD_SIZES.entries()) {
    const metadata = { name: `pod-${number}`, labels: { [POLICY_LABEL]: `policy-${number}` } };
    uids.push(await createPod(cluster, nodeName, metadata, size));
  }
  return uids;
}

/** Creates a pod with `size` containers, and returns its UID. */
async function createPod(
  { plane }: BenchCluster,
  nodeName: string,
  metadata: object,
  size: number,
): Promise<string> {
  const containers = containerNames(size).map((name) => ({ name, image: TOOLBOX_IMAGE }));
  const pod = await plane.admin.client.request({
    method: 'POST',
    path: collectionPath(PODS, WORKLOAD_NAMESPACE),
    body: { metadata, spec: { nodeName, containers, automountServiceAccountToken: false } },
  });
  return (pod as KubeObject).metadata.uid ?? '';
}

/** Creates the cluster policy, and its copy in the namespace of the pods. No controller runs that would create the copy. */
async function protectCluster({ plane }: BenchCluster): Promise<void> {
  const { client } = plane.admin;
  const path = collectionPath(CLUSTER_WORKLOAD_POLICIES);
  const parsed = parseClusterWorkloadPolicy(
    await client.request({ method: 'POST', path, body: CLUSTER_POLICY }),
  );
  if (!parsed.ok) throw new Error(`the cluster policy is invalid: ${JSON.stringify(parsed.errors)}`);
  const body = workloadPolicyObject(toPolicyCopy(parsed.value, WORKLOAD_NAMESPACE));
  await client.request({ method: 'POST', path: collectionPath(WORKLOAD_POLICIES, WORKLOAD_NAMESPACE), body });
}

async function deleteAllPolicies({ plane }: BenchCluster): Promise<void> {
  for (const path of [
    collectionPath(CLUSTER_WORKLOAD_POLICIES),
    collectionPath(WORKLOAD_POLICIES, WORKLOAD_NAMESPACE),
  ])
    await plane.admin.client.request({ method: 'DELETE', path });
}

/** Does for the guest what would be slow to emulate. */
async function obey(request: IncomingMessage, cluster: BenchCluster, profiles = ''): Promise<void> {
  const [, command, operand = ''] = (request.url ?? '').split('/');
  if (command === 'policies') {
    await cluster.createPolicies(0, POLICIES);
    for (const pod of POD_SIZES.keys()) await editPolicy(cluster, pod, 0);
  } else if (command === 'edits') {
    await editPolicy(cluster, 0, Number(operand));
  } else if (command === 'protect') {
    await protectCluster(cluster);
  } else if (command === 'unprotect') {
    await deleteAllPolicies(cluster);
  } else {
    const file = join(profiles, basename(operand));
    await mkdir(profiles, { recursive: true });
    await writeFile(file, await buffer(request));
    printProgress(`wrote ${file}`);
  }
}

/** Gives each container of a pod the policy's 50 paths, among them the entrypoint and one that differs with each edit. */
async function editPolicy({ plane }: BenchCluster, pod: number, edit: number): Promise<void> {
  const paths = [...workloadLists(pod + 1)].at(-1) ?? [];
  const allowed = [ENTRYPOINT, `/usr/bin/edit-${edit}`, ...paths.slice(2)];
  const rules = containerNames(POD_SIZES[pod] ?? 1).map(
    (name) => [name, { executables: { allowed } }] as const,
  );
  await plane.admin.client.request({
    method: 'PATCH',
    path: objectPath({ resource: WORKLOAD_POLICIES, namespace: WORKLOAD_NAMESPACE, name: `policy-${pod}` }),
    patchType: 'application/merge-patch+json',
    body: { spec: { rulesByContainer: Object.fromEntries(rules) } },
  });
}
