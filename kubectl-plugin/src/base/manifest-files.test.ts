import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { afterAll, describe, expect, it } from 'vitest';
import { toPlainText } from './line.ts';
import { policiesFromFile } from '../cluster/policy-file.ts';
import { runCapped } from '../testing/capped-plugin.ts';
import { MIB } from './input-file.ts';
import { readManifests } from './manifest-files.ts';

const directory = mkdtempSync(join(tmpdir(), 'runtime-enforcer-manifests-'));
afterAll(() => rmSync(directory, { recursive: true }));

function write(name: string, text: string): string {
  const file = join(directory, name);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  return file;
}

const policy = (name: string, mode = 'protect') => ({
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name },
  spec: { mode, rulesByContainer: { app: { executables: { allowed: ['/bin/"}{'] } } } },
});
const SERVICE = 'apiVersion: v1\nkind: Service\nmetadata: {name: a, name: b}\n';

async function readPolicies(path: string) {
  const notes: string[] = [];
  const policies = await policiesFromFile(path, { note: (line) => void notes.push(toPlainText(line)) });
  return { names: policies.map((each) => each.policy.metadata.name), notes };
}

describe('what kubectl apply accepts', () => {
  it.each([
    ['JSON objects without a separator', JSON.stringify(policy('a')) + JSON.stringify(policy('b'))],
    [
      'indented JSON objects',
      ['a', 'b'].map((name) => `${JSON.stringify(policy(name), null, 2)}\r\n`).join(''),
    ],
    [
      'YAML files with byte order marks, joined with ---',
      ['a', 'b'].map((name) => `\ufeff${yamlText(policy(name))}`).join('---\n'),
    ],
    [
      'YAML files that start with a byte order mark and ---',
      ['a', 'b'].map((name) => `\ufeff---\r\n${yamlText(policy(name))}`).join(''),
    ],
    [
      'JSON files with byte order marks',
      ['a', 'b'].map((name) => `\ufeff${JSON.stringify(policy(name))}`).join(''),
    ],
    [
      'a version directive',
      ['a', 'b'].map((name) => `%YAML 1.2\n---\n${yamlText(policy(name))}...\n`).join(''),
    ],
    [
      'empty metadata',
      ['a', 'b']
        .map((name) =>
          yamlText(policy(name)).replace('spec:', '  labels:\n  annotations:\n  namespace: ""\nspec:'),
        )
        .join('---\n'),
    ],
  ])('reads %s', async (_, text) => {
    expect((await readPolicies(write('two.yaml', text))).names).toEqual(['a', 'b']);
  });

  it('reads the policies of rendered Helm output, and reports the other objects', async () => {
    const text = ['', SERVICE, yamlText(policy('a')), '']
      .map((each) => `---\n# Source: t.yaml\n${each}`)
      .join('');
    const { names, notes } = await readPolicies(write('helm.yaml', text));
    expect(names).toEqual(['a']);
    expect(notes).toContain('skipped 1 object of other kinds than WorkloadPolicy');
  });

  it('reads the policies of an export that has a cluster policy, and warns of that one', async () => {
    const clusterWide = yamlText({ ...policy('images'), kind: 'ClusterWorkloadPolicy', spec: {} });
    const { names, notes } = await readPolicies(
      write('export.yaml', `${clusterWide}---\n${yamlText(policy('a'))}`),
    );
    expect(names).toEqual(['a']);
    expect(notes).toContainEqual(
      expect.stringContaining('ClusterWorkloadPolicy "images" is ignored by this command'),
    );
    await expect(readPolicies(write('export.yaml', `${SERVICE}---\n${clusterWide}`))).rejects.toThrow(
      'does not read a ClusterWorkloadPolicy',
    );
  });

  it.each([
    ['WorkloadPolicy', 'Workloadpolicies', ':6:7: kind: "Workloadpolicies" is not known'],
    [API_VERSION, 'v1', ':5:13: apiVersion: "v1" is not known'],
    ['kind', 'Kind', ':5:1: kind: the field is missing'],
  ])('does not skip a policy with a mistyped %s', async (right, wrong, message) => {
    const text = `${SERVICE}---\n${yamlText(policy('a')).replace(right, wrong)}---\n${yamlText(policy('b'))}`;
    await expect(readPolicies(write('typo.yaml', text))).rejects.toThrow(message);
  });

  it.each(['', 'a: 1\na: 2\n'])('reads a number with a leading zero as octal, after %j', async (start) => {
    const [volume] = await readManifests([write('mode.yaml', `${start}defaultMode: 0444\ntext: "0444"`)]);
    expect(volume?.data).toMatchObject({ defaultMode: 292, text: '0444' });
  });

  it.each([
    ['a byte order mark after ---', '---\n\ufeffkind: Pod\nargs: [a]\n'],
    ['a bracket that is indented like its key', 'kind: Pod\nargs: [\n  a\n]\n'],
    ['braces without quotation marks', '{kind: Pod, args: [a]}'],
    ['JSON with a trailing comma', '{"kind": "Pod", "args": ["a",]}'],
    ['JSON with values that a template left empty', '{"kind": "Pod", "a": , "args": ["a"], "b":\n}'],
    ['JSON with a comment of YAML', '{"kind": "Pod", # web\n"args": ["a"]}'],
    ['JSON with an octal number', '{"kind": "Pod", "args": ["a"], "mode": 0444}'],
    ['unknown tags', 'kind: !a Pod\nargs: !b [a]\nc: !c {}\nd: !!binary aGk=\ne: !e\n'],
    ['aliases and merge keys', 'x: &x {args: [&a a]}\n<<: *x\ny: *a\nkind: Pod\n'],
    ['no-break spaces', 'kind:\u00a0Pod\nargs:\n\u00a0\u00a0-\u00a0a\n'],
    ['a control character', 'kind: Pod\nargs: [a]\nnote: |\n  \u001b[1m\n'],
  ])('reads an object of another kind with %s', async (_, text) => {
    expect(await readManifests([write('pod.yaml', text)])).toMatchObject([
      { kind: 'Pod', data: { args: ['a'] } },
    ]);
  });

  it('says how to write a single dash in the arguments of a workload', async () => {
    const read = async (dash: string) =>
      await readManifests([write('pod.yaml', `kind: Pod\nargs: [--access-logfile, ${dash}]\n`)]);
    await expect(read('-')).rejects.toThrow(/pod\.yaml:2:26: .*write a single - as "-"/);
    expect(await read('"-"')).toMatchObject([{ data: { args: ['--access-logfile', '-'] } }]);
  });

  it('reads yes and no as kubectl does', async () => {
    const [manifest] = await readManifests([write('yes.yaml', 'a: [yes, On, N, OFF, "yes", yEs, none]')]);
    expect(manifest?.data).toEqual({ a: [true, true, false, false, 'yes', 'yEs', 'none'] });
  });

  it('reads the values after explicit tags as kubectl does', async () => {
    const text =
      'a: [!!bool yes, !!bool "off", !!bool true, !!null "", !!int 1_000, !!int "0444", true, ~, 7]';
    const [manifest] = await readManifests([write('tags.yaml', text)]);
    expect(manifest?.data).toEqual({ a: [true, false, true, null, 1000, 292, true, null, 7] });
    await expect(readManifests([write('tags.yaml', 'a: !!bool maybe')])).rejects.toThrow('tags.yaml:1:');
  });

  it('keeps U+FEFF, U+FFFD and an emoji inside a value', async () => {
    const [manifest] = await readManifests([write('value.yaml', 'a: "\ufeff\ufffd🙂"')]);
    expect(manifest?.data).toEqual({ a: '\ufeff\ufffd🙂' });
  });

  it('reads a directory without its subdirectories', async () => {
    write('dir/b.JSON', JSON.stringify(policy('b')));
    write('dir/a.yml', yamlText(policy('a')));
    write('dir/README.md', 'a: [');
    write('dir/sub.yaml/deep/c.yaml', yamlText(policy('c')));
    expect((await readPolicies(join(directory, 'dir'))).names).toEqual(['a', 'b']);
    await expect(readPolicies(join(directory, 'dir/sub.yaml'))).rejects.toThrow(
      'has no .yaml, .yml or .json file',
    );
    write('dir/c.yaml', yamlText(policy('a')));
    await expect(readPolicies(join(directory, 'dir'))).rejects.toThrow(
      /c\.yaml:4:9: .* already defined in line 4 of .*a\.yml/,
    );
  });

  it.each([
    [`\`\`\`yaml\n${SERVICE}\`\`\`\n`, 'which belong to Markdown'],
    [`// web\n${JSON.stringify(policy('a'), null, 2)}`, 'JSON has no comments'],
    ['kind: Pod\nimage: {{ .Values.image }}\n', 'pasted:2:9: the key is not text'],
    ['{"kind": "Pod"\n"a": 1}', 'pasted:2:1: '],
  ])('names the cause of the syntax error in %j', async (text, message) => {
    await expect(readManifests([write('pasted', text)])).rejects.toThrow(message);
  });

  it('locates an error in the second JSON object of a line', async () => {
    const text = `\n${JSON.stringify(policy('a'))} ${JSON.stringify(policy('b', 'block'))}`;
    await expect(readPolicies(write('line.json', text))).rejects.toThrow(
      `line.json:2:${text.indexOf('"block"')}: spec.mode`,
    );
  });
});

