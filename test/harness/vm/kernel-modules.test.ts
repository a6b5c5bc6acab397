import { describe, expect, it } from 'vitest';
import { moduleClosure } from './kernel-modules.ts';

const MODULES_DEP = `kernel/drivers/block/virtio_blk.ko.xz: kernel/drivers/virtio/virtio_mmio.ko.xz kernel/drivers/virtio/virtio.ko.xz
kernel/drivers/virtio/virtio_mmio.ko.xz:
kernel/drivers/virtio/virtio.ko.xz:
kernel/fs/overlayfs/overlay.ko.xz:
kernel/net/some-dashed.ko:
`;

describe('moduleClosure', () => {
  it('lists each module and dependency once', () => {
    expect(moduleClosure(MODULES_DEP, ['virtio_blk', 'virtio_mmio'])).toEqual([
      'kernel/drivers/block/virtio_blk.ko.xz',
      'kernel/drivers/virtio/virtio.ko.xz',
      'kernel/drivers/virtio/virtio_mmio.ko.xz',
    ]);
  });

  it('treats dashes as underscores, and omits built-in modules', () => {
    expect(moduleClosure(MODULES_DEP, ['some_dashed', 'ext4'])).toEqual(['kernel/net/some-dashed.ko']);
  });
});
