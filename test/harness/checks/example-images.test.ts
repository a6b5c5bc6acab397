// A node with CRI-O can reject an image whose name has no registry, so the manual's examples must name one.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { sourceFiles } from './source-files.ts';

/** Matches the image of a container in YAML, and that of `kubectl run` and `kubectl debug`. Variables are left out. */
const IMAGE = /^ *image: ([a-z]\S*:\S+)$|kubectl .*--image=([a-z]\S*)/gm;
const WITH_REGISTRY = /^[a-z0-9-]+(\.[a-z0-9-]+)+\//;

it('the examples name the registry of each image', async () => {
  const files = ['README.md', ...(await sourceFiles('docs/**/*.{md,yaml}'))];
  const images = files.flatMap((file) =>
    Array.from(readFileSync(join(REPOSITORY, file), 'utf8').matchAll(IMAGE), ([, inYaml, inCommand]) => ({
      file,
      image: inYaml ?? inCommand ?? '',
    })),
  );
  expect(images.length).toBeGreaterThan(5);
  expect(images.filter(({ image }) => !WITH_REGISTRY.test(image))).toEqual([]);
});
