import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { object } from '@runtime-enforcer/api/schema/validators';
import { beforeEach, expect, it } from 'vitest';
import { readStateFile } from './bounded-file.ts';

let file: string;

beforeEach(async () => {
  const directory = await mkdtemp(join(tmpdir(), 'state-'));
  file = join(directory, 'state.json');
  return () => rm(directory, { recursive: true });
});

it('reads a missing state file as no state', async () => {
  expect(await readStateFile(file, object({}, {}))).toBeUndefined();
});

it.each([
  ['it is not a regular file', () => mkdir(file)],
  ['its symbolic links form a loop', () => symlink(file, file)],
  ['it has more than 16777216 bytes', () => writeFile(file, '{}'.padEnd(2 ** 24 + 1))],
])('rejects a state file if %s', async (problem, create) => {
  await create();
  await expect(readStateFile(file, object({}, {}))).rejects.toThrow(new Error(`${file}: ${problem}`));
});
