import { defineConfig } from 'vitest/config';
import chart from '../../cluster/chart/vitest.config.ts';

export default defineConfig({ test: { ...chart.test, include: ['test/e2e/installation/**/*.api.test.ts'] } });
