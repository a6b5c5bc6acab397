import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startFakeRuntime } from '@runtime-enforcer/agent/testing/fake-runtime';
import { shortTmpdir } from '@runtime-enforcer/agent/testing/short-tmpdir';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import {
  AGENT_NAMESPACE,
  AGENT_POD,
  type BenchCluster,
  startBenchCluster,
} from '../../harness/host-agent/bench-cluster.ts';
import { bundleHostAgent, serveAgent } from '../../harness/host-agent/host-agent.ts';
import { createHostContainers } from '../../harness/host-agent/host-containers.ts';
import { EVENTS_VARIABLE } from '../../harness/host-agent/host-kernel-side.ts';
import { policyResource, WORKLOAD_CONTAINER, WORKLOAD_NAMESPACE } from '../../harness/host-agent/workload.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { type ServerProcess, startServer } from '../../harness/control-plane/server-process.ts';
import { createControllerFixture } from '../../harness/controller/controller-process.ts';
import { markForPromotion, objectOf } from '../../harness/controller/proposals.ts';
import {
  releasedAgent,
  releasedController,
  releasedPlugin,
} from '../../harness/released/released-programs.ts';
import { adminConfig } from '../../harness/plugin/plugin-runner.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { LAST_RELEASE } from '../../harness/released/releases.ts';
import { createBoundPod } from '../../harness/controller/simulated-agents.ts';

const POLICY = 'web';
const PROPOSAL = 'deploy-host-1';
const BUILD_TIMEOUT_MS = 1_800_000;

let released: { agent: string; controller: string; plugin: string };
beforeAll(async () => {
  released = {
    agent: await releasedAgent(LAST_RELEASE),
    controller: await releasedController(LAST_RELEASE),
    plugin: await releasedPlugin(LAST_RELEASE),
  };
  await helmBinary();
  // On a new machine, the first start installs the API server.
  await (await startControlPlane()).stop();
}, BUILD_TIMEOUT_MS);

