import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runHostCommand } from '../../host/host-command.ts';
import { AGENT } from './agent-program.ts';
import { bundleProgram } from './program-bundle.ts';

let root: string;
const file = (name: string, bundle = 'first'): string => join(root, bundle, name);
const VARIABLES = Object.entries(AGENT.environment ?? {}).map((each) => each.join('='));
const runNode = async (...args: readonly string[]): Promise<string> =>
  (await runHostCommand(['env', ...VARIABLES, process.execPath, ...(AGENT.nodeFlags ?? []), ...args])).trim();

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'script-bundle-'));
  for (const bundle of ['first', 'second'])
    await bundleProgram({ ...AGENT, builtFiles: [] }, join(root, bundle));
}, 60_000);

afterAll(async () => await rm(root, { recursive: true }));

it('writes the same code cache in every directory', async () => {
  const cache = await readFile(file('agent.cache'));
  expect(cache.equals(await readFile(file('agent.cache', 'second')))).toBe(true);
});

it("writes a code cache that V8 accepts with the agent's flags, and rejects with others", async () => {
  const loader = JSON.stringify(join(import.meta.dirname, 'script-loader.ts'));
  const script = `require(${loader}).loadScript(process.argv[1]).script.cachedDataRejected`;
  const args = ['-p', script, pathToFileURL(file('agent.mjs')).href];
  expect(await runNode(...args)).toBe('false');
  expect(await runNode('--no-use-osr', ...args)).toBe('true');
});

it('runs with a truncated, foreign or missing code cache', async () => {
  const path = file('agent.cache', 'second');
  const cache = await readFile(file('agent.cache'));
  for (const content of [cache.subarray(0, cache.length / 2), cache.toReversed(), '', undefined]) {
    await (content === undefined ? rm(path) : writeFile(path, content));
    expect(await runNode(file('agent.mjs', 'second'), '--version')).toBe(PRODUCT_VERSION);
  }
}, 30_000);

it('keeps rarely used modules in files that load on their own', async () => {
  const source = await readFile(file('agent.cjs'), 'utf8');
  const required = new Set(source.match(/(?<=require\("\.\/)[\w-]+\.cjs/g));
  const written = (await readdir(file(''))).filter((name) => name.endsWith('.cjs') && name !== 'agent.cjs');
  expect(written).toEqual(expect.arrayContaining([...required]));
  expect([...required]).toEqual(
    expect.arrayContaining(['yaml.cjs', 'unbash.cjs', 'placeholder-pair.cjs', 'llhttp-wasm.cjs']),
  );
  const script = `
    for (const path of process.argv.slice(1)) require(path);
    require(${JSON.stringify(file('placeholder-pair.cjs'))}).createPlaceholderPair(new Date()).then(() => console.log('created'));
  `;
  expect(await runNode('-e', script, ...written.map((name) => file(name)))).toBe('created');
});
