import { Help } from 'commander';
import { describe, expect, it } from 'vitest';
import { Printer } from '../base/line.ts';
import { longFlagOf } from '../base/option-spec.ts';
import { createScreen } from '../base/terminal.ts';
import type { CommandContext } from '../cluster/command-context.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import type { CommandSpec } from './command-spec.ts';
import { runProgram } from './program.ts';
import { ROOT } from './root-command.ts';
import { EVERYDAY } from './tiers.ts';

function listCommands({ subcommands = [] }: CommandSpec, parent = ''): [string, CommandSpec][] {
  return subcommands.flatMap((spec) => {
    const path = `${parent} ${spec.name}`.trim();
    return [[path, spec], ...listCommands(spec, path)];
  });
}

const COMMANDS = listCommands(ROOT);
const EVERYDAY_COMMANDS = COMMANDS.filter(([path]) =>
  EVERYDAY.some((name) => `${path} `.startsWith(`${name} `)),
);

async function helpOf(path: string): Promise<string> {
  return (await createFakeCluster().run(`${path} --help`)).stdout;
}

/** The long flags under a heading of the help. */
function flagsUnder(heading: string, help: string): string[] {
  const section = help.split('\n\n').find((each) => each.startsWith(`${heading}:\n`)) ?? '';
  return Array.from(section.matchAll(/^ {2}(?:-\w, )?(--[a-z-]+)/gm), ([, flag = '']) => flag);
}

/** The arguments that a shell passes for an example. */
function toArguments(example: string): string[] {
  const [command = ''] = example.split(' > ');
  return Array.from(command.matchAll(/"[^"]*"|'[^']*'|\S+/g), ([word]) =>
    word.replaceAll(/^["']|["']$/g, ''),
  );
}

describe.each(EVERYDAY_COMMANDS)('%s --help', (path, spec) => {
  it('has examples after its summary, and then at most five main options', async () => {
    const help = await helpOf(path);
    expect(help.split('\n\n')[1]).toMatch(/^Examples:\n {2}# .+\n {2}kubectl runtime-enforcer /);
    expect(/^.*options.*:$/im.exec(help)?.[0]).toBe('Main options:');
    const main = flagsUnder('Main options', help);
    expect(main).toEqual(spec.mainOptions ?? spec.subcommandOptions?.map(longFlagOf));
    expect(main.length).toBeLessThanOrEqual(5);
  });

  it.each(spec.examples ?? [])('accepts the example "%s", up to the connection', async (example) => {
    const connected = new Error('the command connects');
    const terminal = { printer: new Printer(), write: () => undefined, note: () => undefined };
    const context = { terminal, flags: {}, now: () => new Date(), connect: () => Promise.reject(connected) };
    const run = runProgram(ROOT, toArguments(example), terminal, () => context as unknown as CommandContext);
    await expect(run).rejects.toBe(connected);
  });
});

describe('--help', () => {
  it('wraps prose on a narrow terminal, but no command', async () => {
    const print = async (stdout: number): Promise<string[]> => {
      let output = '';
      const printer = new Printer();
      const terminal = {
        printer,
        write: (text: string) => void (output += text),
        screen: createScreen({ stdout }, printer),
      };
      await runProgram(ROOT, ['--help'], terminal, () => expect.fail());
      return output.split('\n');
    };
    const [narrow, wide] = [await print(45), await print(500)];
    const commands = wide.filter((line) => line.startsWith('  kubectl '));
    expect(commands.filter((line) => line.length > 45)).not.toEqual([]);
    expect(narrow).toEqual(expect.arrayContaining(commands));
    expect(narrow[2]?.length).toBeLessThanOrEqual(45);
  });

  it('lists each option of a command once', async () => {
    for (const [path, { load, options = [] }] of COMMANDS) {
      if (load === undefined) continue;
      const help = await helpOf(path);
      const headings = ['Main options', 'Other options', 'Options', 'Options for reading images'];
      const listed = headings.flatMap((heading) => flagsUnder(heading, help));
      expect(listed.toSorted(), path).toEqual([...options.map(longFlagOf), '--help'].toSorted());
    }
  });

  it('shows for a group only options that its subcommands have', () => {
    for (const [path, { subcommandOptions = [], subcommands = [] }] of COMMANDS) {
      const accepted = subcommands.flatMap(({ options = [] }) => options.map(longFlagOf));
      expect(accepted, path).toEqual(expect.arrayContaining(subcommandOptions.map(longFlagOf)));
    }
  });

  it('describes each option in at most two lines of a terminal with 100 columns', () => {
    for (const [path, { options = [], subcommandOptions = [] }] of COMMANDS) {
      const all = [...options, ...subcommandOptions];
      const width = 100 - Math.max(...all.map(({ flags }) => `  ${flags}  `.length));
      for (const { flags, help } of all)
        expect(new Help().boxWrap(help, width).split('\n').length, `${path} ${flags}`).toBeLessThanOrEqual(2);
    }
  });

  it.each([
    ['protect', /starts in monitor mode.*denies nothing/],
    ['protect cluster', /starts in monitor mode.*denies nothing/],
    ['protect namespace', /starts in monitor mode.*denies nothing/],
    ['protect workloads', /starts in monitor mode.*denies nothing.*pods are replaced/],
    ['unprotect', /without options deletes the policy.*removes the policy label, which replaces the pods/],
    ['unprotect cluster', /Without options, the command deletes the policy/],
    ['unprotect namespace', /Without options, the command deletes the policy/],
    ['unprotect workloads', /Without options, the command removes the policy label.*replaces the pods/],
  ])('of %s begins with what the command does by default', async (path, effect) => {
    const [firstParagraph = ''] = (await helpOf(path)).split('\n\n');
    expect(firstParagraph.replaceAll(/\s+/g, ' ')).toMatch(effect);
  });

  it.each([
    ['protect', /kubectl exec keeps its shell.*kubectl exec loses its shell/],
    ['protect cluster', /kubectl exec, probes and hooks may still start one/],
    ['protect workloads', /The application and kubectl exec may no longer start those programs/],
    ['promote', /--yes .*even if the policy may deny a learned program or an entrypoint/],
  ])('of %s names the effects that a user would not guess', async (path, effect) => {
    expect((await helpOf(path)).replaceAll(/\s+/g, ' ')).toMatch(effect);
  });
});
