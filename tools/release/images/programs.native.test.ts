import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { AGENT } from '../bundle/agent-program.ts';
import { IMAGE_PROGRAMS } from './programs.ts';

/** Matches a C string. */
const ABSOLUTE_SOURCE_PATH = /\0\/[^\0]+\.(?:c|cc|h)\0/g;

const BUILT_FILES = IMAGE_PROGRAMS.flatMap(({ program }) => program.builtFiles);

describe('the native files of an image', () => {
  it.each(BUILT_FILES.map((file) => [basename(file), file] as const))(
    '%s contains no absolute source path',
    async (_, file) => {
      expect((await readFile(file, 'latin1')).match(ABSOLUTE_SOURCE_PATH)).toBeNull();
    },
  );
});

it("names the npm packages that the agent's addon is compiled with", async () => {
  const makefile = await readFile(join(import.meta.dirname, '../../../agent/native/Makefile'), 'utf8');
  const included = Array.from(
    makefile.matchAll(/-isystem \$\(NODE_MODULES\)\/([\w-]+)/g),
    ([, name]) => name,
  );
  expect(included.length).toBeGreaterThan(0);
  expect(AGENT.compiledPackages).toEqual(included);
});
