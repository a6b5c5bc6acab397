import { expect, it } from 'vitest';
import { MAX_OBJECT_CHARACTERS } from '../../resources/shell-commands.ts';
import { hasRoomForSignedEntries } from './signed-entries.ts';

it('counts the shell commands in the executables of a cluster policy and of its trial', () => {
  const halfFull = (letter: string) => ({
    executables: { allowedShellCommands: [letter.repeat(MAX_OBJECT_CHARACTERS / 2)] },
  });
  expect(hasRoomForSignedEntries(halfFull('a'))).toBe(true);
  expect(hasRoomForSignedEntries(halfFull('a'), halfFull('b'))).toBe(false);
});
