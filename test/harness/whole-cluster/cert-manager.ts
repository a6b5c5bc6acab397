import { cp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import { goBuild, goToolchain } from '../../../tools/host/go.ts';
import { readBusybox } from '../images/busybox.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { ImageTar } from '../vm/image-import.ts';

const SOURCE = join(import.meta.dirname, 'cert-manager');
const CERT_MANAGER = 'github.com/cert-manager/cert-manager';
const CSI_DRIVER = 'github.com/cert-manager/csi-driver';
/** The Go package of each image in the CSI driver's chart. */
const DRIVER_PROGRAMS = {
  'cert-manager-csi-driver': `${CSI_DRIVER}/cmd`,
  'csi-node-driver-registrar':
    'github.com/kubernetes-csi/node-driver-registrar/cmd/csi-node-driver-registrar',
  livenessprobe: 'github.com/kubernetes-csi/livenessprobe/cmd/livenessprobe',
};
const BUILD_FLAGS = [
  // No other build shares these module versions, so only the standard library is optimized. It does the cryptography.
  '-gcflags=all=-N -l -dwarf=false',
  '-gcflags=std=',
  // The driver does not register without a version.
  `-ldflags=-s -w -X ${CSI_DRIVER}/internal/version.AppVersion=test`,
];

/** The value `imageRegistry` of the CSI driver's chart. */
export const CSI_DRIVER_REGISTRY = 'test.local';

/**
 * Builds cert-manager and its CSI driver from their Go modules.
 *
 * @returns a directory with the programs, cert-manager's `crds` and the driver's `chart`
 */
export async function certManagerDirectory(): Promise<string> {
  const files = await Promise.all(['main.go', 'go.mod'].map((file) => readFile(join(SOURCE, file))));
  const asset: Asset = {
    kind: 'cert-manager',
    key: contentKey([...files, ...BUILD_FLAGS]),
    title: 'cert-manager and its CSI driver (from source, some minutes)',
    async make(directory) {
      const source = join(directory, 'source');
      await cp(SOURCE, source, { recursive: true });
      const go = await goToolchain();
      const programs = { 'cert-manager': '.', ...DRIVER_PROGRAMS };
      const list = async (...args: readonly string[]): Promise<string> =>
        (await runHostCommand([go, 'list', '-mod=mod', ...args], { cwd: source })).trim();
      // Selects all versions before anything is compiled.
      await list('-deps', ...Object.values(programs));
      for (const [name, path] of Object.entries(programs)) {
        const args = [...BUILD_FLAGS, '-o', join(directory, name), path];
        await goBuild({ directory: source, args, completesModule: true });
      }
      for (const [module, from, to] of [
        [CERT_MANAGER, 'deploy/crds', 'crds'],
        [CSI_DRIVER, 'deploy/charts/csi-driver', 'chart'],
      ] as const) {
        const root = await list('-m', '-f={{.Dir}}', module);
        await cp(join(root, from), join(directory, to), { recursive: true });
      }
      await rm(source, { recursive: true });
    },
  };
  return await cachedAsset(asset);
}

/** Builds the images that the CSI driver's chart names. */
export async function createCsiDriverImages(directory: string): Promise<readonly ImageTar[]> {
  const programs = await certManagerDirectory();
  // The driver runs mount and umount.
  const tools = await createImageLayer(
    [
      { kind: 'file', path: 'mount', mode: 0o755, content: await readBusybox() },
      { kind: 'hardlink', path: 'umount', target: 'mount' },
    ],
    'none',
  );
  return await Promise.all(
    Object.keys(DRIVER_PROGRAMS).map(async (name) => {
      const content = await readFile(join(programs, name));
      const layers = [
        tools,
        await createImageLayer([{ kind: 'file', path: name, mode: 0o755, content }], 'none'),
      ];
      const ref = `${CSI_DRIVER_REGISTRY}/jetstack/${name}:v0.0.0`;
      const { tar } = await createOciImage(ref, hostArchitecture(), layers, {
        entrypoint: [`/${name}`],
        path: '/',
      });
      const tarPath = join(directory, `${name}.oci.tar`);
      await writeFile(tarPath, tar);
      return { ref, tarPath };
    }),
  );
}
