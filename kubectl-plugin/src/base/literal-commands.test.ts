import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const SOURCES = join(import.meta.dirname, '..');
/** The help, and the commands for files and images, are about no cluster. */
const EXEMPT = /\.test\.ts$|^(cli|testing|drafts|kubewarden\/wpgen)\//;
const COMMENT = /^\s*(\/\/|\/?\*)/;
/** Unlike a mention, such as "only kubectl exec ran it", a command has operands. */
const LITERAL_COMMAND =
  /\bkubectl (\$\{|cluster-info|(runtime-enforcer|annotate|auth|config|create|delete|describe|drain|edit|get|label|logs|patch|rollout|scale|wait) |(exec|debug|apply -f) [-$])|\bhelm (install|upgrade|rollback|uninstall) ([-$]|runtime)/;

it('writes no suggested command as a plain string, which would lack options such as --context', () => {
  const files = globSync('**/*.{ts,tsx}', { cwd: SOURCES }).filter((file) => !EXEMPT.test(file));
  const literals = files.flatMap((file) =>
    readFileSync(join(SOURCES, file), 'utf8')
      .split('\n')
      .filter((line) => !COMMENT.test(line) && LITERAL_COMMAND.test(line))
      .map((line) => `${file}: ${line.trim()}`),
  );
  expect(files.length).toBeGreaterThan(100);
  expect(literals).toEqual([]);
});

it('ends each command before its sentence goes on, because options such as --context are appended to it', () => {
  const commandWithProse = /(?<![`\w])(?:kubectl|plugin|helm)`[\w -]*(?:\\`|\)|, )/;
  const files = globSync('**/*.{ts,tsx}', { cwd: SOURCES }).filter((file) => !EXEMPT.test(file));
  expect(files.filter((file) => commandWithProse.test(readFileSync(join(SOURCES, file), 'utf8')))).toEqual(
    [],
  );
});
