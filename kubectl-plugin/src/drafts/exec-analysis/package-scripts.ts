import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import { textOf, unchecked } from '../../base/kube-types.ts';
import { guessFromArguments } from './argument-guesses.ts';
import type { Effect, Invocation } from './effect.ts';
import { locate, readFiles } from './file-search.ts';
import { concatenate, toValue, UNKNOWN, valueOf } from './values.ts';

export const PACKAGE_MANAGERS: ReadonlySet<string> = new Set(['npm', 'npx', 'pnpm', 'yarn']);

const DIRECTORY_OPTION = /^(?:--prefix|--cwd|--dir|-C)$/;
const WORKSPACE_WORD = /^(?:--workspaces?|-ws?|--filter|-F|--recursive|-r|workspaces?)$/;
const INSTALLATION = /^(?:add|ci|i|install|rebuild)$/;

/**
 * Returns the commands that `npm start`, `yarn run` and similar calls execute: the scripts of package.json, in a shell.
 */
export function findPackageScripts(invocation: Invocation): readonly Effect[] {
  const words = invocation.args.flatMap((word) => /^(--[\w-]+)=(.*)$/s.exec(word)?.slice(1) ?? word);
  const own = words.includes('--') ? words.slice(0, words.indexOf('--')) : words;
  const at = own.findIndex((word) => DIRECTORY_OPTION.test(word));
  const found = locate(invocation, at < 0 ? '.' : (own[at + 1] ?? '.'));
  const directories = found.length > 0 ? toValue(found.map(({ path }) => path)) : [UNKNOWN];
  const path = concatenate([directories, ['/node_modules/.bin:'], valueOf(invocation.variables, 'PATH')]);
  const variables = [['PWD', directories] as const, ['PATH', path] as const];
  const scope = { ...invocation, variables: new Map([...invocation.variables, ...variables]) };
  const operands = own.filter((word, index) => !word.startsWith('-') && (at < 0 || index !== at + 1));
  const gap = (message: string): readonly Effect[] => [{ message, closedBy: 'imageFiles' }];
  if (own.some((word) => WORKSPACE_WORD.test(word)))
    return gap('this command runs the scripts of package workspaces, which the plugin does not analyze');

  const manifests = invocation.name === 'npx' ? [] : readFiles(scope, 'package.json');
  const scripts = manifests.flatMap(({ text }) => findScripts(text, operands));
  // In `npm run build -- --fast`, npm appends the extra arguments to the script's shell command. So the exact shell
  // command is known only for a call without extra arguments, such as `npm run build`.
  const isPlain =
    invocation.name === 'npm' && own === words && /^(?:run(?:-script)? )?\S+$/.test(operands.join(' '));
  if (scripts.length > 0)
    return scripts.map((script) => ({
      words: ['sh', '-c', script],
      variables,
      certainty: 'certain',
      isExact: isPlain && !script.includes(UNKNOWN),
    }));
  if (operands.some((word) => INSTALLATION.test(word)))
    return gap('this command installs packages, whose install scripts may start further programs');
  if (manifests.length === 0 && operands.some((word) => /^(?:run|run-script|start|test)$/.test(word)))
    return gap(`${invocation.name} runs a script of a package.json that was not found`);
  const guesses = guessFromArguments(scope).map((effect) => ({ ...effect, variables }));
  const usesShell = guesses.length > 0 && invocation.name !== 'yarn';
  return usesShell ? [...guesses, { words: ['sh', '-c', ':'], certainty: 'possible' }] : guesses;
}

function findScripts(manifest: string, operands: readonly string[]): readonly string[] {
  const json = tryParseJson(manifest);
  if (json === undefined) return [UNKNOWN];
  const { scripts } = unchecked<{ scripts: Record<string, string> }>(json);
  const scriptOf = (key: string) => textOf(scripts?.[key]) || (key === 'start' ? 'node server.js' : '');
  // Take the first operand that names a script. Earlier operands can be `run`, or the value of an option.
  const name = operands.find((word) => word.includes(UNKNOWN) || scriptOf(word) !== '');
  if (name === undefined) return [];
  if (name.includes(UNKNOWN)) return [UNKNOWN];
  return [`pre${name}`, name, `post${name}`].map(scriptOf).filter((script) => script !== '');
}
