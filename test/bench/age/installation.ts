// The bundled controller and the bundled agent, each with the flags of its image and a probe.
import { once } from 'node:events';
import { mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { get } from 'node:https';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';
import { startFakeRuntime } from '@runtime-enforcer/agent/testing/fake-runtime';
import { PRODUCT } from '@runtime-enforcer/api/resources/api-names';
import { type CertifiedKey, issueCertificate } from '@runtime-enforcer/certs/authority';
import { CONTROLLER } from '../../../tools/release/bundle/controller-program.ts';
import { NODE_ENVIRONMENT } from '../../../tools/release/images/node-runtime.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { controllerCommand } from '../../harness/controller/controller-process.ts';
import { agentAddress } from '../../harness/controller/simulated-agents.ts';
import { STARTS_VARIABLE } from '../../harness/host-agent/host-kernel-side.ts';
import { type ProbedProgram, startProbedProgram } from './probed-program.ts';
import { REAL_NODE, type RealNode } from './real-node.ts';

/** All agents have one certificate, as with the chart's generated ones. Its name is `agent.NAMESPACE`. */
export const AGENT_NAME = 'agent';
/** Outlasts the moved clock. */
export const VALID_FOR_MS = 3 * 365 * 86_400_000;

const ALL_NAMESPACES = { matchExpressions: [{ key: 'kubernetes.io/metadata.name', operator: 'Exists' }] };

export interface InstallationParts {
  readonly directory: string;
  readonly kubeconfig: string;
  readonly authority: CertifiedKey;
  readonly controllerBundle: string;
  /** Node's flags and the bundle. */
  readonly agentArguments: readonly string[];
  /** Of all agents, each at an address of its own. */
  readonly agentPort: number;
  readonly realNode: RealNode;
}

export interface Installation extends AsyncDisposable {
  readonly controller: ProbedProgram;
  readonly agent: ProbedProgram;
  /** Reads the metrics of both, as Prometheus does. */
  scrape(): Promise<Readonly<Record<'controller' | 'agent', string>>>;
}

/** The agent starts without stored state. @param aheadMs how far the cluster's clock is ahead */
export async function install(parts: InstallationParts, aheadMs: number): Promise<Installation> {
  const { kubeconfig, authority, controllerBundle, agentArguments, agentPort, realNode } = parts;
  await using stack = new AsyncDisposableStack();
  const directory = await mkdtemp(join(parts.directory, 'run-'));
  const [controllerMetrics = 0, agentMetrics = 0, ownPort = 0] = await freePorts(3);
  const agentName = `${AGENT_NAME}.${PRODUCT}`;
  const certificates = {
    controller: await writeCertificates(directory, authority, 'controller'),
    agent: await writeCertificates(directory, authority, agentName),
  };

  const socketPath = join(directory, 'nri.sock');
  const runtime = stack.adopt(await startFakeRuntime({ socketPath }), (each) => each.close());
  const agent = await startProbedProgram({
    name: 'agent',
    directory,
    aheadMs,
    toCommand: (probeFlags) => [
      ...Object.entries(NODE_ENVIRONMENT).map((variable) => variable.join('=')),
      `POD_NAME=${PRODUCT}-agent-${REAL_NODE}`,
      `POD_NAMESPACE=${PRODUCT}`,
      `${STARTS_VARIABLE}=true`,
      process.execPath,
      ...probeFlags,
      ...agentArguments,
      `--kubeconfig=${kubeconfig}`,
      `--node-name=${REAL_NODE}`,
      `--grpc-mtls-cert-dir=${certificates.agent}`,
      `--grpc-port=${ownPort}`,
      '--health-probe-bind-address=127.0.0.1:0',
      `--metrics-bind-address=127.0.0.1:${agentMetrics}`,
      `--nri-socket-path=${socketPath}`,
      `--state-dir=${join(directory, 'state')}`,
      `--learning-namespace-selector=${JSON.stringify(ALL_NAMESPACES)}`,
    ],
  });
  stack.defer(() => agent.stop());
  await realNode.serve(runtime);
  // The agent listens on all addresses, so it cannot have the port of the simulated agents.
  const forwarder = createServer((socket) =>
    pipeline(socket, connect(ownPort, '127.0.0.1'), socket, () => undefined),
  );
  await once(forwarder.listen(agentPort, agentAddress(0)), 'listening');
  stack.defer(() => void forwarder.close());

  const controller = await startProbedProgram({
    name: 'controller',
    directory,
    aheadMs,
    toCommand: (probeFlags) => [
      'POD_NAME=controller',
      `POD_NAMESPACE=${PRODUCT}`,
      ...controllerCommand(controllerBundle, {
        ...CONTROLLER,
        nodeFlags: [...(CONTROLLER.nodeFlags ?? []), ...probeFlags],
      }),
      `--kubeconfig=${kubeconfig}`,
      `--webhook-cert-path=${certificates.controller}`,
      '--webhook-bind-address=127.0.0.1:0',
      '--health-probe-bind-address=0',
      `--metrics-bind-address=127.0.0.1:${controllerMetrics}`,
      '--metrics-secure=false',
      `--agent-placement=${JSON.stringify({ nodeSelector: { 'kubernetes.io/os': 'linux' } })}`,
      `--open-reports-managed-by=${PRODUCT}`,
      `--wp-status-reconciler-agent-grpc-mtls-cert-dir=${certificates.controller}`,
      `--wp-status-reconciler-agent-grpc-server-name=${agentName}`,
      `--wp-status-reconciler-agent-grpc-port=${agentPort}`,
      '--wp-status-reconciler-update-interval=30s',
    ],
  });
  stack.defer(() => controller.stop());

  const running = stack.move();
  return {
    controller,
    agent,
    async scrape() {
      const request = get({
        host: '127.0.0.1',
        port: agentMetrics,
        path: '/metrics',
        ca: authority.certificate,
        servername: agentName,
        agent: false,
      });
      const [response] = (await once(request, 'response')) as [NodeJS.ReadableStream];
      return {
        agent: await text(response),
        controller: await (await fetch(`http://127.0.0.1:${controllerMetrics}/metrics`)).text(),
      };
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

/** Returns the directory of the files. */
async function writeCertificates(parent: string, authority: CertifiedKey, name: string): Promise<string> {
  const { certificate, key } = await issueCertificate(authority, {
    commonName: name,
    dnsNames: [name],
    usages: ['server', 'client'],
    now: new Date(),
    validForMs: VALID_FOR_MS,
  });
  const directory = join(parent, `${name}-certificates`);
  await mkdir(directory);
  const files = { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': authority.certificate };
  for (const [file, content] of Object.entries(files))
    await writeFile(join(directory, file), content, { mode: 0o600 });
  return directory;
}
