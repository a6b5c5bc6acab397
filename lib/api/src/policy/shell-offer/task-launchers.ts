// Finds the name of a task after a framework's launcher, as in `php artisan invoices:send`. That name chooses what runs,
// so a placeholder for it would also allow `db:wipe`.
import { fileNameOf } from '../../paths/executable-path.ts';
import { operandUseOf, toSet } from '../../shell/operand-use.ts';

const LAUNCHERS = toSet(
  'artisan cake craft django django-admin drush flask magento manage.py mix occ rails rake spark wp yii',
);
const SYMFONY_CONSOLE = /(?:^|\/)bin\/console$/;
/** Their subcommand `run` or `exec` is followed by a program, or by a task of the project. */
const PROJECT_TOOLS = toSet('bundle composer npm pdm pipenv pnpm poetry uv yarn');
const RUNNING_SUBCOMMANDS = toSet('exec run run-script');
/** The options of interpreters and launchers whose value is the next word. */
const VALUED_OPTIONS = toSet('-A -c -d -e -W -X --app --env --pythonpath --settings');
/** A single letter is the example value for the placeholder of a listed entry. */
const TASK_NAME = /^[a-zA-Z][\w:.-]+$/;

/**
 * The indexes of the words that choose a task. The operands of an application's own script, and those of a task, are
 * values. Launchers are known only by their file name.
 * @param words a simple command, from its program on
 */
export function findTaskWords(words: readonly string[]): number[] {
  const wordAt = (index: number): string => words[index] ?? '';
  const chosen: number[] = [];
  let at = 0;
  const subcommandAt = findOperandAfter(words, at);
  if (PROJECT_TOOLS.has(fileNameOf(wordAt(at))) && RUNNING_SUBCOMMANDS.has(wordAt(subcommandAt))) {
    at = findOperandAfter(words, subcommandAt);
    if (wordAt(at).length > 1) chosen.push(subcommandAt, at);
  }
  if (operandUseOf(wordAt(at)) === 'script') at = findOperandAfter(words, at);
  if (!LAUNCHERS.has(fileNameOf(wordAt(at))) && !SYMFONY_CONSOLE.test(wordAt(at))) return chosen;
  const taskAt = findOperandAfter(words, at);
  if (TASK_NAME.test(wordAt(taskAt))) chosen.push(taskAt);
  return chosen;
}

/** Skips options, and settings such as `RAILS_ENV=production`. The result can be past the last word. */
function findOperandAfter(words: readonly string[], index: number): number {
  let at = index + 1;
  while (/^(?:-|\w+=)/.test(words[at] ?? '')) at += VALUED_OPTIONS.has(words[at] ?? '') ? 2 : 1;
  return at;
}
