import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { Ajv } from 'ajv';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { STACK_VALUES } from '../../harness/telemetry/prometheus-stack.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { CHART } from '../../../tools/host/repository.ts';
import { VALUE_CASES } from './value-cases.ts';

/** Values that have no direct effect, or that another test covers. */
const SHOWN_ELSEWHERE: ReadonlySet<string> = new Set([
  'enabled',
  'telemetry.legacyAttributes',
  'monitoring.runbookUrl',
  'monitoring.dashboard.enabled',
  'monitoring.dashboard.labels',
  'monitoring.dashboard.annotations',
]);

interface SchemaNode {
  readonly description?: string;
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, SchemaNode>>;
  readonly additionalProperties?: boolean | SchemaNode;
  readonly $ref?: string;
}

interface Schema extends SchemaNode {
  readonly $defs: Readonly<Record<string, SchemaNode>>;
}

let schema: Schema;
let values: Record<string, unknown>;
beforeAll(async () => {
  schema = JSON.parse(await readFile(join(CHART, 'values.schema.json'), 'utf8')) as Schema;
  values = parse(await readFile(join(CHART, 'values.yaml'), 'utf8')) as Record<string, unknown>;
});

/** Every group of values, by its path. */
function* groups(
  node: SchemaNode,
  path: readonly string[],
): Generator<readonly [readonly string[], SchemaNode]> {
  if (node.properties === undefined) return;
  yield [path, node];
  for (const [key, property] of Object.entries(node.properties)) yield* groups(property, [...path, key]);
}

/** The paths of schema objects that accept arbitrary keys. */
function* openObjects(node: unknown, path = ''): Generator<string> {
  if (typeof node !== 'object' || node === null) return;
  const { type, additionalProperties = true } = node as SchemaNode;
  if (type === 'object' && additionalProperties === true) yield path;
  for (const [key, inner] of Object.entries(node)) yield* openObjects(inner, `${path}/${key}`);
}

/** A copy of the values with one more key at a path. */
function withUnknownKey(path: readonly string[]): object {
  const copy = structuredClone(values);
  let place = copy;
  for (const key of path) {
    const next = place[key];
    const inner = isJsonObject(next) ? next : {};
    place[key] = inner;
    place = inner;
  }
  place['unknownKey'] = 'x';
  return copy;
}

describe('values.schema.json', () => {
  it('accepts the defaults and rejects unknown keys at every level', () => {
    const judge = new Ajv({ strict: false, allErrors: true }).compile(schema);
    expect(judge(values), JSON.stringify(judge.errors)).toBe(true);
    const paths = [...groups(schema, [])].map(([path]) => path);
    expect(paths.length).toBeGreaterThan(25);
    for (const path of paths) expect(judge(withUnknownKey(path)), path.join('.')).toBe(path[0] === 'global');
  });

  it('restricts the keys of every object except global values, and what the collector or the API server validates', () => {
    expect([...openObjects(schema)]).toEqual([
      '/properties/global',
      '/properties/telemetry/properties/defaultCollector/properties/exporters/additionalProperties',
      '/$defs/objects/items',
    ]);
  });

  it('is enforced by helm', async () => {
    await expect(renderChart({ values: { agent: { unknownKey: 1 } } })).rejects.toThrow(/unknownKey/);
    await expect(renderChart({ values: { telemetry: { unknownKey: 1 } } })).rejects.toThrow(/unknownKey/);
  });

  it('declares and describes every value', () => {
    for (const [path, node] of groups(schema, []))
      for (const [key, property] of Object.entries(node.properties ?? {}))
        expect(property.description?.length ?? 0, [...path, key].join('.')).toBeGreaterThan(5);
    for (const [path, node] of groups(schema, [])) {
      const known = Object.keys(node.properties ?? {});
      const given = path.reduce<unknown>(
        (place, key) => (isJsonObject(place) ? place[key] : undefined),
        values,
      );
      for (const key of isJsonObject(given) ? Object.keys(given) : []) expect(known).toContain(key);
    }
  });
});

/** Whether a value is set at the path. */
function hasPath(place: unknown, [key, ...rest]: readonly string[]): boolean {
  return key === undefined || (isJsonObject(place) && key in place && hasPath(place[key], rest));
}

it('every value has a test case for its effect', () => {
  const leaves = [...groups(schema, [])].flatMap(([path, node]) =>
    Object.entries(node.properties ?? {}).flatMap(([key, property]) =>
      property.properties === undefined ? [[...path, key]] : [],
    ),
  );
  const isShown = (path: readonly string[]): boolean => {
    const leaf = path.join('.');
    return VALUE_CASES.some(([title, given]) => {
      const names = title.split(' and ').map((each) => each.split(/:|,| by /)[0] ?? '');
      return names.some((name) => `${leaf}.`.startsWith(`${name}.`)) && hasPath(given, path);
    });
  };
  const hidden = leaves.filter((path) => !isShown(path)).map((path) => path.join('.'));
  expect(hidden.toSorted()).toEqual([...SHOWN_ELSEWHERE].toSorted());
});

describe('the chart', () => {
  it('passes helm lint', async () => {
    const helm = await helmBinary();
    for (const kube of ['1.31.14', '1.34.4', '1.36.3']) {
      const output = await runHostCommand([helm, 'lint', '--strict', '--kube-version', kube, CHART]);
      expect(output).toContain('0 chart(s) failed');
    }
    const flags = [
      '--strict',
      '--kube-version=1.36.3',
      '--set=flowControl.enabled=true',
      `--values=${STACK_VALUES}`,
    ];
    expect(await runHostCommand([helm, 'lint', ...flags, CHART])).toContain('0 chart(s) failed');
  });
});
