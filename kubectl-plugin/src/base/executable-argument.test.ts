import { describe, expect, it } from 'vitest';
import { parseExecutableArgument } from './executable-argument.ts';
import { UsageError } from './plugin-error.ts';

describe('parseExecutableArgument', () => {
  it('accepts UTF-8 paths and escaped bytes', () => {
    expect(parseExecutableArgument('/usr/bin/ls')).toBe('/usr/bin/ls');
    expect(parseExecutableArgument(String.raw`/opt/\xFF`)).toBe(String.raw`/opt/\xff`);
    expect(parseExecutableArgument('/opt/ü')).toBe('/opt/ü');
  });

  it.each([
    ['ls', 'does not start with "/"'],
    ['/opt/\uFFFD', 'is not valid UTF-8'],
    [String.raw`/opt/\xf`, String.raw`\x`],
  ])('rejects %j', (text, message) => {
    expect(() => parseExecutableArgument(text)).toThrow(UsageError);
    expect(() => parseExecutableArgument(text)).toThrow(message);
  });
});
