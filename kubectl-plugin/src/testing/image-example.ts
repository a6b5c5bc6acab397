import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { onTestFinished } from 'vitest';
import {
  createImageLayer,
  createOciImage,
  type ImageDefaults,
} from '../../../tools/release/images/oci-image.ts';
import { type ImageFiles, toTarEntries } from '../../../test/harness/images/image-files.ts';
import { createCommandOptions } from '../cluster/command-context.ts';
import { parseImageOptions } from '../image/image-options.ts';
import { type Image, withImageReader } from '../image/image-reader.ts';

type Fields = Readonly<Record<string, unknown>>;

export const EXAMPLE_IMAGE = 'example.invalid/web:1';
/** The ELF header of a position-independent program. */
export const PROGRAM = Buffer.from(
  '7f454c46020101000000000000000000 03003e0001000000 0010'.replaceAll(' ', '').padEnd(128, '0'),
  'hex',
);

/** Debian's layout. */
export const BASE_FILES: ImageFiles = {
  bin: { symlink: 'usr/bin' },
  'usr/bin/sh': { symlink: 'dash' },
  ...Object.fromEntries(
    'a b c bash dash dirname echo env find gosu node python3 readlink run-parts sort su timeout tini xargs'
      .split(' ')
      .map((name) => [`usr/bin/${name}`, PROGRAM]),
  ),
};

/** A directory that is removed after the current test. */
export function createTestDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'runtime-enforcer-image-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

export function writeTestFile(name: string, content: string | Uint8Array): string {
  const path = join(createTestDirectory(), name);
  writeFileSync(path, content);
  return path;
}

/** @returns the path of an OCI archive */
export async function writeImage(
  layers: readonly ImageFiles[],
  defaults: Partial<ImageDefaults> = {},
  name = EXAMPLE_IMAGE,
): Promise<string> {
  const packed = await Promise.all(
    layers.map(async (files) => await createImageLayer(toTarEntries(files), 'gzip')),
  );
  return writeTestFile(
    'image.tar',
    (await createOciImage(name, { name: 'amd64' }, packed, { path: '/usr/local/bin:/bin', ...defaults })).tar,
  );
}

/** @param flags in commander's form. By default, only files are read. */
export async function withImage<Result>(
  name: string,
  use: (image: Image) => Result,
  flags: Fields = {},
): Promise<Result> {
  const options = parseImageOptions(createCommandOptions(flags), { sources: ['file'] });
  return await withImageReader(options, { note: () => undefined }, async (reader) =>
    use(await reader.read(name)),
  );
}

export function writeManifests(...objects: readonly Fields[]): string {
  return writeTestFile('manifests.yaml', objects.map(yamlText).join('---\n'));
}

/** Containers are named `app` and run the example image, unless they state otherwise. */
export function exampleTemplate(
  containers: readonly Fields[] = [{}],
  labels: Fields = { [POLICY_LABEL]: 'web' },
) {
  return {
    metadata: { labels },
    spec: { containers: containers.map((each) => ({ name: 'app', image: EXAMPLE_IMAGE, ...each })) },
  };
}

export function exampleDeployment(template: Fields = exampleTemplate(), metadata: Fields = {}): Fields {
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'web', ...metadata },
    spec: { template },
  };
}

/** A policy with these settings for the container `app`. */
export function examplePolicy(executables: Fields, spec: Fields = {}, metadata: Fields = {}): Fields {
  return {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', ...metadata },
    spec: { mode: 'protect', rulesByContainer: { app: { executables } }, ...spec },
  };
}
