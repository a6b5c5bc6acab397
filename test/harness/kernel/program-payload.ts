import { dirname, join } from 'node:path';
import { buildGuestPrograms, GUEST_PROGRAMS } from '../guest-programs/build.ts';
import { BUSYBOX } from '../images/busybox.ts';
import type { PayloadItem } from '../vm/guest-initramfs.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { releasedPinsProgram } from '../released/released-pins.ts';
import { releasedAgent } from '../released/released-programs.ts';
import type { UntaggedRelease } from '../released/releases.ts';
import { OBJECTS, PROGRAMS, releaseDirectory } from './guest-files.ts';

/**
 * Builds the kernel program (and the same with another ABI), the addon and the guest programs, and returns them for
 * a guest.
 *
 * @throws HostCommandError with the compiler's output if the build fails
 */
export async function programPayload(): Promise<readonly PayloadItem[]> {
  printProgress('building the kernel program and the addon');
  await runHostCommand(['make', '-s', '-C', 'bpf', 'all', 'variants'], { cwd: REPOSITORY });
  await runHostCommand(['make', '-s', '-C', 'agent/native'], { cwd: REPOSITORY });
  const programs = await buildGuestPrograms();
  const bpf = join(REPOSITORY, 'bpf', 'build');
  return [
    { path: OBJECTS.addon, source: join(REPOSITORY, 'agent/native/build/enforcer_native.node') },
    { path: OBJECTS.enforcer, source: join(bpf, 'enforcer.bpf.o') },
    { path: OBJECTS.rebuilt, source: join(bpf, 'enforcer-other-build.bpf.o') },
    { path: OBJECTS.otherAbi, source: join(bpf, 'enforcer-other-abi.bpf.o') },
    { path: OBJECTS.probe, source: join(bpf, 'probe.bpf.o') },
    { path: OBJECTS.busybox, source: BUSYBOX, mode: 0o755 },
    ...GUEST_PROGRAMS.map((name) => ({ path: `${PROGRAMS}/${name}`, source: programs[name] })),
  ];
}

/** The addon and the kernel objects of each release, and the program that pins its maps. */
export async function releasesPayload(releases: Iterable<UntaggedRelease>): Promise<readonly PayloadItem[]> {
  const payload: PayloadItem[] = [];
  for (const release of releases) {
    const [target, built] = [releaseDirectory(release.name), dirname(await releasedAgent(release))];
    for (const name of ['enforcer_native.node', 'enforcer.bpf.o', 'probe.bpf.o'])
      payload.push({ path: `${target}/${name}`, source: join(built, name) });
    payload.push({ path: `${target}/pins.mjs`, source: await releasedPinsProgram(release, target) });
  }
  return payload;
}
