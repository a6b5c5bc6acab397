import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import { type Architecture, architectureNamed, hostArchitecture } from '../../host/architecture.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { parseRegistryPath, type RegistryPath } from '../registry.ts';
import { IMAGE_PROGRAMS, type ImageProgram, imageProgramNamed } from './programs.ts';

/** The default prefix of the images' names. By default, the chart uses the same prefix. */
const LOCAL_REPOSITORY = 'localhost/runtime-enforcer';

export const USAGE = `usage: npm run images -- [--architecture amd64|arm64] [--repository NAME] [--output DIRECTORY] [PROGRAM...]
       npm run images -- --push REGISTRY/PATH [--plain-http] [--output DIRECTORY] [PROGRAM...]
Builds the container images, or those of the programs named: ${IMAGE_PROGRAMS.map(({ program }) => program.name).join(', ')}.`;

export interface ImagesOptions {
  readonly programs: readonly ImageProgram[];
  /** The absolute path of the output directory. */
  readonly directory: string;
  /** The registry to push to, if `--push` was given. `architecture` and `repository` apply only without it. */
  readonly registry: RegistryPath | undefined;
  readonly architecture: Architecture;
  readonly repository: string;
}

/** Reads the arguments of `npm run images`. Throws on invalid ones. */
export function parseImagesOptions(args: string[]): ImagesOptions {
  const { values, positionals } = parseArgs({
    args,
    options: {
      architecture: { type: 'string' },
      repository: { type: 'string' },
      output: { type: 'string', default: join(REPOSITORY, 'images/dist') },
      push: { type: 'string' },
      'plain-http': { type: 'boolean', default: false },
    },
    allowPositionals: true,
  });
  const { architecture, repository, push } = values;
  if (push !== undefined && (architecture ?? repository) !== undefined) {
    throw new UsageError(
      '--push builds both architectures under its own name; omit --architecture and --repository',
    );
  }
  return {
    programs: positionals.length === 0 ? IMAGE_PROGRAMS : positionals.map(imageProgramNamed),
    directory: resolve(values.output),
    registry:
      push === undefined
        ? undefined
        : parseRegistryPath('--push', push, { isPlainHttp: values['plain-http'] }),
    architecture: architecture === undefined ? hostArchitecture() : architectureNamed(architecture),
    repository: (repository ?? LOCAL_REPOSITORY).replace(/\/$/, ''),
  };
}
