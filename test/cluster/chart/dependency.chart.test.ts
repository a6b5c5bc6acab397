// The chart as a dependency of another chart.

import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT_CHART_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CHART } from '../../../tools/host/repository.ts';

describe.each([3, 4] as const)('Helm %d', (major) => {
  async function render(chart: string): Promise<KubeObject[]> {
    const helm = await helmBinary(major);
    const text = await runHostCommand([helm, 'template', 'base', chart, '--kube-version', '1.34.0']);
    return parseAllDocuments(text).flatMap((each) => (each.toJS() as KubeObject | null) ?? []);
  }

  async function renderParent(dependency: object, values: object): Promise<KubeObject[]> {
    const parent = await mkdtemp(join(tmpdir(), 'runtime-enforcer-parent-'));
    onTestFinished(() => rm(parent, { recursive: true }));
    await cp(CHART, join(parent, 'charts/runtime-enforcer'), { recursive: true });
    const dependencies = [{ name: 'runtime-enforcer', version: '*', ...dependency }];
    const chart = { apiVersion: 'v2', name: 'base', version: '1.0.0', dependencies };
    await writeFile(join(parent, 'Chart.yaml'), JSON.stringify(chart));
    await writeFile(join(parent, 'values.yaml'), JSON.stringify(values));
    return await render(parent);
  }

  it('switches it with a condition, and still refuses a misspelled value', async () => {
    const withValues = (values: object) =>
      renderParent({ condition: 'runtime-enforcer.enabled' }, { 'runtime-enforcer': values });
    expect(await withValues({ enabled: true })).toContainEqual(
      expect.objectContaining({ kind: 'DaemonSet' }),
    );
    expect(await withValues({ enabled: false })).toEqual([]);
    await expect(withValues({ enable: true })).rejects.toThrow(/enable\b/);
  });

  it.each([
    ['runtimeEnforcer', 'base-runtimeenforcer-agent'],
    ['exec_guard', 'base-exec-guard-agent'],
    ['guard', 'base-guard-agent'],
  ])('gives valid names under the alias %s', async (alias, agent) => {
    const names = (await renderParent({ alias }, {})).map(({ metadata }) => metadata.name);
    expect(names).toContain(agent);
    expect(names.filter((name) => !/^[a-z\d][a-z\d.-]*$/.test(name))).toEqual([]);
  });

  it('marks the objects of a release of this chart itself, and no others', async () => {
    const isMarked = ({ metadata }: KubeObject) => metadata.annotations?.[ROOT_CHART_ANNOTATION] === 'true';
    const ofAdmission = (await render(CHART)).filter(({ apiVersion }) => apiVersion?.startsWith('admission'));
    expect(new Set(ofAdmission.map(isMarked))).toEqual(new Set([true]));
    expect((await renderParent({}, {})).filter(isMarked)).toEqual([]);
  });
});
