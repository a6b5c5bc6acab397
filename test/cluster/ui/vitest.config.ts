import { defineConfig } from 'vitest/config';
import kubectl from '../kubectl/vitest.config.ts';

export default defineConfig({
  test: { ...kubectl.test, include: ['test/cluster/ui/*.browser.test.ts'], maxWorkers: 1 },
});
