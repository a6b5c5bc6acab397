import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { BoundContainer } from '../base/bound-container.ts';
import type { FileChange } from './directory-scan.ts';
import { createFakeKernel, fakeReporting } from '../testing/fake-kernel.ts';
import { createPolicyApplier } from '../node/policy-applier.ts';
import { createPolicyLoader } from './policy-loader.ts';
import { createPolicyParser } from './policy-parser.ts';
import { createPolicySet } from './policy-set.ts';
import { createPolicyStore } from './policy-store.ts';

function yaml(name: string, mode = 'protect', path = '/usr/bin/ls'): string {
  return `apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata: { name: ${name}, namespace: shop }
spec:
  mode: ${mode}
  rulesByContainer: { main: { executables: { allowed: [${path}] } } }
`;
}

function content(file: string, text: string): FileChange {
  return { file, kind: 'content', content: new TextEncoder().encode(text) };
}

function createDataDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'policy-store-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

/** Starts a loader that finds these files. */
async function loaderOverFake(files: readonly FileChange[] = [], dataDirectory = createDataDirectory()) {
  const kernel = createFakeKernel();
  const reporting = fakeReporting();
  const boundLate: BoundContainer[] = [];
  const policies = createPolicySet();
  const store = createPolicyStore({
    dataDirectory,
    policyDirectory: '/policies',
    policiesOf: (file) => policies.inForceFor(file),
    log: reporting.log,
    failures: (place) => expect.fail(place),
  });
  onTestFinished(() => store.stop());
  const loader = createPolicyLoader({
    store,
    directory: '/policies',
    parser: createPolicyParser(),
    policies,
    ...reporting,
    applier: createPolicyApplier({
      ...reporting,
      table: kernel.table,
      binder: kernel.binder,
      onBoundLate: (container) => boundLate.push(container),
    }),
  });
  for (const file of files) await loader.load([file]);
  await loader.start();
  return { kernel, loader, store, policies, boundLate, ...reporting };
}

