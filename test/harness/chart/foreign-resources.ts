import { copyFile, readdir, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { parse } from 'yaml';
import { createObject } from '../control-plane/create-object.ts';
import { goToolchain } from '../../../tools/host/go.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';

/** Go modules that contain the third-party CRDs that the product uses. */
const MODULES = [
  {
    module: 'github.com/cert-manager/cert-manager@v1.22.0',
    files: ['certificates', 'issuers'].map((plural) => join('deploy/crds', `cert-manager.io_${plural}.yaml`)),
  },
  {
    module: 'github.com/prometheus-operator/prometheus-operator@v0.96.0',
    files: ['servicemonitors', 'podmonitors', 'prometheusrules', 'alertmanagerconfigs', 'prometheuses'].map(
      (plural) => join('example/prometheus-operator-crd', `monitoring.coreos.com_${plural}.yaml`),
    ),
  },
  { module: 'github.com/openreports/reports-api@v0.2.1', files: ['config/crd/openreports.io_reports.yaml'] },
] as const;
const RECIPE = '1';

/**
 * Downloads the CRDs of cert-manager, the Prometheus operator and OpenReports.
 *
 * @returns their directory
 */
export async function foreignResources(): Promise<string> {
  const asset: Asset = {
    kind: 'foreign-resources',
    key: contentKey([RECIPE, JSON.stringify(MODULES)]),
    title: 'the resources of cert-manager, the Prometheus operator and OpenReports',
    make: async (directory) => {
      const go = await goToolchain();
      for (const { module, files } of MODULES) {
        const output = await runHostCommand([go, 'mod', 'download', '-json', module], { cwd: directory });
        const { Dir: source } = JSON.parse(output) as { readonly Dir: string };
        for (const file of files) await copyFile(join(source, file), join(directory, basename(file)));
      }
    },
  };
  return await cachedAsset(asset);
}

/** Installs the third-party CRDs. */
export async function installForeignResources(client: ApiClient): Promise<void> {
  const directory = await foreignResources();
  for (const file of await readdir(directory)) {
    await createObject(client, parse(await readFile(join(directory, file), 'utf8')) as KubeObject);
  }
}
