import { expect, it } from 'vitest';
import { documentBlocks, typedCommands } from './document-blocks.ts';

const fence = (language: string, ...lines: readonly string[]): string =>
  ['', `\`\`\`${language}`, ...lines, '```', ''].join('\n');

it('finds code blocks with their not-run reasons, and skips generated sections', () => {
  const page = [
    fence('sh', 'one'),
    '<!-- not run by a test: it never ends -->',
    fence('sh', 'two'),
    '<!-- session x: made by a suite -->',
    fence('console', '$ made'),
    '<!-- end of session -->',
    '- in a list',
    fence('', 'three').replaceAll(/^(?=.)/gm, '  '),
  ].join('\n');
  expect(documentBlocks(page)).toEqual([
    { language: 'sh', text: 'one\n' },
    { language: 'sh', text: 'two\n', notRun: 'it never ends' },
    { language: '', text: '  three\n' },
  ]);
});

it('extracts commands without their output', () => {
  const sh = ['# first', 'a \\', '  b # and then', '', '  c ${d#*/}'].join('\n');
  expect(typedCommands({ language: 'sh', text: sh })).toEqual(['a b', 'c ${d#*/}']);
  expect(typedCommands({ language: 'console', text: '$ a\nb\n$ c\n' })).toEqual(['a', 'c']);
  expect(typedCommands({ language: 'yaml', text: 'a: b\n' })).toEqual([]);
});
