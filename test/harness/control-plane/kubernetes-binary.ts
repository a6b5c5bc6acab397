import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { unpackCondaProgram } from '../../../tools/host/conda-package.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { goBuild, goModule, type GoModule } from '../../../tools/host/go.ts';

/** The newest Kubernetes that the product is tested with. */
export const NEWEST_KUBERNETES = '1.37.2';
/** The default, because conda-forge has it. Building another version takes ten minutes. */
const PACKAGED_VERSION = '1.34.3';
/** Names another Kubernetes to run the tests against. */
export const KUBERNETES_VARIABLE = 'RUNTIME_ENFORCER_KUBERNETES';

/** The version of the Kubernetes whose programs the tests run against, such as `1.36.3`. */
export function testedKubernetesVersion(): string {
  return process.env[KUBERNETES_VARIABLE] ?? PACKAGED_VERSION;
}

/** The second part of {@link testedKubernetesVersion}, such as 36. */
export function testedKubernetesMinor(): number {
  return Number(testedKubernetesVersion().split('.')[1]);
}

/** The `apiVersion` of MutatingAdmissionPolicies in a test cluster; undefined if it has none. */
export function mutatingPolicyVersion(version = testedKubernetesVersion()): string | undefined {
  const minor = Number(version.split('.')[1]);
  return minor < 34 ? undefined : `admissionregistration.k8s.io/${minor < 36 ? 'v1beta1' : 'v1'}`;
}

export type KubernetesProgram =
  | 'kube-apiserver'
  | 'kube-controller-manager'
  | 'kube-scheduler'
  | 'kubeadm'
  | 'kubectl'
  | 'kubelet';

const MODULE = 'k8s.io/kubernetes';
const RECIPE = '1';
const PACKAGES: Readonly<Record<KubernetesProgram, string>> = {
  'kube-apiserver': 'kubernetes-server',
  'kube-controller-manager': 'kubernetes-server',
  'kube-scheduler': 'kubernetes-server',
  kubeadm: 'kubernetes-node',
  kubectl: 'kubernetes-client',
  kubelet: 'kubernetes-node',
};

/**
 * Returns the path of a Kubernetes program. It comes from conda-forge if that version is packaged and
 * micromamba is installed. Otherwise it is built from its Go module, which takes minutes. Both are cached.
 * @throws HostCommandError with the compiler's output
 */
export async function kubernetesBinary(
  program: KubernetesProgram,
  version: string = testedKubernetesVersion(),
): Promise<string> {
  if (version === PACKAGED_VERSION) {
    try {
      return join(await cachedAsset(createPackagedAsset(program)), program);
    } catch (error) {
      printProgress(`${program} is not available from conda-forge; using its source: ${String(error)}`);
    }
  }
  const asset: Asset = {
    kind: program,
    key: contentKey([RECIPE, version]),
    title: `${program} ${version} (from source, some minutes)`,
    make: async (directory) => await build(program, version, directory),
  };
  return join(await cachedAsset(asset), program);
}

function createPackagedAsset(program: KubernetesProgram): Asset {
  return {
    kind: `packaged-${program}`,
    key: contentKey([RECIPE, PACKAGED_VERSION]),
    title: `${program} ${PACKAGED_VERSION} (from conda-forge)`,
    make: async (directory) =>
      await unpackCondaProgram(`${PACKAGES[program]}=${PACKAGED_VERSION}`, program, directory),
  };
}

async function build(program: string, version: string, directory: string): Promise<void> {
  const source = join(directory, 'source');
  await mkdir(source);
  const kubernetes = await goModule(`${MODULE}@v${version}`, source);
  await writeFile(join(source, 'go.mod'), goModFor(kubernetes, version));
  const args = ['-ldflags', linkerFlags(version), '-o', join(directory, program), `${MODULE}/cmd/${program}`];
  await goBuild({ directory: source, args, completesModule: true });
  await rm(source, { recursive: true });
}

/** A go.mod that requires Kubernetes and replaces its staging modules by their releases: v0.36.3 for 1.36.3. */
export function goModFor(kubernetes: Omit<GoModule, 'Dir'>, version: string): string {
  const staging = `v0.${version.replace(/^1\./, '')}`;
  const replacements = (kubernetes.Replace ?? [])
    .filter(({ New }) => New.Path.startsWith('./staging/'))
    .map(({ Old }) => `\t${Old.Path} => ${Old.Path} ${staging}\n`);
  return [
    'module cluster-tools\n\n',
    `go ${kubernetes.Go}\n\n`,
    `require ${MODULE} v${version}\n\n`,
    `replace (\n${replacements.join('')})\n`,
  ].join('');
}

/** Without these flags a program reports version 0.0.0. */
function linkerFlags(version: string): string {
  const [major = '', minor = ''] = version.split('.');
  const settings = {
    'k8s.io/component-base/version.gitVersion': `v${version}`,
    'k8s.io/component-base/version.gitMajor': major,
    'k8s.io/component-base/version.gitMinor': minor,
    'k8s.io/client-go/pkg/version.gitVersion': `v${version}`,
  };
  return ['-s', '-w', ...Object.entries(settings).map(([name, value]) => `-X ${name}=${value}`)].join(' ');
}
