// Flux's `postBuild.substitute` replaces each `${NAME}` in a manifest, and turns `$$` into `$`. These tests check that
// the chart contains neither, except in an object that opts out. The suite `git` gives the same objects to Flux itself.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { CHART } from '../../../tools/host/repository.ts';
import { VALUES_OF_EVERY_OBJECT } from '../../harness/chart/every-object.ts';
import { renderChart, type RenderedObject } from '../../harness/chart/render-chart.ts';

const SUBSTITUTED = /\$[{$]/;
const OPT_OUT = 'kustomize.toolkit.fluxcd.io/substitute';

let rendered: RenderedObject[];
beforeAll(async () => {
  rendered = (await Promise.all(VALUES_OF_EVERY_OBJECT.map((values) => renderChart({ values })))).flat();
});

function namesOf(objects: readonly RenderedObject[]): string[] {
  return [...new Set(objects.map(({ object }) => `${object.kind ?? ''} ${object.metadata.name}`))];
}

it('renders every template, and every kind that a template names', () => {
  const templates = globSync('templates/**/*.yaml', { cwd: CHART });
  // The objects of this template are the user's own.
  for (const template of templates.filter((each) => each !== 'templates/extra-objects.yaml')) {
    const kinds = rendered.filter((each) => each.template === template).map(({ object }) => object.kind);
    const named = readFileSync(join(CHART, template), 'utf8').match(/(?<=^kind: )(?!List$)\w+$/gm) ?? [];
    expect(kinds, template).not.toEqual([]);
    expect(kinds, template).toEqual(expect.arrayContaining(named));
  }
});

it("has text that Flux would change only in the collector's configuration, which alone opts out", () => {
  const changed = rendered.filter(({ object }) => SUBSTITUTED.test(JSON.stringify(object)));
  const optedOut = rendered.filter(({ object }) => object.metadata.annotations?.[OPT_OUT] === 'disabled');
  expect(namesOf(changed)).toEqual(['ConfigMap runtime-enforcer-otel-collector']);
  expect(optedOut).toEqual(changed);
});

it('has no such text in the branches of a template that only other values reach', () => {
  const sources = globSync('{templates,files}/**/*.{yaml,tpl,json}', { cwd: CHART });
  const changed = sources.filter((source) => SUBSTITUTED.test(readFileSync(join(CHART, source), 'utf8')));
  expect(changed).toEqual(['files/otel-collector.yaml']);
});
