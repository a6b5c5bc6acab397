import { execFileSync } from 'node:child_process';
import { assert, property, string } from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { shellWord } from './shell-word.ts';

describe('shellWord', () => {
  it('leaves plain words alone', () => {
    for (const word of ['/usr/bin/ls', 'deploy-web', 'a.b_c=d:1']) expect(shellWord(word)).toBe(word);
  });

  it('quotes for PowerShell on Windows', () => {
    const { platform } = process;
    onTestFinished(() => void Object.defineProperty(process, 'platform', { value: platform }));
    Object.defineProperty(process, 'platform', { value: 'win32' });
    expect(['deploy/web', '--yes', "it's; id", 'a\u2019b', '@env', 'a,b'].map(shellWord).join(' ')).toBe(
      "deploy/web --yes 'it''s; id' 'a\u2019\u2019b' '@env' 'a,b'",
    );
  });

  it('round-trips through a shell', async () => {
    const read = (word: string): string => execFileSync('/bin/sh', ['-c', `printf %s ${word}`]).toString();
    for (const text of ['', String.raw`/opt/\xff`, "it's", '$(id)', 'a b', '`id`', '*', '~', '-n', '#', "'"])
      expect(read(shellWord(text))).toBe(text);
    await assert(
      property(string({ unit: 'grapheme', maxLength: 20 }), (text) => {
        if (!text.includes('\0')) expect(read(shellWord(text))).toBe(text);
      }),
      { numRuns: 50 },
    );
  });
});
