import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PluginError } from '../base/plugin-error.ts';
import { readKubeconfig } from './kubeconfig.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'kubeconfig-'));
  await write('first', {
    'current-context': 'a',
    contexts: [{ name: 'a', context: { cluster: 'c', user: 'u' } }],
    clusters: [{ name: 'c', cluster: { server: 'https://first', 'certificate-authority': 'ca.crt' } }],
    users: [
      { name: 'u', user: { tokenFile: 'token', as: 'b', 'as-groups': ['g'], 'as-user-extra': { k: ['v'] } } },
      { name: 'e', user: { exec: { command: './login', apiVersion: 'v1' } } },
    ],
  });
  await write('second', {
    'current-context': 'z',
    clusters: [
      { name: 'c', cluster: { server: 'https://second' } },
      { name: 'd', cluster: { server: 'https://d' } },
    ],
  });
  await writeFile(join(directory, 'broken'), 'a: [');
  await writeFile(join(directory, 'empty'), '');
});
afterAll(async () => await rm(directory, { recursive: true }));

const write = async (name: string, config: object) =>
  await writeFile(join(directory, name), JSON.stringify(config));
const read = (...names: readonly string[]) =>
  readKubeconfig(undefined, { KUBECONFIG: names.map((name) => join(directory, name)).join(':') });

describe('readKubeconfig', () => {
  it('reads UTF-16, which a redirection in Windows PowerShell writes', async () => {
    await writeFile(join(directory, 'wide'), '\ufeffcurrent-context: a\r\n', 'utf16le');
    expect(read('wide').currentContext).toBe('a');
  });

  it('takes the last of two equal keys, as kubectl does', async () => {
    await writeFile(join(directory, 'twice'), 'users:\n- name: u\n  user:\n    token: old\n    token: new\n');
    expect(read('twice').users).toMatchObject([{ user: { name: 'u', token: 'new' } }]);
  });

  it('expands merge keys', async () => {
    const contexts = [
      '- {name: a, context: &shop {cluster: c, user: u, namespace: shop}}',
      '- {name: b, context: {<<: *shop, user: admin}}',
    ];
    await writeFile(join(directory, 'merged'), `contexts:\n${contexts.join('\n')}\n`);
    expect(read('merged').contexts[1]).toEqual({ name: 'b', cluster: 'c', user: 'admin', namespace: 'shop' });
  });

  it.each([
    ['yes', true],
    ['true', true],
    ['no', false],
    ['"yes"', false],
  ])('reads insecure-skip-tls-verify: %s as %s', async (value, skipTLSVerify) => {
    const text = `clusters:\n- {name: c, cluster: {insecure-skip-tls-verify: ${value}}}\n`;
    await writeFile(join(directory, 'insecure'), text);
    expect(read('insecure').clusters).toMatchObject([{ skipTLSVerify }]);
  });

  it('prefers the first file and skips missing files', () => {
    const config = read('missing', 'first', 'second');
    expect(config.currentContext).toBe('a');
    expect(config.clusters.map(({ name, server }) => [name, server])).toEqual([
      ['c', 'https://first'],
      ['d', 'https://d'],
    ]);
    expect(config.files).toHaveLength(2);
  });

  it('resolves paths relative to the file', () => {
    const { clusters, users } = read('first');
    expect(clusters[0]?.caFile).toBe(join(directory, 'ca.crt'));
    expect(JSON.stringify(users[0]?.user)).toContain(join(directory, 'token'));
    expect(JSON.stringify(users[1]?.user)).toContain(join(directory, 'login'));
  });

  it('reads impersonation settings', () => {
    expect(read('first').users[0]?.impersonation).toEqual({
      user: 'b',
      groups: ['g'],
      extra: new Map([['k', ['v']]]),
    });
  });

  it('names the file that cannot be read', () => {
    expect(() => read('broken')).toThrow(PluginError);
    expect(() => read('broken')).toThrow('broken');
    expect(() => readKubeconfig(join(directory, 'missing'), {})).toThrow('cannot be read (ENOENT)');
    const deep = join(directory, 'folder/'.repeat(20), 'missing');
    expect(() => readKubeconfig(deep, {})).toThrow(`"${deep}"`);
    expect(read('empty').clusters).toEqual([]);
    expect(readKubeconfig(undefined, { HOME: directory }).files).toEqual([]);
  });
});
