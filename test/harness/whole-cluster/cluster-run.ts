import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { buildImages } from '../../../tools/release/images/build.ts';
import { IMAGE_PROGRAMS } from '../../../tools/release/images/programs.ts';
import type { UntaggedRelease } from '../released/releases.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { etcdBinaries } from '../control-plane/etcd-binary.ts';
import {
  KUBERNETES_VARIABLE,
  type KubernetesProgram,
  kubernetesBinary,
  testedKubernetesVersion,
} from '../control-plane/kubernetes-binary.ts';
import { buildApplicationImages } from '../images/applications.ts';
import { buildTestImages } from '../images/build.ts';
import { createShopImages } from '../images/shop.ts';
import { setup as packagePlugin } from '../plugin/package-plugin.ts';
import { buildRelease } from '../released/released-images.ts';
import type { SuiteReport, SuiteResult, SuiteScope } from '../runner/report.ts';
import { SCOPE_VARIABLE } from '../runner/scope.ts';
import { runVitestSuite } from '../runner/vitest-suite.ts';
import { prometheusBinary } from '../telemetry/prometheus.ts';
import { DEFAULT_SYSTEM, diskAsset } from '../vm/assets-disk.ts';
import { kernelAsset } from '../vm/assets-kernel.ts';
import { qemuAsset } from '../vm/assets-qemu.ts';
import { guestSlots } from '../vm/guest-process.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { createRunDirectory } from '../vm/run-directory.ts';
import { createCsiDriverImages } from './cert-manager.ts';
import { createCollectorImage } from './collector-image.ts';
import { containerdBinaries } from './containerd-binaries.ts';
import { IMAGE_REPOSITORY } from './installation.ts';
import { createNextAgentImage } from './next-agent-image.ts';
import { NOTES_VARIABLE } from './notes.ts';
import { createWebImages } from './web-images.ts';
import { CONTAINERD_VARIABLE, DISK_VARIABLE } from './whole-cluster.ts';
import type { ImageTar } from '../vm/image-import.ts';

const PROGRAMS: readonly KubernetesProgram[] = [
  'kube-apiserver',
  'kube-controller-manager',
  'kube-scheduler',
  'kubectl',
  'kubelet',
];
/** A comma-separated list of the suites to run. */
const ONLY_VARIABLE = 'RUNTIME_ENFORCER_SUITE';

/** Optional cluster features. */
export interface SuiteNeeds {
  /** The version of the control plane and the kubelet. */
  readonly kubernetes?: string;
  /** Use a containerd with the NRI validator. */
  readonly newestContainerd?: true;
  /** Include an agent image with a different map layout. */
  readonly nextAgent?: true;
  /** Include the images of cert-manager's CSI driver. */
  readonly certManager?: true;
  /** Include the images of real applications. */
  readonly applications?: true;
  /** Leave out the collector's image, which takes minutes to build. */
  readonly withoutCollector?: true;
  /** Give the node's disk a journal, so that it survives a reset without a sync. */
  readonly hasJournal?: true;
  /** Further images. */
  readonly images?: readonly ImageTar[];
  /** Include the images of these earlier releases, each below a repository of its own. */
  readonly released?: readonly UntaggedRelease[];
  /** `part` leaves out the slow tests of a file. */
  readonly scope?: SuiteScope;
}

/** Shared by all suites of a run, and keyed by the version of Kubernetes. */
const programs = new Map<string, Promise<void>>();
/** Keyed by the optional images of the disk. */
const disks = new Map<string, Promise<string>>();
/** The namespace and its devices exist only while a process runs in it. */
export const OWN_NETWORK = ['unshare', '--net'];

/**
 * Runs a test file against a whole cluster: a node with kubelet and containerd in a guest, the control plane on the
 * host, our images, the chart by helm, and kubectl with the packaged plugin as the user.
 *
 * @param name the test file in this directory, without `.e2e.test.ts`
 */
