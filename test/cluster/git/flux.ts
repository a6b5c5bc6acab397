import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { parseAllDocuments, stringify } from 'yaml';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { unpackCondaProgram } from '../../../tools/host/conda-package.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';

const PACKAGE = 'flux=2.8.8';

export async function fluxBinary(): Promise<string> {
  const make = async (directory: string) => await unpackCondaProgram(PACKAGE, 'flux', directory);
  const asset = { kind: 'flux', key: contentKey([PACKAGE]), title: `${PACKAGE} (from conda-forge)`, make };
  return join(await cachedAsset(asset), 'flux');
}

/**
 * Returns the objects that Flux would apply for a directory with the given files. It needs no cluster.
 *
 * @param files the text of each file, by its name
 * @param substitute the variables of the Kustomization's `postBuild.substitute`
 */
export async function buildWithFlux(
  files: Readonly<Record<string, string>>,
  substitute: Readonly<Record<string, string>>,
): Promise<KubeObject[]> {
  const home = await mkdtemp(join(tmpdir(), 'runtime-enforcer-flux-'));
  try {
    await mkdir(join(home, 'source'));
    for (const [name, text] of Object.entries(files)) await writeFile(join(home, 'source', name), text);
    const kustomization = {
      apiVersion: 'kustomize.toolkit.fluxcd.io/v1',
      kind: 'Kustomization',
      metadata: { name: 'platform', namespace: 'flux-system' },
      spec: {
        interval: '10m',
        prune: true,
        sourceRef: { kind: 'GitRepository', name: 'platform' },
        postBuild: { substitute },
      },
    };
    await writeFile(join(home, 'platform.yaml'), stringify(kustomization));
    const flags = ['--dry-run', '--path=source', '--kustomization-file=platform.yaml'];
    const output = await runHostCommand(
      [await fluxBinary(), 'build', 'kustomization', 'platform', ...flags],
      { cwd: home, env: { HOME: home, KUBECONFIG: '/dev/null' } },
    );
    return parseAllDocuments(output).flatMap((document) => (document.toJS() as KubeObject | null) ?? []);
  } finally {
    await rm(home, { recursive: true });
  }
}