describe('policy files and the kernel', () => {
  it('loads and removes policies, and logs it', async () => {
    const { kernel, loader, lines } = await loaderOverFake();
    await loader.load([content('a.yaml', `${yaml('web')}---\n${yaml('db', 'monitor')}`)]);
    expect(kernel.table.states().size).toBe(2);
    await loader.load([{ file: 'a.yaml', kind: 'removed' }]);
    expect(kernel.removed).toEqual(['shop/web', 'shop/db']);
    expect(lines.map(({ message, fields }) => [message, fields['policy']])).toEqual([
      ['policy loaded', 'shop/web'],
      ['policy loaded', 'shop/db'],
      ['policy removed', 'shop/web'],
      ['policy removed', 'shop/db'],
    ]);
  });

  it('a broken edit keeps the last good policy and names file, line, column, field and what was expected', async () => {
    const { kernel, loader, policies, lines, counters } = await loaderOverFake();
    await loader.load([content('a.yaml', yaml('web'))]);
    await loader.load([content('a.yaml', yaml('web', 'blok'))]);
    expect(kernel.applied).toHaveLength(1);
    expect(policies.policy('shop/web')?.spec.mode).toBe('protect');
    expect(lines.at(-1)?.level).toBe('error');
    expect(lines.at(-1)?.fields['errors']).toEqual([
      expect.stringMatching(
        /^\/policies\/a\.yaml:5:9: spec\.mode: .*blok.*; expected one of monitor, protect/,
      ),
    ]);
    expect(counters.value('policy_files_broken')).toBe(1);
  });

  it('loads a policy with a wildcard in a path, and warns', async () => {
    const { loader, lines } = await loaderOverFake();
    await loader.load([content('a.yaml', yaml('web', 'protect', '/usr/bin/*'))]);
    expect(lines.map(({ level }) => level)).toEqual(['info', 'warn']);
    expect(lines[1]?.fields['problem']).toContain('/usr/bin/*');
  });

  it('keeps the policies of a file that cannot be read', async () => {
    const { kernel, loader, policies, counters } = await loaderOverFake();
    await loader.load([content('a.yaml', yaml('web'))]);
    await loader.load([{ file: 'a.yaml', kind: 'unreadable', problem: 'permission is denied' }]);
    expect(policies.policy('shop/web')).toBeDefined();
    expect(kernel.removed).toEqual([]);
    expect(counters.value('policy_files_unreadable')).toBe(1);
  });

  it('names both files that hold a policy', async () => {
    const { kernel, loader, lines } = await loaderOverFake();
    await loader.load([content('a.yaml', yaml('web'))]);
    await loader.load([content('b.yaml', yaml('web', 'monitor'))]);
    expect(kernel.applied).toHaveLength(1);
    expect(lines.at(-1)?.level).toBe('error');
    expect(lines.at(-1)?.fields).toEqual({
      policy: 'shop/web',
      file: '/policies/b.yaml',
      other: '/policies/a.yaml',
    });
  });

  it('reports a policy that fails to load, and continues with the others', async () => {
    const { kernel, loader, lines, counters } = await loaderOverFake();
    kernel.policyErrors.set('shop/web', 'the table is full; raise --capacity');
    await loader.load([content('a.yaml', yaml('web')), content('b.yaml', yaml('db'))]);
    const messages = lines.map(({ message, fields }) => [message, fields['policy'], fields['problem']]);
    expect(messages).toContainEqual(['policy failed', 'shop/web', 'the table is full; raise --capacity']);
    expect(messages).toContainEqual(['policy loaded', 'shop/db', undefined]);
    expect(counters.value('policies_failed')).toBe(1);
  });

  it('binds waiting containers and reports them as bound late', async () => {
    const { kernel, loader, boundLate } = await loaderOverFake();
    const labels = new Map([[POLICY_LABEL, 'web']]);
    const pod = {
      id: 'p',
      name: 'web-1',
      uid: 'u',
      namespace: 'shop',
      labels,
      annotations: new Map(),
      cgroupParent: '',
      runtimeHandler: '',
      pid: 1,
    };
    const container = {
      id: 'c1',
      podSandboxId: 'p',
      name: 'main',
      state: 'running' as const,
      labels: new Map(),
      annotations: new Map(),
      args: [],
      cgroupsPath: '/c1',
      pid: 2,
      image: '',
    };
    await kernel.binder.reconcile([pod], [container]);
    await loader.load([content('a.yaml', yaml('db'))]);
    expect(boundLate).toEqual([]);
    await loader.load([content('b.yaml', yaml('web'))]);
    expect(boundLate.map(({ containerId, state }) => [containerId, state])).toEqual([['c1', 'enforced']]);
  });

  it('survives an error of the kernel side', async () => {
    const { kernel, loader, lines } = await loaderOverFake();
    kernel.binder.policyChanged = () => Promise.reject(new Error('no such map'));
    await loader.load([content('a.yaml', yaml('web')), content('b.yaml', yaml('db'))]);
    expect(lines.filter(({ message }) => message === 'failed to update the policy')).toHaveLength(2);
  });
});

