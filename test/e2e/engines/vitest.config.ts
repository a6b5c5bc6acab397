import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    testTimeout: 2_400_000,
    hookTimeout: 600_000,
    maxWorkers: 1,
    projects: [
      {
        extends: true,
        test: {
          name: 'built-on-the-host',
          include: ['test/e2e/engines/{stores,scanners}.image.test.ts'],
          globalSetup: ['test/e2e/engines/pushed-images.ts'],
        },
      },
      {
        extends: true,
        test: { name: 'built-by-docker', include: ['test/e2e/engines/docker-build.image.test.ts'] },
      },
    ],
  },
});
