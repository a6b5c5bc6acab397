import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import { collectorBinary } from '../telemetry/collector-binary.ts';
import type { ImageTar } from '../vm/image-import.ts';

export const COLLECTOR_REPOSITORY = 'test.local/opentelemetry-collector';
export const COLLECTOR_TAG = '1';

/** Builds a single-binary image of a collector that supports the bundled configuration. */
export async function createCollectorImage(directory: string): Promise<ImageTar> {
  const ref = `${COLLECTOR_REPOSITORY}:${COLLECTOR_TAG}`;
  const content = await readFile(await collectorBinary());
  const layer = await createImageLayer([{ kind: 'file', path: 'otelcol', mode: 0o755, content }], 'none');
  const { tar } = await createOciImage(ref, hostArchitecture(), [layer], {
    entrypoint: ['/otelcol'],
    path: '/',
  });
  const tarPath = join(directory, 'collector.oci.tar');
  await writeFile(tarPath, tar);
  return { ref, tarPath };
}
