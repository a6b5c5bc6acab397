import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { UsageError } from '../base/plugin-error.ts';
import { fillJsonPath } from './json-path.ts';

const DATA = {
  kind: 'List',
  items: [
    {
      metadata: { name: 'web', labels: { 'app.kubernetes.io/name': 'shop', 'a b': 'c' } },
      status: { count: 3, ready: true, conditions: [{ type: 'Ready', status: 'True' }] },
    },
    { metadata: { name: 'db' }, status: { count: 10, conditions: [{ type: 'Ready', status: 'False' }] } },
  ],
};

const fill = (template: string, data: unknown = DATA) => fillJsonPath(template, data, escapeUnprintable);

describe('fillJsonPath', () => {
  it('treats a field that is undefined as missing, as JSON does', () => {
    expect(fill('{.note}|{.*}', { note: undefined, answer: 'runs' })).toBe('|runs');
  });

  // Expected values as kubectl 1.36 prints them for the same data.
  it.each([
    ['{.kind}', 'List'],
    ['.kind', 'List'],
    ['kind', 'List'],
    ['{.items[*].metadata.name}', 'web db'],
    ['{.items[0].metadata.name}', 'web'],
    ['{.items[-1:].metadata.name}', 'db'],
    ['{.items[0:1].metadata.name}', 'web'],
    ["{.items[0]['metadata']['name']}", 'web'],
    [String.raw`{.items[0].metadata.labels.app\.kubernetes\.io/name}`, 'shop'],
    ["{.items[0].metadata.labels['a b']}", 'c'],
    [String.raw`{range .items[*]}{.metadata.name}{"\t"}{.status.count}{"\n"}{end}`, 'web\t3\ndb\t10\n'],
    ['{.items[?(@.metadata.name=="db")].status.count}', '10'],
    ['{.items[?(@.status.count>5)].metadata.name}', 'db'],
    ['{.items[?(@.status.ready==true)].metadata.name}', 'web'],
    ['{.items[?(@.status.ready)].metadata.name}', 'web'],
    ['{.items[0].status.conditions[?(@.type=="Ready")].status}', 'True'],
    ['{..name}', 'web db'],
    ['{.items[0].status.conditions}', '[{"type":"Ready","status":"True"}]'],
    ['{.missing}', ''],
    ['count: {.items[1].status.count}!', 'count: 10!'],
    ['{"a}b"}', 'a}b'],
    ['{@.kind}', 'List'],
  ])('%s', (template, expected) => {
    expect(fill(template)).toBe(expected);
  });

  it('takes a range over a list without a space, as kubectl does', () => {
    expect(fill('{range[*]}{.name},{end}', [{ name: 'web' }, { name: 'db' }])).toBe('web,db,');
  });

  it.each(['{.a', '{end}', '{range .items[*]}', '{.items[}', '{.items[x]}', '{.a b}', '{.items[?(x)]}'])(
    'rejects %s as a usage error',
    (template) => {
      expect(() => fill(template)).toThrow(UsageError);
    },
  );

  it('ignores inherited properties and escapes control characters', () => {
    expect(fill('{.constructor.name}{.items.length}{.__proto__}')).toBe('');
    expect(fill('{.a}', { a: '\u001b]52;c;eA==\u0007' })).not.toMatch(/\p{Cc}/u);
  });

  it('evaluates any template or throws a usage error', async () => {
    const piece = fc.constantFrom(
      '{',
      '}',
      '.',
      '[',
      ']',
      '*',
      '?(@',
      ')',
      '"',
      "'",
      'a',
      '..',
      '0',
      ':',
      '==',
      ' ',
    );
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 30 }), (pieces) => {
        try {
          fill(pieces.join(''));
        } catch (error) {
          expect(error).toBeInstanceOf(UsageError);
        }
      }),
      { numRuns: 2_000 },
    );
  });
});
