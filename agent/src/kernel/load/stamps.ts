// Lets a restarted agent recognize the file checks that its own build has attached, so that it need not load them again.
//
// A "stamp" is a symbolic link next to the pins of one hook, because a BPF file system has no regular files. Its text
// has the hash of the build, the form of the check, and the kernel's ID of each attached program:
//
//   stamp_mmap -> 6f1c0e5a9b7d43c28e0f5a1b2c3d4e5f plain 412
//
// The kernel gives each loaded program a new ID. So a stamp stops matching as soon as one of its programs is replaced,
// also by an agent that is killed midway, or by an earlier release that does not know stamps.

import { readlink, rm, symlink } from 'node:fs/promises';
import type { Native } from '../native.ts';
import type { PinDirectory } from './pins.ts';

/** The programs that check one hook. */
export interface StampedCheck {
  readonly hook: string;
  readonly form: string;
  /** The names under which the programs and their links are pinned. */
  readonly pinNames: readonly string[];
}

export interface Stamps {
  /** Records that this build has attached the programs that are pinned now. */
  write(pins: PinDirectory, check: StampedCheck): Promise<void>;
  /** Returns whether this build has attached exactly the programs that are pinned now. False if a pin is unreadable. */
  matches(pins: PinDirectory, check: StampedCheck): Promise<boolean>;
}

export function createStamps(
  native: Pick<Native, 'openPinnedLink' | 'pinnedProgram'>,
  build: string,
): Stamps {
  const readProgramId = (pins: PinDirectory, name: string): number => {
    using link = native.openPinnedLink(pins.link(name));
    // A new program is pinned before its link. If the two differ, a replacement was interrupted, and may have left a
    // second program attached.
    if (native.pinnedProgram(pins.program(name)).id !== link.programId)
      throw new Error(`${pins.link(name)} does not belong to ${pins.program(name)}`);
    return link.programId;
  };
  const toText = (pins: PinDirectory, { form, pinNames }: StampedCheck): string =>
    [build, form, ...pinNames.map((name) => readProgramId(pins, name))].join(' ');

  return {
    async write(pins, check) {
      await rm(pins.stamp(check.hook), { force: true });
      await symlink(toText(pins, check), pins.stamp(check.hook));
    },
    async matches(pins, check) {
      try {
        return (await readlink(pins.stamp(check.hook))) === toText(pins, check);
      } catch {
        return false;
      }
    },
  };
}
