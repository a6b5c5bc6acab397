import { basename, dirname } from 'node:path/posix';
import type { CaseItem, TestExpression, Word } from 'unbash';
import { childOf, isExecutable, isUnknown } from '../../image/file-tree.ts';
import { isMatch, locate, type Scope } from './file-search.ts';
import { expandText, type ExpansionScope } from './shell-words.ts';
import { UNKNOWN, type Value } from './values.ts';

/** The predicted result of a shell command: true for success, false for failure, undefined if it is not known. */
export type Outcome = boolean | undefined;

/** Matches a reference to a variable whose value the shell, the container runtime or the kubelet sets at run time. */
const RUN_TIME_VARIABLE =
  /\$\{?(?:HOME|HOSTNAME|E?UID|PPID|RANDOM|SECONDS|TERM|OSTYPE|OPT(?:ARG|IND)|BASH|FUNCNAME|PIPESTATUS|KUBERNETES_|\w+_SERVICE_)/;

export function dependsOnRunTime(words: readonly Word[]): boolean {
  return words.some(({ text }) => RUN_TIME_VARIABLE.test(text));
}

export function negate(outcome: Outcome): Outcome {
  return outcome === undefined ? undefined : !outcome;
}

/** Returns the outcome that all the given outcomes share, or undefined if they differ. */
export function agree(outcomes: readonly Outcome[]): Outcome {
  return outcomes.every((each) => each === outcomes[0]) ? outcomes[0] : undefined;
}

/** Predicts whether `true`, `false`, `test` or `[` succeeds. Returns undefined for any other command. */
export function predictOutcome(scope: Scope, [program, ...args]: readonly string[]): Outcome {
  if (program === 'true' || program === 'false') return program === 'true';
  if (program === '[') return predictTest(scope, args.slice(0, -1));
  return program === 'test' ? predictTest(scope, args) : undefined;
}

function predictTest(scope: Scope, words: readonly string[]): Outcome {
  const [first = '', second = '', third = ''] = words;
  if (words.some((word) => word.includes(UNKNOWN))) return undefined;
  if (words.length === 3 && /^(?:==?|!=)$/.test(second)) return (first === third) === (second !== '!=');
  if (words.length === 3 && /^-(?:eq|ne)$/.test(second))
    return (Number(first) === Number(third)) === (second === '-eq');
  if (first === '!' && words.length > 1) return negate(predictTest(scope, words.slice(1)));
  if (words.length < 2) return first !== '';
  if (words.length > 2) return undefined;
  if (first === '-z' || first === '-n') return (second === '') === (first === '-z');
  if (second === '') return false;
  // Predict a file test such as `-f`. For a file that the image lacks, the result is unknown, because the file may be
  // created or mounted at run time.
  const outcomes = locate(scope, second).map(({ called, node }) => {
    if (node === undefined || isUnknown(node)) return undefined;
    if (first === '-h' || first === '-L')
      return agree(
        locate(scope, dirname(called)).map(
          (parent) => childOf(parent.node, basename(called))?.kind === 'symlink',
        ),
      );
    if (first === '-e' || first === '-r') return true;
    if (first === '-d' || first === '-f') return node.kind === (first === '-d' ? 'directory' : 'file');
    return first === '-x' && isExecutable(node) ? true : undefined;
  });
  return agree(outcomes);
}

/** Predicts whether the shell test `[[ EXPRESSION ]]` succeeds. */
export function predictExpression(scope: ExpansionScope, expression: TestExpression): Outcome {
  if (expression.type === 'TestUnary' && !dependsOnRunTime([expression.operand]))
    return agree(
      expandText(scope, expression.operand).map((text) => predictTest(scope, [expression.operator, text])),
    );
  if (expression.type !== 'TestBinary' || !/^(?:==?|!=)$/.test(expression.operator)) return undefined;
  const { left, right, operator } = expression;
  const outcome = dependsOnRunTime([left]) ? undefined : predictMatch(scope, expandText(scope, left), right);
  return operator === '!=' ? negate(outcome) : outcome;
}

/** Returns the branches of a shell `case` that may run. `isExhaustive` says whether one of them is certain to match. */
export function selectItems(scope: ExpansionScope, word: Word, items: readonly CaseItem[]) {
  if (dependsOnRunTime([word]) || items.some(({ terminator = ';;' }) => terminator !== ';;'))
    return { items, isExhaustive: false };
  const value = expandText(scope, word);
  const possible: CaseItem[] = [];
  for (const item of items) {
    const outcomes = item.pattern.map((pattern) => predictMatch(scope, value, pattern));
    if (outcomes.some((each) => each !== false)) possible.push(item);
    if (outcomes.includes(true)) return { items: possible, isExhaustive: true };
  }
  return { items: possible, isExhaustive: false };
}

function predictMatch(scope: ExpansionScope, value: Value, word: Word): Outcome {
  const [pattern = '', other] = expandText(scope, word);
  if (word.text === '*') return true;
  const isPlain = !/[[\\(]/.test(word.text) && !(/["'$]/.test(word.text) && /[*?]/.test(pattern));
  if (!isPlain || other !== undefined || pattern.includes(UNKNOWN) || dependsOnRunTime([word]))
    return undefined;
  return agree(value.map((text) => (text.includes(UNKNOWN) ? undefined : isMatch(pattern, text))));
}
