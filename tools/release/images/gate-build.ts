import { join } from 'node:path';
import type { Architecture } from '../../host/architecture.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { crossBuild } from './cross-build.ts';
import { debianPackages } from './debian-packages.ts';

/** The Debian package of the protobuf library that is linked into the gate. */
export const NANOPB_PACKAGE = 'libnanopb-dev';

/** Builds the gate with the nanopb of the images' Debian release, and returns the program's path. */
export async function buildGate(architecture: Architecture, repository = REPOSITORY): Promise<string> {
  const nanopb = (await debianPackages(architecture)).directoryOf(NANOPB_PACKAGE);
  const sources = join(repository, 'gate');
  const build = { name: 'gate', sources, architecture, variables: [`NANOPB=${nanopb}`] };
  return join(await crossBuild(build), 'gate');
}
