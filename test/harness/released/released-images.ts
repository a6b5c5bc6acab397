import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import type { ImageTar } from '../vm/image-import.ts';

const PROGRAMS = ['agent', 'controller'];
/** Runs in the released sources: its paths are those of version 0.1.0. */
const BUILD_SCRIPT = `
  npm ci --ignore-scripts --prefer-offline
  make -s -j2 -C bpf
  make -s -j2 -C agent/native
  "$1" images/main.ts --repository "$2" --output .. ${PROGRAMS.join(' ')}
`;

export interface BuiltRelease {
  readonly chart: string;
  readonly images: readonly ImageTar[];
}

/** Builds the images of a commit of version 0.1.0 from this repository's history, once per machine. */
export async function buildRelease(commit: string): Promise<BuiltRelease> {
  const repository = `test.local/${commit.slice(0, 7)}`;
  const asset: Asset = {
    kind: 'released-images',
    key: contentKey([BUILD_SCRIPT, commit]),
    title: `the images of commit ${commit.slice(0, 7)}`,
    async make(output) {
      const cwd = join(output, 'sources');
      await mkdir(cwd);
      await runHostCommand(['git', 'archive', `--output=${cwd}/sources.tar`, commit], { cwd: REPOSITORY });
      await runHostCommand(['tar', '-xf', 'sources.tar'], { cwd });
      await runHostCommand(['sh', '-ec', BUILD_SCRIPT, 'build', process.execPath, repository], { cwd });
      await rename(join(cwd, 'charts/runtime-enforcer'), join(output, 'chart'));
      await rm(cwd, { recursive: true });
    },
  };
  const directory = await cachedAsset(asset, printProgress);
  return {
    chart: join(directory, 'chart'),
    images: PROGRAMS.map((name) => ({
      ref: `${repository}/${name}:0.1.0`,
      tarPath: join(directory, `${name}_0.1.0_linux-${hostArchitecture().name}.oci.tar`),
    })),
  };
}
