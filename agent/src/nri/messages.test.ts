import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { containerToMessage, podToMessage } from '../testing/fake-runtime.ts';
import { isGeneratedCodeCurrent } from './generate.ts';
import { containerFromMessage, eventMask, NRI_CODECS, podFromMessage } from './messages.ts';
import type { NriContainer, NriPodSandbox } from './messages.ts';

const FUZZ = { seed: 1_722_004, numRuns: 1_000 };

const text = fc.string({ unit: 'binary', maxLength: 12 }).map((value) => value.toWellFormed());
const map = fc
  .array(fc.tuple(fc.oneof(text, fc.constant('__proto__')), text))
  .map((entries) => new Map(entries));
const pod: fc.Arbitrary<NriPodSandbox> = fc.record({
  id: text,
  name: text,
  uid: text,
  namespace: text,
  cgroupParent: text,
  runtimeHandler: text,
  labels: map,
  annotations: map,
  pid: fc.nat(0xffff_ffff),
});
const container: fc.Arbitrary<NriContainer> = fc.record({
  id: text,
  podSandboxId: text,
  name: text,
  cgroupsPath: text,
  image: text,
  labels: map,
  annotations: map,
  args: fc.array(text),
  pid: fc.nat(0xffff_ffff),
  state: fc.constantFrom('unknown', 'created', 'paused', 'running', 'stopped'),
});

describe('NRI messages', () => {
  it('have generated code that matches the .proto files', () => {
    expect(isGeneratedCodeCurrent()).toBe(true);
  });

  it('survive encoding and decoding', async () => {
    await fc.assert(
      fc.property(pod, container, (aPod, aContainer) => {
        const bytes = NRI_CODECS.startContainer.encode({
          pod: podToMessage(aPod),
          container: containerToMessage(aContainer),
        });
        const message = NRI_CODECS.startContainer.decode(bytes);
        expect(message.pod && podFromMessage(message.pod)).toEqual(aPod);
        expect(message.container && containerFromMessage(message.container)).toEqual(aContainer);
      }),
      { ...FUZZ, numRuns: 200 },
    );
  });

  it('use the field numbers of the public API', () => {
    const bytes = Buffer.from(
      '0a05' +
        '0a0170' +
        '4801' + // pod { id: "p", pid: 1 }
        '120e' +
        '0a0163' +
        '2003' +
        '5a04' +
        '2a022f78' +
        'b20100', // container { id: "c", state: 3, linux { cgroups_path: "/x" }, image {} }
      'hex',
    );
    const message = NRI_CODECS.startContainer.decode(bytes);
    expect(message.pod).toMatchObject({ id: 'p', pid: 1 });
    expect(message.container).toMatchObject({
      id: 'c',
      state: 3,
      linux: { cgroupsPath: '/x' },
      image: { name: '' },
    });
  });

  it('treat label keys such as __proto__ as plain text', () => {
    const labels = new Map([
      ['__proto__', 'a'],
      ['constructor', 'b'],
      ['x'.repeat(100_000), 'c'],
    ]);
    const message = { key: '', ...podToMessage({ ...emptyPod, labels }) };
    const bytes = NRI_CODECS.startContainer.encode({ pod: message, container: null });
    const decoded = NRI_CODECS.startContainer.decode(bytes).pod;
    expect(decoded && podFromMessage(decoded).labels).toEqual(labels);
    expect(({} as Record<string, unknown>)['a']).toBeUndefined();
  });

  it('replace bytes that are not UTF-8 and lose nothing else', () => {
    const bytes = Buffer.from(['0a0a', '0a0170', '1205', '61ff62c328'].join(''), 'hex');
    expect(NRI_CODECS.startContainer.decode(bytes).pod).toMatchObject({ id: 'p', name: 'a\ufffdb\ufffd(' });
  });

  it('decode unknown states and missing fields to defaults', () => {
    const message = NRI_CODECS.startContainer.decode(Buffer.from('12022063', 'hex'));
    expect(message.pod).toBeNull();
    expect(message.container && containerFromMessage(message.container)).toEqual({
      id: '',
      podSandboxId: '',
      name: '',
      state: 'unknown',
      cgroupsPath: '',
      pid: 0,
      image: '',
      labels: new Map(),
      annotations: new Map(),
      args: [],
    });
  });

  it('read a timeout beyond 2^53 nanoseconds as a number', () => {
    const bytes = Buffer.from('20ffffffffffffffff7f', 'hex');
    expect(NRI_CODECS.request.decode(bytes).timeoutNano).toBe(2 ** 63);
  });

  it('decode arbitrary bytes or throw an error that names the message', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        try {
          const { pods, containers } = NRI_CODECS.synchronize.decode(bytes);
          pods.map(podFromMessage);
          containers.map(containerFromMessage);
        } catch (error) {
          expect(error).toHaveProperty('message', 'bytes are not a valid SynchronizeRequest message');
        }
      }),
      FUZZ,
    );
  });

  it('reject deeply nested groups', () => {
    expect(() => NRI_CODECS.synchronize.decode(Buffer.alloc(1_000_000, 0x7b))).toThrow('not a valid');
  });
});

describe('eventMask', () => {
  it('sets the bit below the event number', () => {
    expect(eventMask(6, 11)).toBe(0x20 | 0x400);
  });
});

const emptyPod: NriPodSandbox = {
  id: '',
  name: '',
  uid: '',
  namespace: '',
  cgroupParent: '',
  runtimeHandler: '',
  pid: 0,
  labels: new Map(),
  annotations: new Map(),
};