it.each([
  [LAST_RELEASE.name, 'this checkout'],
  ['this checkout', LAST_RELEASE.name],
])(
  'the agent of %s works with the controller of %s',
  { timeout: 300_000 },
  async (agentVersion, controllerVersion) => {
    const directory = await mkdtemp(join(shortTmpdir(), 'runtime-enforcer-skew-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const cluster = await startBenchCluster();
    onTestFinished(() => cluster.stop());
    const { client } = cluster.plane.admin;
    const body = policyResource(POLICY, ['/app'], 'monitor');
    await client.request({
      method: 'POST',
      path: collectionPath(WORKLOAD_POLICIES, WORKLOAD_NAMESPACE),
      body,
    });

    const program =
      agentVersion === LAST_RELEASE.name ? [released.agent] : await bundleHostAgent(join(directory, 'agent'));
    const { port, access, learnedPod } = await startAgent(cluster, program, directory);
    const controllers = await createControllerFixture(cluster.plane);
    onTestFinished(() => controllers.stop());
    const controller = await controllers.start({
      ...(controllerVersion === LAST_RELEASE.name && { command: [process.execPath, released.controller] }),
      args: [
        `--wp-status-reconciler-agent-grpc-port=${port}`,
        `--wp-status-reconciler-agent-grpc-mtls-cert-dir=${access.controllerCertificates}`,
        '--wp-status-reconciler-agent-label-selector=app=agent',
      ],
    });
    printLogOnFailure(controller);
    await controller.ready();
    const readStatus = async (name: string) => {
      const policy = await objectOf(client, WORKLOAD_POLICIES, WORKLOAD_NAMESPACE, name);
      return policy && statusOf(policy);
    };

    // A policy is ready only if both versions compute the same digest of its spec.
    await expect.poll(() => readStatus(POLICY)).toMatchObject({ phase: 'Ready', successfulNodes: 1 });

    const executablePath: unknown = expect.stringMatching(/\/tool\d+$/);
    const exec = { containerName: WORKLOAD_CONTAINER, executablePath };
    const { nodeName } = access;
    await expect
      .poll(async () => (await readStatus(POLICY))?.violations)
      .toContainEqual(
        expect.objectContaining({
          ...exec,
          nodeName,
          podName: 'host-0',
          action: 'monitor',
          reason: 'Unlisted',
          occurrences: 1,
        }),
      );
    // The agent records the controller's acknowledgement on disk.
    await expect.poll(() => readFiles(join(directory, 'violations'))).toMatch(/"(a|acknowledged)":[1-9]/);

    const observations: unknown = expect.arrayContaining([
      expect.objectContaining({ ...exec, nodes: [nodeName], pods: [learnedPod] }),
    ]);
    await expect
      .poll(() => objectOf(client, WORKLOAD_POLICY_PROPOSALS, WORKLOAD_NAMESPACE, PROPOSAL))
      .toMatchObject({ status: { observations } });

    // The plugin of the previous release shows what this controller has written.
    const kubeconfig = join(directory, 'admin.json');
    await writeFile(kubeconfig, JSON.stringify(adminConfig(cluster.plane, WORKLOAD_NAMESPACE)));
    const shown = await runHostCommand([
      process.execPath,
      released.plugin,
      'violations',
      `--kubeconfig=${kubeconfig}`,
      '-o',
      'json',
    ]);
    expect(JSON.parse(shown)).toContainEqual(
      expect.objectContaining({ ...exec, nodeName, reason: 'Unlisted' }),
    );

    await markForPromotion(client, WORKLOAD_NAMESPACE, PROPOSAL, 'protect');
    await expect.poll(() => readStatus(PROPOSAL)).toMatchObject({ phase: 'Ready', successfulNodes: 1 });
  },
);

/** Starts an agent with one bound and one learned container. It replays exec records for both. */
async function startAgent(cluster: BenchCluster, program: readonly string[], directory: string) {
  const { client } = cluster.plane.admin;
  const access = await cluster.access(directory, 'direct');
  const { nodeName } = access;
  const host = await createHostContainers([POLICY, undefined]);
  onTestFinished(() => host.remove());
  const [bound, unbound] = host.containers;
  if (bound === undefined || unbound === undefined) throw new Error('expected two containers');
  await createBoundPod(client, {
    namespace: WORKLOAD_NAMESPACE,
    name: bound.pod.name,
    nodeName,
    policy: POLICY,
  });
  const learned = await cluster.deploy(unbound);
  await client.request({
    method: 'PATCH',
    path: objectPath({ resource: PODS, namespace: AGENT_NAMESPACE, name: AGENT_POD, subresource: 'status' }),
    patchType: 'application/merge-patch+json',
    body: { status: { phase: 'Running', podIP: '127.0.0.1' } },
  });

  const runtime = await startFakeRuntime({
    socketPath: join(directory, 'nri.sock'),
    requestTimeoutMs: 60_000,
  });
  onTestFinished(() => runtime.close());
  const [port = 0, probePort = 0] = await freePorts(2);
  const selector = { matchLabels: { 'kubernetes.io/metadata.name': WORKLOAD_NAMESPACE } };
  const argv = [
    'env',
    `POD_NAME=${AGENT_POD}`,
    `POD_NAMESPACE=${AGENT_NAMESPACE}`,
    `${EVENTS_VARIABLE}=2`,
    process.execPath,
    ...program,
    `--kubeconfig=${access.kubeconfig}`,
    `--node-name=${nodeName}`,
    `--grpc-mtls-cert-dir=${access.certificates}`,
    `--grpc-port=${port}`,
    `--health-probe-bind-address=127.0.0.1:${probePort}`,
    '--metrics-bind-address=127.0.0.1:0',
    `--nri-socket-path=${runtime.socketPath}`,
    `--state-dir=${join(directory, 'state')}`,
    `--journal-dir=${join(directory, 'violations')}`,
    `--learning-namespace-selector=${JSON.stringify(selector)}`,
  ];
  const agent = startServer('agent', argv, join(directory, 'agent.log'));
  onTestFinished(() => agent.stop());
  printLogOnFailure(agent);
  await serveAgent(
    runtime,
    [bound.pod, learned.pod],
    [bound, learned].map(({ container }) => ({ ...container, state: 'running' })),
  );
  return { port, access, learnedPod: learned.pod.name };
}

function printLogOnFailure(server: ServerProcess): void {
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.error(await server.logTail());
  });
}

async function readFiles(directory: string): Promise<string> {
  const names = await readdir(directory);
  return (await Promise.all(names.map((name) => readFile(join(directory, name), 'utf8')))).join('');
}
