import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { CHART } from '../../../tools/host/repository.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { COLLECTOR_REPOSITORY, COLLECTOR_TAG } from './collector-image.ts';
import type { WholeCluster } from './whole-cluster.ts';

/** The repository prefix of the product's images on the node, which is the chart's default. */
export const IMAGE_REPOSITORY = 'localhost/runtime-enforcer';
export const RELEASE = 'runtime-enforcer';
export const NAMESPACE = 'runtime-enforcer';
export const AGENTS = 'runtime-enforcer-agent';
export const CONTROLLERS = 'runtime-enforcer-controller-manager';

const HELM_LIMIT = '10m';

/** Chart values for tests: local images, and enough CPU for an emulated machine. */
const VALUES = {
  certificates: { mode: 'generated' },
  telemetry: {
    collectorStrategy: 'default',
    defaultCollector: {
      image: { repository: COLLECTOR_REPOSITORY, tag: COLLECTOR_TAG },
      resources: resources('128Mi'),
    },
  },
  agent: { resources: resources('256Mi') },
  controller: {
    resources: resources('256Mi'),
    // The default of 30 s would slow the tests down.
    wpStatusUpdateInterval: '2s',
  },
};

/** Requests reserve CPU while many pods start. They fit on the node twice, as an upgrade requires. */
function resources(memory: string): object {
  return { limits: { cpu: '2', memory }, requests: { cpu: '300m', memory } };
}

/** Runs helm as the cluster administrator. @throws HostCommandError if it fails */
export async function helm(cluster: Pick<WholeCluster, 'user'>, ...args: readonly string[]): Promise<string> {
  const { directory } = cluster.user;
  const program = await helmBinary();
  const env = { HOME: directory, KUBECONFIG: join(directory, 'config') };
  return await runHostCommand([program, '--namespace', NAMESPACE, ...args], { env });
}

/** Writes the test values, with some top-level keys replaced, and returns the file's path. */
export async function writeTestValues(
  { user }: Pick<WholeCluster, 'user'>,
  replaced: object = {},
): Promise<string> {
  return await writeValues(user.directory, 'test-values.json', { ...VALUES, ...replaced });
}

/** Runs `helm upgrade --install` with additional flags, and waits until the release is ready. */
export async function install(
  cluster: WholeCluster,
  values: object = {},
  ...flags: readonly string[]
): Promise<void> {
  const files = [
    await writeTestValues(cluster),
    await writeValues(cluster.user.directory, 'more-values.json', values),
  ];
  const named = files.flatMap((file) => ['--values', file]);
  const wait = ['--create-namespace', '--wait', '--timeout', HELM_LIMIT];
  await helm(cluster, 'upgrade', '--install', RELEASE, CHART, ...named, ...wait, ...flags);
}

/** Values for {@link install} that restore the chart's status interval. */
export async function defaultInterval(): Promise<{ controller: { wpStatusUpdateInterval: string } }> {
  const { controller } = parse(await readFile(join(CHART, 'values.yaml'), 'utf8')) as {
    controller: { wpStatusUpdateInterval: string };
  };
  return { controller: { wpStatusUpdateInterval: controller.wpStatusUpdateInterval } };
}

async function writeValues(directory: string, name: string, values: object): Promise<string> {
  const file = join(directory, name);
  await writeFile(file, JSON.stringify(values));
  return file;
}
