import { describe, inject, it } from 'vitest';
import { ARCHITECTURES } from '../../../tools/host/architecture.ts';
import { createPodman, expectImageRuns, startDockerForTest } from './engine.ts';
import { IMAGE_NAMES, locateImage } from './pushed-images.ts';

const pushed = inject('pushedImages');

// Each test starts with an empty store, because a store does not unpack a layer that it already has.
describe.each([
  ['Docker with the classic image store', async () => await startDockerForTest('classic'), []],
  ["Docker with containerd's image store", async () => await startDockerForTest('containerd'), []],
  // Unlike Docker, Podman demands TLS even from a registry on the loopback interface.
  ['Podman', createPodman, ['--tls-verify=false']],
])('%s', (_, startEngine, pullOptions) => {
  const architectures = ARCHITECTURES.map(({ name }) => name);

  it.each(architectures)('pulls and runs the images for %s', async (architecture) => {
    const engine = await startEngine();
    for (const name of IMAGE_NAMES) {
      const { ref } = locateImage(pushed, name, architecture);
      await engine.run('pull', ...pullOptions, `--platform=linux/${architecture}`, ref);
      await expectImageRuns(engine, ref, architecture);
    }
  });

  it.each(architectures)('loads and runs the archives for %s', async (architecture) => {
    const engine = await startEngine();
    for (const name of IMAGE_NAMES) {
      const { ref, archive } = locateImage(pushed, name, architecture);
      await engine.run('load', `--input=${archive}`);
      await expectImageRuns(engine, ref, architecture);
    }
  });
});
