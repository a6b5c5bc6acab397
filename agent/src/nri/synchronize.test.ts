import protobuf from 'protobufjs/minimal.js';
import { describe, expect, it } from 'vitest';
import { containerToMessage } from '../testing/fake-runtime.ts';
import { sampleContainer } from '../testing/plugin-fixture.ts';
import { NRI_CODECS } from './messages.ts';
import { createSynchronizeCollector, SYNCHRONIZE_MAX_BYTES, SYNCHRONIZE_MAX_OBJECTS } from './synchronize.ts';

/** A part that holds `count` empty containers: two bytes each on the wire. */
function emptyContainers(count: number, more: boolean): Buffer {
  return Buffer.concat([Buffer.alloc(2 * count, Buffer.from([0x12, 0])), Buffer.from(more ? [0x18, 1] : [])]);
}

describe('the parts of a Synchronize', () => {
  it('return the state after the last part and then reset', () => {
    const collect = createSynchronizeCollector();
    expect(collect(emptyContainers(2, true))).toBeUndefined();
    expect(collect(emptyContainers(0, true))).toBeUndefined();
    expect(collect(emptyContainers(3, false))?.containers).toHaveLength(5);
    expect(collect(emptyContainers(1, false))?.containers).toHaveLength(1);
  });

  it('are limited in the number of objects', () => {
    const collect = createSynchronizeCollector();
    expect(collect(emptyContainers(SYNCHRONIZE_MAX_OBJECTS, false))?.containers).toHaveLength(
      SYNCHRONIZE_MAX_OBJECTS,
    );
    expect(collect(emptyContainers(SYNCHRONIZE_MAX_OBJECTS - 1, true))).toBeUndefined();
    expect(() => collect(emptyContainers(2, false))).toThrow('names more than 65536 pods and containers');
  });

  it('are counted before they are decoded', () => {
    const before = process.memoryUsage().heapUsed;
    expect(() => createSynchronizeCollector()(emptyContainers(2_000_000, false))).toThrow('names more than');
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(64 * 1_048_576);
  });

  it('are limited in size', () => {
    const containers = [containerToMessage({ ...sampleContainer, name: 'x'.repeat(4_000_000) })];
    const padding = NRI_CODECS.synchronize.encode({ pods: [], containers, more: true });
    const collect = createSynchronizeCollector();
    const fitting = Math.floor(SYNCHRONIZE_MAX_BYTES / padding.length);
    for (let n = 0; n < fitting; n += 1) expect(collect(padding)).toBeUndefined();
    expect(() => collect(padding)).toThrow('contains more than 67108864 bytes');
    expect(collect(emptyContainers(1, false))?.containers).toHaveLength(1);
  });

  it('do not count environment variables toward the size limit', () => {
    // containers { env: "…" }, more: true
    const container = protobuf.Writer.create().uint32(0x42).bytes(Buffer.alloc(400_000, 'x')).finish();
    const part = protobuf.Writer.create().uint32(0x12).bytes(container).uint32(0x18).bool(true).finish();
    expect(200 * part.length).toBeGreaterThan(SYNCHRONIZE_MAX_BYTES);
    const collect = createSynchronizeCollector();
    for (let n = 0; n < 200; n += 1) collect(part);
    expect(collect(emptyContainers(0, false))?.containers).toHaveLength(200);
  });

  it('are discarded after an invalid part', () => {
    const collect = createSynchronizeCollector();
    collect(emptyContainers(2, true));
    expect(() => collect(Buffer.from([0x12, 0xff]))).toThrow();
    expect(collect(emptyContainers(1, false))?.containers).toHaveLength(1);
  });
});
