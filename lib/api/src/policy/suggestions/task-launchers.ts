// Finds the name of a task after a framework's launcher, as in `php artisan invoices:send`. That name chooses what runs,
// so a placeholder for it would also allow `db:wipe`.
import { fileNameOf } from '../../paths/executable-path.ts';
import { operandUseOf, toSet } from '../../shell/operand-use.ts';

const LAUNCHERS = toSet(
  'ace artisan cake craft django django-admin drush flask magento manage.py mix occ rails rake spark wp yarn yii',
);
/**
 * Scripts that run a framework's tasks, as in `php console cache:clear`. These names are so common that they count only
 * when an interpreter runs them, or when the path matches {@link LAUNCHER_PATH}.
 */
const LAUNCHER_SCRIPTS = toSet('console manage');
/**
 * Matches the paths of well-known task runners, such as `bin/rails` and `./manage.py`. No ordinary argument looks like
 * these paths, so they are recognised anywhere in a command, even after an unknown wrapper.
 */
const LAUNCHER_PATH = /(?:^|\/)bin\/(?:console|rails|rake)$|\/(?:artisan|manage\.py)$/;
/** Tools whose subcommand `run` or `exec` is followed by a program or a task, as in `npm run build`. */
const PROJECT_TOOLS = toSet('bundle composer npm pdm pipenv pnpm poetry uv yarn');
const RUNNING_SUBCOMMANDS = toSet('exec run run-script');
/** The options of interpreters and launchers whose value is the next word. */
const VALUED_OPTIONS = toSet(
  '-A -c -C -d -e -W -X --app --cwd --directory --env --prefix --project --pythonpath --root --settings',
);
/**
 * How many words name the task, for the task runners that use more than one word. After `rake` and `rails`, any number
 * of words count as tasks, except for `rails runner`. Other runners group their tasks, as in `wp db export`.
 */
const TASK_WORDS: readonly (readonly [start: RegExp, count: number])[] = [
  [/^(?:rake |rails (?!runner$))/, Infinity],
  [/^wp cron$/, 3],
  [/^(?:wp |flask db$|rails runner$)/, 2],
];
/**
 * Matches the name of a framework's task, such as `db:migrate`. The name must have at least two characters. A policy's
 * shell commands are analysed with `x` in place of each placeholder, and that `x` must not count as a task.
 */
const TASK_NAME = /^[a-zA-Z][\w:./!-]+$/;

/**
 * Returns the indexes of the words that choose a task, such as `migrate` in `python manage.py migrate`.
 * {@link TASK_WORDS} says how many words are taken. Launchers are recognised only by their name or path, and a task
 * with attached arguments, such as `mail[7]`, is not found.
 * @param words one command, beginning with its program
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

/**
 * Returns the index of the word at which the call of a task runner begins, or 0 if none is found. This skips unknown
 * wrappers, so the result for `ddtrace-run python manage.py` is 1. Bare names such as `rails` or `yarn` are not
 * searched for, because they can also be ordinary arguments.
 */
function findStart(words: readonly string[]): number {
  const start = words.findIndex((word, index) => {
    if (LAUNCHER_PATH.test(word) || (word === 'bundle' && words[index + 1] === 'exec')) return true;
    return operandUseOf(word) === 'script' && LAUNCHER_PATH.test(`/${words[findOperandAfter(words, index)]}`);
  });
  return Math.max(start, 0);
}

function findTasks(words: readonly string[], launcherAt: number): number[] {
  let at = findOperandAfter(words, launcherAt);
  // Skip paths, because no task begins with a slash. Such a word is an option's value, as in `rake -f /app/Rakefile`.
  while (/^\.*\//.test(words[at] ?? '')) at = findOperandAfter(words, at);
  const start = `${fileNameOf(words[launcherAt] ?? '')} ${words[at]}`;
  const [, count = 1] = TASK_WORDS.find(([pattern]) => pattern.test(start)) ?? [];
  const tasks: number[] = [];
  for (; tasks.length < count && TASK_NAME.test(words[at] ?? ''); at = findOperandAfter(words, at))
    tasks.push(at);
  return tasks;
}

/**
 * Returns the index of the next operand, which can be past the last word. It skips options, variables such as
 * `RAILS_ENV=production`, and site aliases such as `@prod`.
 */
function findOperandAfter(words: readonly string[], index: number): number {
  let at = index + 1;
  while (/^(?:[-@]|\w+=)/.test(words[at] ?? '')) at += VALUED_OPTIONS.has(words[at] ?? '') ? 2 : 1;
  return at;
}