describe('policy files and a restart', () => {
  const version = (path: string): string => yaml('web', 'protect', path);
  const [one, two, three] = [version('/one'), version('/two'), version('/three')];
  const allowedIn = ({ policies }: Awaited<ReturnType<typeof loaderOverFake>>) =>
    policies.policy('shop/web')?.spec.rulesByContainer.get('main')?.executables.allowed[0];

  /** Each step is the content of the whole directory. */
  it.each<[string, Record<string, string>[], string | undefined]>([
    ['a second file', [{ b: one }, { a: two, b: one }], '/one'],
    ['an edit of either of two files', [{ b: one }, { a: two, b: one }, { a: two, b: three }], '/one'],
    ['two files from the start', [{ b: one, a: two }], '/two'],
    ['a resolved conflict', [{ b: one }, { a: two, b: one }, { a: two }], '/two'],
    ['a file that is replaced by two', [{ c: one }, { a: two, b: three }], '/one'],
    ['an empty file', [{ a: one }, { a: '' }], '/one'],
    ['a broken file', [{ a: one }, { a: two }, { a: 'spec: [' }], '/two'],
    [
      'a conflict that leaves a broken file',
      [{ a: one }, { a: one, b: two }, { a: one, b: '[' }, { b: '[' }],
      '/one',
    ],
    ['a deleted file that returns empty', [{ a: one }, {}, { a: '' }], undefined],
  ])('%s gives the same policy with and without restarts', async (_title, steps, expected) => {
    const running = await loaderOverFake();
    const dataDirectory = createDataDirectory();
    let before: Record<string, string> = {};
    for (const step of steps) {
      const files = Object.entries(step).map(([file, text]) => content(file, text));
      const removed = Object.keys(before).filter((file) => !(file in step));
      const changed = files.filter(({ file }) => step[file] !== before[file]);
      await running.loader.load([...changed, ...removed.map((file) => ({ file, kind: 'removed' }) as const)]);
      const restarted = await loaderOverFake(files, dataDirectory);
      await restarted.store.stop();
      expect(allowedIn(restarted)).toBe(allowedIn(running));
      expect(restarted.loader.rejectedFiles()).toEqual(running.loader.rejectedFiles());
      before = step;
    }
    expect(allowedIn(running)).toBe(expected);
  });

  it('reports rejected files for the status', async () => {
    const { loader } = await loaderOverFake([content('a', one), content('b', two), content('c', yaml('db'))]);
    await loader.load([content('c', '')]);
    const [empty, ...conflicting] = loader.rejectedFiles();
    expect(empty?.problem).toMatch(/holds no document.*last good version of shop\/db stays in force/);
    expect(conflicting.map(({ file }) => file)).toEqual(['a', 'b']);
  });
});

describe('large policy files', () => {
  it('are parsed in a thread with the same result, without blocking the event loop', async () => {
    const parser = createPolicyParser();
    const paths = Array.from({ length: 1000 }, (_, index) => `/usr/bin/program-${index}`).join(', ');
    const text = Array.from({ length: 20 }, (_, index) => yaml(`web-${index}`, 'protect', paths)).join(
      '---\n',
    );
    let turns = 0;
    const ticking = setInterval(() => turns++, 5);
    const source = { file: 'a.yaml', content: new TextEncoder().encode(text) };
    const parsed = await parser.parse(source);
    clearInterval(ticking);
    await parser.stop();
    expect(parsed.ok && parsed.values.length).toBe(20);
    const rules = parsed.ok && parsed.values[19]?.spec.rulesByContainer.get('main');
    expect(rules && rules.executables.allowed.length).toBe(1000);
    expect(turns).toBeGreaterThan(10);
  });

  it('are parsed one at a time', async () => {
    const parser = createPolicyParser();
    const paths = Array.from({ length: 900 }, (_, index) => `/usr/bin/program-${index}`).join(', ');
    const parse = async (name: string): Promise<string | undefined> => {
      const content = new TextEncoder().encode(yaml(name, 'protect', paths));
      const parsed = await parser.parse({ file: name, content });
      return parsed.ok ? parsed.values[0]?.metadata.name : undefined;
    };
    const names = await Promise.all(['a', 'b', 'c'].map(parse));
    names.push(await parse('d'));
    await parser.stop();
    expect(names).toEqual(['a', 'b', 'c', 'd']);
  });

  it('report the position of an error', async () => {
    const parser = createPolicyParser();
    const text = yaml('web', 'protect', `${'/usr/bin/program, '.repeat(1)}${'/p, '.repeat(3000)}relative`);
    const parsed = await parser.parse({ file: 'a.yaml', content: new TextEncoder().encode(text) });
    await parser.stop();
    expect(parsed.ok).toBe(false);
    expect(!parsed.ok && parsed.errors[0]).toMatchObject({ file: 'a.yaml', line: 6 });
  });
});
