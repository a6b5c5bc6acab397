import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import {
  type ArchitectureName,
  architectureNamed,
  hostArchitecture,
} from '../../../tools/host/architecture.ts';
import { crossBuild } from '../../../tools/release/images/cross-build.ts';

const run = promisify(execFile);

const GUEST_PROGRAM_SOURCES = import.meta.dirname;

/** The static programs that `make` builds here, by file name. */
export const GUEST_PROGRAMS = [
  'attack',
  'cgroups',
  'execcheck',
  'execstorm',
  'exectime',
  'filechange',
  'fileuse',
  'marker',
  'pathlengths',
  'pause',
  'place',
  'relay',
  'tiny',
] as const;

export type GuestProgram = (typeof GUEST_PROGRAMS)[number];

async function buildForHost(): Promise<string> {
  try {
    await run('flock', [GUEST_PROGRAM_SOURCES, 'make', '-s', '-C', GUEST_PROGRAM_SOURCES]);
  } catch (cause) {
    throw new Error(
      `The guest programs did not build. They need a C compiler and the static C library: ` +
        `apt-get install -y make gcc libc6-dev util-linux. ${String(cause)}`,
      { cause },
    );
  }
  return join(GUEST_PROGRAM_SOURCES, 'build');
}

/**
 * Builds the static guest programs if they are out of date, and returns their paths. Concurrent calls are safe.
 *
 * @throws Error with the compiler's output and the packages to install
 */
export async function buildGuestPrograms(
  architecture: ArchitectureName = 'amd64',
): Promise<Readonly<Record<GuestProgram, string>>> {
  const directory =
    architecture === hostArchitecture().name
      ? await buildForHost()
      : await crossBuild({
          name: 'guest-programs',
          sources: GUEST_PROGRAM_SOURCES,
          architecture: architectureNamed(architecture),
        });
  const path = (program: GuestProgram): string => join(directory, program);
  return {
    attack: path('attack'),
    cgroups: path('cgroups'),
    execcheck: path('execcheck'),
    execstorm: path('execstorm'),
    exectime: path('exectime'),
    filechange: path('filechange'),
    fileuse: path('fileuse'),
    marker: path('marker'),
    pathlengths: path('pathlengths'),
    pause: path('pause'),
    place: path('place'),
    relay: path('relay'),
    tiny: path('tiny'),
  };
}
