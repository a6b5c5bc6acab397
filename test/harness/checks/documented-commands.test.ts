import { existsSync, globSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { COMMANDS, helpText, readCommand } from '@runtime-enforcer/agent/commands/command';
import { parseImagesOptions } from '../../../tools/release/images/options.ts';
import { describe, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { SELECTORS, SUITES } from '../runner/suites.ts';
import { documentBlocks, typedCommands } from './document-blocks.ts';

/** A command in a code block, or inline code, and its document. */
interface Written {
  readonly at: string;
  readonly text: string;
  readonly kind: 'line' | 'phrase';
}

const DOCUMENTS = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  ...globSync('docs/**/*.md', { cwd: REPOSITORY }),
];
const WRITTEN = DOCUMENTS.flatMap((file) => writtenIn(file, read(file)));
const SOURCES = globSync('{test,agent,lib,tools}/**/*.{ts,sh}', {
  cwd: REPOSITORY,
  exclude: (path) => /(^|\/)(node_modules|build|dist)(\/|$)/.test(path),
});

/** Tests that run the commands of the pages that they name. */
const DOCUMENT_TESTS = [
  'test/cluster/chart/documents.chart.test.ts',
  'test/cluster/git/argo-cd.api.test.ts',
  'test/cluster/kubectl/manual.api.test.ts',
  'test/e2e/alerts/denial-guide.ts',
  'test/e2e/faults/pipeline.e2e.test.ts',
  'test/e2e/faults/quick-start.e2e.test.ts',
  'test/e2e/release/published.e2e.test.ts',
  'test/e2e/walk-through/conditions.e2e.test.ts',
  'test/e2e/walk-through/pages.e2e.test.ts',
  'test/e2e/walk-through/production.e2e.test.ts',
  'test/e2e/walk-through/team.e2e.test.ts',
  'test/e2e/walk-through/updates.e2e.test.ts',
  'test/features/first-policy.test.ts',
  'test/harness/checks/reference-examples.test.ts',
].map(read);

function read(file: string): string {
  return readFileSync(join(REPOSITORY, file), 'utf8');
}

function writtenIn(file: string, text: string): Written[] {
  const lines = documentBlocks(text).flatMap(typedCommands);
  const prose = text.replaceAll(/^ *```.*?^ *```/gms, '');
  const phrases = Array.from(prose.matchAll(/`([^`\n]+)`/g), ([, phrase = '']) => phrase);
  return [
    ...lines.map((line): Written => ({ at: file, text: line, kind: 'line' })),
    ...phrases.map((phrase): Written => ({ at: file, text: phrase, kind: 'phrase' })),
  ];
}

/** The words of a command, without leading variables, pipes and redirections. */
function wordsOf(text: string): string[] {
  const words = Array.from(text.matchAll(/(?:[^\s']|'[^']*')+/g), ([word]) => word.replaceAll("'", ''));
  const end = words.findIndex((word) => /^(\||>|&&|;)/.test(word));
  const own = end < 0 ? words : words.slice(0, end);
  const start = own.findIndex((word) => !/^[A-Z_]+=/.test(word));
  return start < 0 ? [] : own.slice(start);
}

/** The arguments of every command of the agent: as it is started from a checkout, by its name, and in a container. */
function agentCommands(): { readonly written: Written; readonly args: readonly string[] }[] {
  return WRITTEN.flatMap((written) => {
    const [program = '', ...rest] = wordsOf(written.text.replace(/^kubectl .* exec .* -- /, ''));
    const byFile = program === 'node' && /^(\$agent|.*\/agent\.mjs)$/.test(rest[0] ?? '');
    const byName = program === 'agent' || program === 'runtime-enforcer-agent';
    const args = byFile ? rest.slice(1) : byName ? rest : undefined;
    if (args === undefined || args.length === 0 || args[0] === 'COMMAND') return [];
    // Of alternatives such as `monitor|off`, use the first.
    return [{ written, args: args.map((word) => word.replace(/\|.*/, '')) }];
  });
}

describe('documented commands', () => {
  it('are run by a test, or have a comment with the reason why not', () => {
    const typed = DOCUMENTS.flatMap((file) =>
      documentBlocks(read(file))
        .filter(({ notRun }) => notRun === undefined)
        .flatMap((block) => typedCommands(block).map((command) => ({ file, command }))),
    );
    const isTested = (file: string): boolean =>
      DOCUMENT_TESTS.some((test) => test.includes(`${basename(file)}'`));
    const run = new Set(typed.filter(({ file }) => isTested(file)).map(({ command }) => command));
    expect(run.size).toBeGreaterThan(30);
    expect(typed.filter(({ command }) => !run.has(command))).toEqual([]);
  });

  it('are in sh or console blocks', () => {
    const others = DOCUMENTS.flatMap((file) => documentBlocks(read(file)))
      .filter((block) => typedCommands(block).length === 0)
      .map(({ text }) => text);
    expect(others.length).toBeGreaterThan(5);
    for (const text of others) expect(text).not.toMatch(/^ *(\$|(helm|kubectl|npm|node|agent) )/m);
  });

  it('name existing npm scripts, benchmarks and suites', () => {
    const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> };
    const benches = Array.from(
      read('test/bench/main.ts').matchAll(/(?:name|partOf): '([a-z-]+)'/g),
      ([, name]) => name,
    );
    const used = WRITTEN.flatMap(({ at, text }) => {
      const [program, verb, ...rest] = wordsOf(text);
      if (program !== 'npm' || verb === undefined || ['ci', 'install', 'pack', 'view'].includes(verb))
        return [];
      return [{ at, script: verb === 'run' ? rest[0] : verb, args: rest.slice(verb === 'run' ? 1 : 0) }];
    });
    expect(used.length).toBeGreaterThan(10);
    for (const { at, script, args } of used) {
      expect(Object.keys(scripts), at).toContain(script);
      const given = args.filter((word) => word !== '--');
      if (script === 'bench')
        for (const name of given) expect([...benches, 'all', 'NAME'], at).toContain(name);
      else if (script === 'test')
        for (const name of given) expect([...SELECTORS, 'SUITE', '--serial', '--help'], at).toContain(name);
      else if (script === 'test:release')
        for (const name of given)
          expect([...SUITES.map((suite) => suite.name), 'SUITE', '--table'], at).toContain(name);
      else if (script === 'test:unit' || script === 'test:watch')
        for (const path of given) expect(existsSync(join(REPOSITORY, path)), `${at}: ${path}`).toBe(true);
      else if (script === 'images')
        expect(
          () => parseImagesOptions(given.map((word) => word.replace(/.*REGISTRY.*/, 'r.example/a'))),
          at,
        ).not.toThrow();
      else if (script === 'release') expect(['--registry', undefined], at).toContain(given[0]);
      else if (script === 'demo:cluster') expect(['', '--no-shell'], at).toContain(given.join(' '));
      else expect(given, `${at}: npm run ${script ?? ''} takes no arguments`).toEqual([]);
    }
  });

  it('name existing test files', () => {
    const runs = WRITTEN.filter(({ text }) => text.startsWith('npx vitest run'));
    expect(runs.length).toBeGreaterThan(0);
    for (const { at, text } of runs) {
      const files = wordsOf(text).filter((word) => word.includes('/'));
      for (const file of files) expect(existsSync(join(REPOSITORY, file)), `${at}: ${file}`).toBe(true);
    }
    for (const { at, text } of WRITTEN) {
      const [, suite] = /RUNTIME_ENFORCER_SUITE=(\S+) npm test/.exec(text) ?? [];
      if (suite === undefined) continue;
      expect(
        globSync(`test/*/*/${suite}.{guest,e2e}.test.ts`, { cwd: REPOSITORY }),
        `${at}: ${suite}`,
      ).toHaveLength(1);
    }
  });

  it('name environment variables that the code reads', () => {
    const names = new Set(WRITTEN.flatMap(({ text }) => text.match(/\bRUNTIME_ENFORCER_[A-Z_]+/g) ?? []));
    const source = SOURCES.map(read).join('\n');
    expect(names.size).toBeGreaterThan(3);
    for (const name of names) expect(source.includes(`'${name}'`), name).toBe(true);
  });

  it('are accepted by the agent', () => {
    const commands = agentCommands();
    const names = new Set(commands.map(({ args }) => args[0]));
    for (const name of Object.keys(COMMANDS)) expect([...names], 'undocumented command').toContain(name);
    for (const { written, args } of commands) {
      // A phrase may be no more than the command's name.
      const isName = written.kind === 'phrase' && args.length === 1 && Object.hasOwn(COMMANDS, args[0] ?? '');
      if (isName) continue;
      expect(() => readCommand(args, {}), `${written.at}: ${written.text}`).not.toThrow();
    }
  });

  it('name existing agent options', () => {
    const helps = [helpText(), ...(Object.keys(COMMANDS) as (keyof typeof COMMANDS)[]).map(helpText)];
    const known = helps.flatMap((help) => Array.from(help.matchAll(/--([a-z-]+)/g), ([, name]) => name));
    const documented = WRITTEN.filter(({ at }) => /standalone|security|kernel/.test(at))
      .filter(({ text }) => text.startsWith('--'))
      .map(({ text }) => /^--([a-z-]+)/.exec(text)?.[1] ?? text);
    expect(documented.length).toBeGreaterThan(3);
    for (const name of documented) expect(known).toContain(name);
  });
});
