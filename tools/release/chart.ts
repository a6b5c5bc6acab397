import { hash } from 'node:crypto';
import { cp, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { parseDocument } from 'yaml';
import { helmBinary } from '../host/helm-binary.ts';
import { runHostCommand } from '../host/host-command.ts';
import { printProgress } from '../host/progress.ts';
import { CHART } from '../host/repository.ts';
import { type PushedImage, type PushOptions, toImageValues } from './images/push.ts';
import { chartRepository } from './registry.ts';

const NAME = 'runtime-enforcer';

export interface ChartOptions extends PushOptions {
  /** The Helm program to run, as {@link findHelm} returns it. */
  readonly helm: string;
  /** The URL that becomes the chart's default for the value `monitoring.runbookUrl`. */
  readonly runbookUrl: string;
}

/**
 * Returns the Helm program to run. The pinned Helm runs only on x86-64, so other hosts must have `helm` on their PATH.
 */
export async function findHelm(): Promise<string> {
  if (process.arch === 'x64') return await helmBinary();
  await runHostCommand(['helm', 'version']).catch((cause: unknown) => {
    throw new Error(`on ${process.arch}, a release needs helm on PATH`, { cause });
  });
  return 'helm';
}

/** Packages the chart into `directory`, with the given images as its default images, and pushes it to the registry. */
export async function pushChart(
  images: readonly PushedImage[],
  { registry, loginFile, directory, helm, runbookUrl }: ChartOptions,
): Promise<PushedImage> {
  await using copy = await mkdtempDisposable(join(tmpdir(), 'runtime-enforcer-chart-'));
  await cp(CHART, copy.path, { recursive: true });
  const values = parseDocument(await readFile(join(CHART, 'values.yaml'), 'utf8'));
  for (const image of images) {
    for (const [key, value] of Object.entries(toImageValues(image)))
      values.setIn([image.name, 'image', key], value);
  }
  values.setIn(['monitoring', 'runbookUrl'], runbookUrl);
  await writeFile(join(copy.path, 'values.yaml'), values.toString());
  await runHostCommand([helm, 'package', copy.path, '--destination', directory]);
  const repository = `${registry.prefix}/${chartRepository(registry)}`;
  printProgress(`pushing ${repository}:${PRODUCT_VERSION}`);
  const archive = join(directory, `${NAME}-${PRODUCT_VERSION}.tgz`);
  const flags = [`--registry-config=${loginFile}`, `--plain-http=${String(registry.isPlainHttp)}`];
  await runHostCommand([helm, 'push', ...flags, archive, `oci://${dirname(repository)}`]);
  const digest = await runHostCommand([
    'skopeo',
    'inspect',
    '--raw',
    `--authfile=${loginFile}`,
    `--tls-verify=${String(!registry.isPlainHttp)}`,
    `docker://${repository}:${PRODUCT_VERSION}`,
  ]).then((manifest) => `sha256:${hash('sha256', manifest)}`);
  return { name: 'chart', repository, digest };
}
