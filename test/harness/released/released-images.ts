import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { UntaggedRelease } from './releases.ts';
import type { ImageTar } from '../vm/image-import.ts';
import { extractRelease, releasedAsset } from './released-sources.ts';

const PROGRAMS = ['agent', 'controller'];

export interface BuiltRelease {
  readonly chart: string;
  readonly images: readonly ImageTar[];
}

/** Builds the images of a release from this repository's history, once per machine. */
export async function buildRelease(release: UntaggedRelease): Promise<BuiltRelease> {
  const { version, commit } = release;
  const repository = `test.local/${commit.slice(0, 7)}`;
  const builder = version === '0.1.0' ? 'images/main.ts' : 'tools/release/images/main.ts';
  // The builder puts the version of Node that runs it into the images, so use the Node that the release pins.
  const script = `
    npm ci --ignore-scripts --prefer-offline
    npm rebuild node
    make -s -j2 -C bpf
    make -s -j2 -C agent/native
    node_modules/node/bin/node ${builder} --repository ${repository} --output .. ${PROGRAMS.join(' ')}`;
  const make = async (output: string): Promise<void> => {
    const cwd = join(output, 'sources');
    await mkdir(cwd);
    await extractRelease(release, cwd);
    await runHostCommand(['sh', '-ec', script], { cwd });
    await rename(join(cwd, 'charts/runtime-enforcer'), join(output, 'chart'));
    await rm(cwd, { recursive: true });
  };
  const directory = await releasedAsset(release, { part: 'images', inputs: [script], make });
  return {
    chart: join(directory, 'chart'),
    images: PROGRAMS.map((name) => ({
      ref: `${repository}/${name}:${version}`,
      tarPath: join(directory, `${name}_${version}_linux-${hostArchitecture().name}.oci.tar`),
    })),
  };
}