export async function runWholeCluster(
  name: string,
  report: SuiteReport,
  needs: SuiteNeeds = {},
): Promise<SuiteResult> {
  if (!isSelected(name)) return report.result();
  const environment = await prepareWholeCluster(needs);
  return await runClusterFile(name, report, { ...environment, [SCOPE_VARIABLE]: needs.scope ?? 'whole' });
}

export function isSelected(name: string): boolean {
  return process.env[ONLY_VARIABLE]?.split(',').includes(name) ?? true;
}

/** Runs `NAME.e2e.test.ts` in a network namespace of its own, and reports its notes. */
export async function runClusterFile(
  name: string,
  report: SuiteReport,
  environment: Readonly<Record<string, string>>,
): Promise<SuiteResult> {
  const directory = await createRunDirectory();
  try {
    const notes = join(directory, 'notes');
    const config = ['--config', join(import.meta.dirname, 'vitest.config.ts')];
    const env = { ...environment, [NOTES_VARIABLE]: notes };
    const result = await runVitestSuite(report, [...config, `/${name}.e2e.test.ts`], env, OWN_NETWORK);
    const text = await readFile(notes, 'utf8').catch(() => '');
    for (const line of text.split('\n').filter((each) => each !== '')) report.note(line);
    return result;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Downloads and builds everything in advance, because the cluster runs in an isolated network namespace.
 *
 * @returns the environment variables for starting the cluster
 */
export async function prepareWholeCluster(needs: SuiteNeeds = {}): Promise<Readonly<Record<string, string>>> {
  const { kubernetes = testedKubernetesVersion() } = needs;
  if (!programs.has(kubernetes)) programs.set(kubernetes, preparePrograms(kubernetes));
  await programs.get(kubernetes);
  const { newestContainerd, nextAgent, certManager, applications, released, images } = needs;
  const { withoutCollector, hasJournal } = needs;
  const key = JSON.stringify([
    nextAgent,
    certManager,
    applications,
    released,
    images,
    withoutCollector,
    hasJournal,
  ]);
  const disk = disks.get(key) ?? nodeDisk(needs);
  disks.set(key, disk);
  return {
    [DISK_VARIABLE]: await disk,
    [KUBERNETES_VARIABLE]: kubernetes,
    // The node gets an additional slot. Waiting for other guests would use up its time to become ready.
    RUNTIME_ENFORCER_GUESTS: String(guestSlots() + 1),
    ...(newestContainerd && { [CONTAINERD_VARIABLE]: await containerdBinaries() }),
  };
}

/** Fetches the programs that a cluster needs on the host. */
export async function preparePrograms(kubernetes = testedKubernetesVersion()): Promise<void> {
  await etcdBinaries();
  for (const program of PROGRAMS) await kubernetesBinary(program, kubernetes);
  await helmBinary();
  await qemuAsset();
  await kernelAsset('6.12');
  await prometheusBinary();
  await packagePlugin();
}

/** A guest disk with the test, product and collector images. */
async function nodeDisk({
  nextAgent,
  certManager,
  applications,
  released,
  ...needs
}: SuiteNeeds): Promise<string> {
  const directory = await createRunDirectory();
  try {
    const product = await buildImages(IMAGE_PROGRAMS, {
      architecture: hostArchitecture(),
      repository: IMAGE_REPOSITORY,
      directory,
    });
    const images = [
      ...(await buildTestImages(printProgress)),
      ...(needs.withoutCollector ? [] : [await createCollectorImage(directory)]),
      ...(await createWebImages(directory)),
      ...(await createShopImages(directory)),
      ...product,
      ...(needs.images ?? []),
    ];
    if (applications) images.push(...(await buildApplicationImages()));
    if (certManager) images.push(...(await createCsiDriverImages(directory)));
    for (const release of released ?? []) images.push(...(await buildRelease(release)).images);
    if (nextAgent) images.push(await createNextAgentImage(join(directory, 'next-agent')));
    const system = { ...DEFAULT_SYSTEM, hasJournal: needs.hasJournal === true };
    return await diskAsset(images, 'e2e-disk', system);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
