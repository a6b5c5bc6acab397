import { expect, it } from 'vitest';
import { createRuntimeLabels } from './runtime-labels.ts';

it('combines the runtime identity with what its processes show', async () => {
  const labels = createRuntimeLabels(() =>
    Promise.resolve({
      name: 'containerd',
      configuration: undefined,
      ociRuntime: undefined,
      cgroupDriver: 'systemd',
    }),
  );
  const processes = { oci_runtime: '', cgroup_driver: 'systemd' };
  await labels.settled();
  expect(labels.labels).toEqual({ runtime: 'containerd', version: '', ...processes });
  labels.connected({ name: 'containerd', version: 'v2.1.9' });
  expect(labels.labels).toEqual({ runtime: 'containerd', version: '2.1.9', ...processes });
});
