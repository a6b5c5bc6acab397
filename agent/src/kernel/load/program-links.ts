import { rename, rm } from 'node:fs/promises';
import { isFileCheckPin } from '../file-checks.ts';
import type { NativeObject } from '../native.ts';
import { listPins, markBuild, unmarkBuild, type PinDirectory } from './pins.ts';
import { isReturnProbe, PROBE_PROGRAMS } from './return-probes.ts';

/**
 * Replaces the attached programs of the exec check. It attaches and pins the new programs first, so the old ones stay
 * attached if that fails. Only the pins keep the programs attached, because the agent closes its descriptors of the
 * links. So removing the pins detaches the programs even while the agent runs.
 */
export async function replaceLinks(
  directory: PinDirectory,
  object: NativeObject,
  programs: readonly string[],
  build: string,
): Promise<void> {
  const before = await listPins(directory);
  await unmarkBuild(directory);
  const waiting = [...new Set([...programs, ...PROBE_PROGRAMS.check])].flatMap((name) => [
    directory.replacingLink(name),
    directory.replacingProgram(name),
  ]);
  // A killed agent may have left temporary pins.
  await removeAll(waiting);
  try {
    // On a kernel that can skip a program, backup copies of the exec check are attached too, and the main program must
    // run before them. The kernel runs the most recently attached program first, so attach in reverse order.
    for (const name of programs.toReversed()) await attachAndPin(object, name, directory);
  } catch (error) {
    await removeAll(waiting);
    throw error;
  }
  for (const name of programs) await rename(directory.replacingLink(name), directory.link(name));
  for (const name of programs) await rename(directory.replacingProgram(name), directory.program(name));
  const ended = (names: readonly string[] = []): string[] =>
    names.filter((name) => !programs.includes(name) && !isFileCheckPin(name));
  await removeAll(ended(before?.links).map((name) => directory.link(name)));
  await removeAll(ended(before?.programs).map((name) => directory.program(name)));
  await markBuild(directory, build);
}

async function removeAll(paths: readonly string[]): Promise<void> {
  for (const path of paths) await rm(path, { force: true });
}

async function attachAndPin(object: NativeObject, name: string, directory: PinDirectory): Promise<void> {
  const program = object.programs.get(name);
  if (program === undefined)
    throw new Error(`the kernel object has no program '${name}'; build it again: make -C bpf`);
  program.pin(directory.replacingProgram(name));
  if (isReturnProbe(name)) {
    await program.attachPinned(directory.replacingLink(name));
    return;
  }
  using link = program.attach();
  link.pin(directory.replacingLink(name));
}
