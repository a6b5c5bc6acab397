import { readFileSync } from 'node:fs';

/** The first command of "Deny shells in a whole cluster" that has these words. A line break stands for the end of the command. */
export function fromGuide(words: string): string {
  const guide = readFileSync(new URL('../../../docs/guides/restrict-a-cluster.md', import.meta.url), 'utf8');
  const commands = Array.from(
    guide.matchAll(/(?:^\$ |`)kubectl runtime-enforcer ([^`\n]*)/gm),
    ([, line = '']) => line,
  );
  const found = commands.find((line) => `${line}\n`.includes(words));
  if (found === undefined) throw new Error(`the guide has no command with "${words}"`);
  return found;
}
