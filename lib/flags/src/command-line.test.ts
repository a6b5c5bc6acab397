import { UsageError } from '@runtime-enforcer/api/base/errors';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  parseOptionalAddress,
  parseDurationMs,
  type FlagSpec,
  formatFlags,
  parseFlags,
} from './command-line.ts';

const FLAGS = {
  output: { value: 'text|json', short: 'o', help: 'how to print', default: 'text' },
  once: { help: 'only once', default: 'false' },
} as const satisfies Record<string, FlagSpec>;

describe('the command-line reader', () => {
  it.each([
    [['-o', 'json'], 'json'],
    [['-ojson'], 'json'],
    [['--output=json'], 'json'],
    [['--output', 'json', '-o', 'text'], 'text'],
    [['--output='], ''],
    [['--output', '--once'], '--once'],
    [['--output=a=b', '--'], 'a=b'],
    [[], 'text'],
  ])('parses %j', (args, output) => expect(parseFlags(args, FLAGS).text('output')).toBe(output));

  it.each([
    [['--once'], true],
    [['--once', '-ojson'], true],
    [['--once=true'], true],
    [['--once', '--once=false'], false],
    [[], false],
  ])('parses the boolean %j', (args, value) => expect(parseFlags(args, FLAGS).isTrue('once')).toBe(value));

  it('prints no control characters of an unknown flag', () => {
    expect(() => parseFlags(['--a\n\u001Bb'], FLAGS)).toThrow("unknown option '--a  b'");
  });

  it('lists the short and the long form in the help', () => {
    expect(formatFlags(FLAGS)).toContain('-o, --output <text|json>  how to print (default: text)');
  });

  it('throws only usage errors for arbitrary arguments', async () => {
    await fc.assert(
      fc.property(
        fc.array(
          fc.oneof(
            fc.string(),
            fc.constantFrom(...Object.keys(FLAGS).map((name) => `--${name}`), '-o', '-ojson', '-o='),
          ),
        ),
        (args) => {
          try {
            parseFlags(args, FLAGS);
          } catch (error) {
            expect(error).toBeInstanceOf(UsageError);
          }
        },
      ),
    );
  });

  it.each([
    ['30s', 30_000],
    ['1m30s', 90_000],
    ['1.5h', 5_400_000],
    ['250ms', 250],
  ])('parses the duration %s', (text, ms) => expect(parseDurationMs(text)).toBe(ms));

  it.each(['', '30', 's', '1d', '2w', '0s', '1s ', '9999h', '1e3s'])('rejects the duration %j', (text) =>
    expect(() => parseDurationMs(text)).toThrow(UsageError),
  );

  it.each([
    [':80', { host: '', port: 80 }],
    ['[::1]:80', { host: '::1', port: 80 }],
    ['127.0.0.1:0', { host: '127.0.0.1', port: 0 }],
    ['0', undefined],
  ])('reads the address %s', (text, address) => expect(parseOptionalAddress(text)).toEqual(address));
});
