import { readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { documentBlocks } from '../../harness/checks/document-blocks.ts';
import type { FileCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { IMAGE_REPOSITORY } from '../../harness/whole-cluster/installation.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { PAGE_STAND_INS, playCommand } from '../../harness/whole-cluster/page-player.ts';
import type { PlayedSection } from '../../harness/whole-cluster/played-document.ts';

const ASKS = /^kubectl runtime-enforcer (protect|unprotect|policy ack) (?!.*--yes)/;

/** The texts of the code blocks of a page in `docs`. */
export async function blocksOf(page: string, language: string): Promise<string[]> {
  const blocks = documentBlocks(await readFile(join(REPOSITORY, 'docs', page), 'utf8'));
  return blocks.filter((block) => block.language === language).map(({ text }) => text);
}

/** Types the commands of pages in a directory that stands for a clone, and notes what they print. */
export class PageReader {
  /** What each command has printed the last time. */
  readonly printed = new Map<string, string>();
  readonly #started: () => FileCluster;

  constructor(started: () => FileCluster) {
    this.#started = started;
  }

  /** Provides the files, images and foreign resources that the pages name. */
  async prepare(): Promise<void> {
    const { user, node, plane } = this.#started().cluster;
    for (const name of ['charts', 'docs']) await symlink(join(REPOSITORY, name), join(user.directory, name));
    for (const [name, image] of Object.entries(PAGE_STAND_INS))
      await node.read('ctr', '-n', 'k8s.io', 'images', 'tag', image, name);
    await installForeignResources(plane.admin.client);
  }

  async type(command: string, expected: readonly string[] = []): Promise<string> {
    const { cluster } = this.#started();
    const line = command.replace('$REGISTRY', IMAGE_REPOSITORY);
    // A reader answers the question on a terminal.
    const answered = ASKS.test(line) ? `${line} --yes` : line;
    const printed = await playCommand(cluster, { command: answered, expected }, cluster.user.directory);
    await note(`$ ${command}\n${printed}`);
    this.printed.set(command, printed);
    return printed;
  }

  /** A command that differs from its page fails the test, and the other commands still run. */
  async play({ parts }: PlayedSection): Promise<void> {
    for (const part of parts) {
      if (typeof part === 'string') continue;
      // A rejection would be reported with its first words only.
      await this.type(part.command, part.expected).catch((error: unknown) =>
        expect.soft(error, String(error)).toBeUndefined(),
      );
    }
  }

  async write(file: string, text: string): Promise<void> {
    await writeFile(join(this.#started().cluster.user.directory, file), text);
  }
}
