// Tests the chart's values for production, alone and together with the values that the guide prints.
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { objectsOf, podOf } from '../../harness/chart/component-values.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { documentBlocks } from '../../harness/checks/document-blocks.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CHART, REPOSITORY } from '../../../tools/host/repository.ts';

const SHIPPED = parse(readFileSync(join(CHART, 'values-production.yaml'), 'utf8')) as object;
const GUIDE = readFileSync(join(REPOSITORY, 'docs/operate/install.md'), 'utf8');

it('denies with EACCES, and runs two controllers', async () => {
  const rendered = await renderChart({ values: SHIPPED });

  expect(podOf('agent', 'containers')(rendered)).toMatchObject([
    { args: expect.arrayContaining(['--denial-error=EACCES']) as unknown },
    { name: 'gate' },
  ]);
  const controller = rendered.find(({ template }) => template === 'templates/controller/deployment.yaml');
  expect(controller?.object).toMatchObject({ spec: { replicas: 2 } });
  expect(objectsOf(rendered, 'PodDisruptionBudget')).toMatchObject([{ spec: { maxUnavailable: 1 } }]);
});

it("takes the guide's own values beside the file", async () => {
  const blocks = documentBlocks(GUIDE).filter(({ language }) => language === 'yaml');
  const adapted = parse(blocks.map(({ text }) => text).join('\n')) as object;
  expect(Object.keys(adapted).filter((key) => key in SHIPPED)).toEqual([]);

  const rendered = await renderChart({ namespace: 'security', values: { ...SHIPPED, ...adapted } });

  expect(objectsOf(rendered, 'DaemonSet')).toMatchObject([{ metadata: { namespace: 'security' } }]);
});

it('packages the values files that the guide passes to Helm', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-package-'));
  onTestFinished(async () => await rm(directory, { recursive: true }));
  await runHostCommand([await helmBinary(), 'package', CHART, '--destination', directory]);
  const archive = join(directory, `runtime-enforcer-${PRODUCT_VERSION}.tgz`);
  const packaged = (await runHostCommand(['tar', '-tzf', archive])).split('\n');

  const passed = Array.from(GUIDE.matchAll(/-f charts\/(\S+)/g), ([, file]) => file);
  expect(passed).toContain('runtime-enforcer/values-production.yaml');
  expect(packaged).toEqual(expect.arrayContaining(passed));
});
