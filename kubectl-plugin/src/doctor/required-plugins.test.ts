import { describe, expect, it } from 'vitest';
import { pluginRequirement, REQUIRED_PLUGINS_ANNOTATION as KEY } from './required-plugins.ts';

const pluginsOf = (value: string) => pluginRequirement(new Map([[KEY, value]]), 'app')?.plugins;

describe('the plugins that a container requires', () => {
  // The results of NRI 0.12.5's default validator for the same texts.
  it.each<[string, readonly string[] | undefined]>([
    ['["a", "b"]', ['a', 'b']],
    ["[a, 'b'] # for the shop", ['a', 'b']],
    ['[a,\n b, # both\n]', ['a', 'b']],
    ['- a\n- "b" # for the shop\n', ['a', 'b']],
    ['# for the shop\r\n  - a\r\n  - b\r\n', ['a', 'b']],
    ['---\n- a', ['a']],
    ['[a]\n---\n[b]', ['a']],
    ['[a, 1, true, ~]', ['a', '1', 'true']],
    ['', []],
    ['# none', []],
    ['null', []],
    ['[]', []],
    ['a', undefined],
    ['a: b', undefined],
    ['- [a]', undefined],
    ['[a: b]', undefined],
    ['[a', undefined],
  ])('are read as the runtime reads them: %j', (value, plugins) => {
    expect(pluginsOf(value)).toEqual(plugins);
  });

  it('are unknown for a deeply nested or overlong list', () => {
    expect(pluginsOf('['.repeat(9_000))).toBeUndefined();
    expect(pluginsOf('['.repeat(200_000))).toBeUndefined();
  });

  it('come from the most specific annotation alone', () => {
    const annotations = new Map([
      [KEY, '[a]'],
      [`${KEY}/pod`, '[b]'],
      [`${KEY}/container.app`, '[]'],
    ]);
    expect(pluginRequirement(annotations, 'app')).toEqual({
      annotation: `${KEY}/container.app`,
      plugins: [],
    });
    expect(pluginRequirement(annotations, 'db')).toEqual({ annotation: `${KEY}/pod`, plugins: ['b'] });
    annotations.delete(`${KEY}/pod`);
    expect(pluginRequirement(annotations, 'db')).toEqual({ annotation: KEY, plugins: ['a'] });
    expect(pluginRequirement(new Map(), 'db')).toBeUndefined();
  });
});
