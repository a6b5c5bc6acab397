import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createChartReadme } from './chart-readme.ts';
import { CHART } from '../host/repository.ts';

await writeFile(join(CHART, 'README.md'), await createChartReadme());
