// Finds the name of a task after a framework's launcher, as in `php artisan invoices:send`. That name chooses what runs,
// so a placeholder for it would also allow `db:wipe`.
import { fileNameOf } from '../../paths/executable-path.ts';
import { operandUseOf, toSet } from '../../shell/operand-use.ts';

const LAUNCHERS = toSet(
  'ace artisan cake craft django django-admin drush flask magento manage.py mix occ rails rake spark wp yarn yii',
);
/** These are launchers only as an interpreter's script. */
const LAUNCHER_SCRIPTS = toSet('console manage');
/** No value looks like these, so they also count after an unknown wrapper. */
const LAUNCHER_PATH = /(?:^|\/)bin\/(?:console|rails|rake)$|\/(?:artisan|manage\.py)$/;
/** Their subcommand `run` or `exec` is followed by a program, or by a task of the project. */
const PROJECT_TOOLS = toSet('bundle composer npm pdm pipenv pnpm poetry uv yarn');
const RUNNING_SUBCOMMANDS = toSet('exec run run-script');
/** The options of interpreters and launchers whose value is the next word. */
const VALUED_OPTIONS = toSet(
  '-A -c -C -d -e -W -X --app --cwd --directory --env --prefix --project --pythonpath --root --settings',
);
/** `rake` and `rails` run each operand. Others have groups of tasks, as in `wp db export`. */
const TASK_WORDS: readonly (readonly [start: RegExp, count: number])[] = [
  [/^(?:rake |rails (?!runner$))/, Infinity],
  [/^wp cron$/, 3],
  [/^(?:wp |flask db$|rails runner$)/, 2],
];
/** A single letter is the example value for the placeholder of a listed entry. */
const TASK_NAME = /^[a-zA-Z][\w:./!-]+$/;

/**
 * The indexes of the words that choose a task. The operands of a task, or of an application's own script, are values.
 * Launchers are known only by their file name, and a task with arguments in its word, as `mail[7]`, is not found.
 * @param words a simple command, from its program on
 */
export function findTaskWords(words: readonly string[]): number[] {
  const wordAt = (index: number): string => words[index] ?? '';
  const chosen: number[] = [];
  let at = findStart(words);
  const subcommandAt = findOperandAfter(words, at);
  if (PROJECT_TOOLS.has(fileNameOf(wordAt(at))) && RUNNING_SUBCOMMANDS.has(wordAt(subcommandAt))) {
    at = findOperandAfter(words, subcommandAt);
    if (wordAt(at).length > 1) chosen.push(subcommandAt, at);
  }
  const isScript = operandUseOf(wordAt(at)) === 'script';
  if (isScript) at = findOperandAfter(words, at);
  const name = fileNameOf(wordAt(at));
  const isLauncher =
    LAUNCHERS.has(name) || LAUNCHER_PATH.test(wordAt(at)) || (isScript && LAUNCHER_SCRIPTS.has(name));
  return isLauncher ? [...chosen, ...findTasks(words, at)] : chosen;
}

/** Any program can be a wrapper, as in `ddtrace-run python manage.py`. But `rails` or `yarn` can also be its values. */
function findStart(words: readonly string[]): number {
  const start = words.findIndex((word, index) => {
    if (LAUNCHER_PATH.test(word) || (word === 'bundle' && words[index + 1] === 'exec')) return true;
    return operandUseOf(word) === 'script' && LAUNCHER_PATH.test(`/${words[findOperandAfter(words, index)]}`);
  });
  return Math.max(start, 0);
}

function findTasks(words: readonly string[], launcherAt: number): number[] {
  let at = findOperandAfter(words, launcherAt);
  // No task begins with a slash, so that is the value of an option, as in `rake -f /app/Rakefile`.
  while (/^\.*\//.test(words[at] ?? '')) at = findOperandAfter(words, at);
  const start = `${fileNameOf(words[launcherAt] ?? '')} ${words[at]}`;
  const [, count = 1] = TASK_WORDS.find(([pattern]) => pattern.test(start)) ?? [];
  const tasks: number[] = [];
  for (; tasks.length < count && TASK_NAME.test(words[at] ?? ''); at = findOperandAfter(words, at))
    tasks.push(at);
  return tasks;
}

/** Skips options, settings such as `RAILS_ENV=production`, and sites such as `@prod`. The result can be past the last word. */
function findOperandAfter(words: readonly string[], index: number): number {
  let at = index + 1;
  while (/^(?:[-@]|\w+=)/.test(words[at] ?? '')) at += VALUED_OPTIONS.has(words[at] ?? '') ? 2 : 1;
  return at;
}