describe('limits', () => {
  const filler = { apiVersion: 'v1', kind: 'ConfigMap', data: { items: 'x'.repeat(MIB) } };
  const list = {
    apiVersion: 'v1',
    items: [...Array.from({ length: 9 }, () => filler), policy('a', 'block')],
    kind: 'List',
  };
  const json = JSON.stringify(list, null, 4);

  it.each([
    ['JSON', json],
    ['YAML', yamlText(list).replaceAll(/^ {2}/gm, '')],
  ])('reads a large List in %s item by item', async (_, text) => {
    const file = write('large', text);
    expect(await readManifests([file])).toHaveLength(10);
    const line = text.slice(0, text.indexOf('block')).split('\n').length;
    await expect(readPolicies(file)).rejects.toThrow(new RegExp(`large:${line}:\\d+: spec.mode`));
  });

  it('reads a JSON string with millions of escapes', async () => {
    const data = { a: '\n'.repeat(4e6) };
    const [manifest] = await readManifests([write('escapes.json', JSON.stringify(data))]);
    expect(manifest?.data).toEqual(data);
  });

  const aliases = Array.from({ length: 30 }, (_, n) => `a${n + 1}: &a${n + 1} [*a${n}, *a${n}, *a${n}]\n`);
  it.each([
    ['in:1:1: the JSON object is truncated', () => json.slice(0, -100)],
    ['in:1:1: the document is too large; expected at most 8 MiB', () => json.replace('"List"', '"Other"')],
    ['in:1:1: the document has too many values; expected at most 600000', () => `a: [${'0,'.repeat(MIB)}]`],
    [
      'in:1: the nesting is too deep; expected at most 200',
      () => `{"a":${'['.repeat(1e5)}${']'.repeat(1e5)}}`,
    ],
    ['in:1: the nesting is too deep; expected at most 200 levels', () => `${'- '.repeat(10_000)}a\nb: c\n`],
    ['in at most 1500000 tokens', () => `a: ${'!a &b '.repeat(400_000)}`],
    ['in:1: the nesting is too deep', () => '&a {kind: List, items: [*a]}'],
    ['the aliases expand too much', () => `a0: &a0 [x]\n${aliases.join('')}`],
    [
      'in: the input exceeds the limit of 500000 objects',
      () => `{"kind":"List","items":[${'{},'.repeat(MIB)}{}]}`,
    ],
  ])('refuses: %s', async (message, text) => {
    await expect(readManifests([write('in', text())])).rejects.toThrow(message);
  });

  it(
    'does not read a large file, and an endless one only up to the limit',
    { timeout: 120_000 },
    async () => {
      const sparse = write('sparse.json', '');
      truncateSync(sparse, 4096 * MIB);
      for (const file of [sparse, '/dev/zero']) {
        expect(await runCapped(['check', '-f', file], { memoryMib: 500, cpuSeconds: 20 })).toEqual({
          code: 1,
          output: `error: "${file}" is larger than the limit of 256 MiB\n`,
        });
      }
    },
  );

  it("reads kubectl's JSON of a large cluster in ten times its size", { timeout: 120_000 }, async () => {
    const env = Array.from({ length: 20 }, (_, index) => ({
      name: `VARIABLE_${index}`,
      value: `Grüße €${index}`,
    }));
    const pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'a' },
      spec: { containers: [{ name: 'a', image: 'a', env }] },
    };
    const items = `${JSON.stringify(pod, null, 4)},\n`;
    const text = `{"items": [\n${items.repeat(1e8 / items.length)}${JSON.stringify(policy('a', 'block'))}], "kind": "List"}`;
    const { code, output } = await runCapped(['check', '-f', write('cluster.json', text)], {
      memoryMib: 900,
      cpuSeconds: 60,
    });
    expect([code, output]).toEqual([1, expect.stringContaining('spec.mode: "block" is not known')]);
  });
});
