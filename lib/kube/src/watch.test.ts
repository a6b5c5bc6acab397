import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { eventOf, linesOf } from './watch.ts';

async function lines(chunks: readonly Buffer[]): Promise<string[]> {
  const found: string[] = [];
  const body = (function* () {
    yield* chunks;
  })() as unknown as AsyncIterable<Buffer>;
  for await (const line of linesOf(body, '/x')) found.push(line);
  return found;
}

describe('linesOf', () => {
  it('returns the same lines for any chunking', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.string({ unit: 'grapheme' }).map((text) => text.replaceAll('\n', ' '))),
        fc.array(fc.nat({ max: 40 })),
        async (texts, cuts) => {
          const bytes = Buffer.from(texts.map((text) => `${text}\n`).join(''));
          const points = [
            0,
            ...cuts.map((cut) => Math.min(cut, bytes.length)).sort((a, b) => a - b),
            bytes.length,
          ];
          const chunks = points.slice(1).map((point, index) => bytes.subarray(points[index], point));
          expect(await lines(chunks)).toEqual(texts);
        },
      ),
    );
  });

  it('drops an unterminated line', async () => {
    expect(await lines([Buffer.from('a\nb')])).toEqual(['a']);
  });

  it('rejects an overlong line', async () => {
    const chunk = Buffer.alloc(8 * 1024 * 1024, 'x');
    await expect(lines([chunk, chunk, chunk])).rejects.toThrow('an event exceeds');
  });
});

describe('eventOf', () => {
  const decoy = ',"managedFields":[';
  const text = fc.array(fc.constantFrom('"', '\\', '[', ']', ',', 'a', decoy)).map((parts) => parts.join(''));
  const policy = (metadata: object) => ({
    apiVersion: 'example.com/v1',
    kind: 'Policy',
    metadata: { name: 'web', uid: '1', resourceVersion: '2', ...metadata },
    spec: { allowed: ['/bin/sh'] },
  });
  const read = (object: object) => eventOf(JSON.stringify({ type: 'ADDED', object }), '/x').object;

  it('leaves out managedFields and nothing else, whatever the texts contain', async () => {
    await fc.assert(
      fc.property(fc.dictionary(text, text), fc.array(text), (annotations, keys) => {
        const fieldsV1 = Object.fromEntries(keys.map((each) => [`v:${JSON.stringify(each)}`, {}]));
        const managedFields = keys.map((manager) => ({ manager, fieldsV1 }));
        const object = policy({ annotations, managedFields, finalizers: keys });
        expect(read(object)).toEqual(policy({ annotations, finalizers: keys }));
      }),
    );
  });

  it('reads an object whose managedFields have several megabytes', () => {
    const keys = Array.from({ length: 100_000 }, (_, index) => [`v:"/usr/bin/tool-${index}"`, {}] as const);
    expect(read(policy({ managedFields: [{ fieldsV1: Object.fromEntries(keys) }] }))).toEqual(policy({}));
  });

  it('parses managedFields of an unknown form', () => {
    const object = policy({ managedFields: [{ fieldsV2: [['spec']] }] });
    expect(read(object)).toEqual(object);
  });
});
