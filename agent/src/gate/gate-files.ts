// The files through which the agent steers the gate. `gate/README.md` describes them, and `gate/src/paths.h`
// has the same paths.

import { closeSync, constants, existsSync, fstatSync, mkdirSync, openSync, rmSync, writeSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { HOST_PID } from '../kernel/mount-info.ts';

/** The runtime passes no arguments to the gate, so neither path depends on the agent's options. */
export const GATE_RUN_DIRECTORY = '/run/runtime-enforcer/gate';
export const GATE_LASTING_DIRECTORY = '/var/lib/runtime-enforcer/gate';

/**
 * The marks are a ring of lines of equal size. The runtime calls the gate directly after the agent, and handles one
 * container at a time, so only the latest mark matters. The other lines keep a late answer from overwriting that mark.
 */
const MARK_BYTES = 128;
const MARK_COUNT = 32;

export class GateFiles {
  readonly runDirectory: string;
  readonly lastingDirectory: string;
  /** The gate's file on the host, as the host's own mounts show it. */
  readonly hostProgram: string;
  readonly #listFile: string;
  #nextMark = 0;

  /** @param root the root of the file system, which only tests replace */
  constructor(root = '/') {
    this.runDirectory = join(root, GATE_RUN_DIRECTORY);
    this.lastingDirectory = join(root, GATE_LASTING_DIRECTORY);
    this.hostProgram = join(root, `/proc/${HOST_PID}/root/opt/nri/plugins/99-runtime-enforcer-gate`);
    this.#listFile = join(this.lastingDirectory, 'list');
  }

  /**
   * Creates the file for the marks. Call it before the agent takes the node's lock, because the gate is open while an
   * owner has no such file. Throws the error of the file system.
   */
  prepareMarks(): void {
    this.#withMarks(() => undefined);
  }

  /**
   * Tells the gate that the agent has allowed the creation or the start of a container, or that it has connected to the
   * runtime. The file is in memory, so writing it does not block. If that fails, the method opens the gate and throws.
   */
  mark(what: `${'create' | 'start'} ${string}` | 'connected'): void {
    const line = Buffer.alloc(MARK_BYTES, ' ');
    line.write(what);
    line.write('\n', MARK_BYTES - 1);
    this.#withMarks((fd) => writeSync(fd, line, 0, MARK_BYTES, this.#nextMark * MARK_BYTES));
    this.#nextMark = (this.#nextMark + 1) % MARK_COUNT;
  }

  /** Ends the time limit that the gate started at its first refusal. Its next refusal starts a new one. */
  resetTimeLimit(): void {
    rmSync(join(this.runDirectory, 'first-refusal'), { force: true });
  }

  /** Opens the gate, or lets it close again, because someone has suspended or restored the policies of the node. */
  async setOverridden(isOverridden: boolean): Promise<void> {
    const file = join(this.runDirectory, 'overridden');
    await (isOverridden ? writeFile(file, '') : rm(file, { force: true }));
  }

  hasList(): boolean {
    return existsSync(this.#listFile);
  }

  async writeList(text: string): Promise<void> {
    await mkdir(dirname(this.#listFile), { recursive: true });
    await writeFileAtomically(this.#listFile, text);
  }

  /** Removes the list. The gate then opens, and removes its file from the host. */
  async removeList(): Promise<void> {
    await rm(this.#listFile, { force: true });
  }

  #withMarks(action: (fd: number) => void): void {
    const file = join(this.runDirectory, 'marks');
    const size = MARK_COUNT * MARK_BYTES;
    let fd: number | undefined;
    try {
      mkdirSync(this.runDirectory, { recursive: true, mode: 0o700 });
      fd = openSync(file, constants.O_WRONLY | constants.O_CREAT, 0o600);
      // Write the whole file at once, so that later marks need no further room.
      if (fstatSync(fd).size !== size) writeSync(fd, Buffer.alloc(size));
      action(fd);
    } catch (error) {
      rmSync(file, { force: true });
      throw error;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }
}
