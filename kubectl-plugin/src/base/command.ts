// This file builds the commands that the plugin suggests. A command stays a value until `formatCommand` prints it, so
// the code that builds one neither quotes words nor adds options such as `--context`:
//
//   plugin`policy allow ${name} ${paths} -n ${namespace}`
//
// An interpolated string is always one word, or a part of one, whatever it contains. An array adds one word for each
// item. The literal words of a template are printed as they are, so they can be shell syntax such as `|` or `>`.
import { shellWord } from './shell-word.ts';

/** `kubeconfig` stands for `kubectl config`, which lists or repairs the entries of a kubeconfig. */
type Program = 'plugin' | 'kubectl' | 'kubeconfig' | 'helm' | 'npm' | 'grep';
type Word = string | { readonly literal: string } | Command;
type Value = string | readonly (string | number)[] | Command;

/** The options that select the user's cluster, for each program. */
export interface ClusterOptions {
  /** The options for kubectl and for this plugin. */
  readonly kubectl: readonly string[];
  readonly config: readonly string[];
  readonly helm: readonly string[];
}

export const NO_OPTIONS: ClusterOptions = { kubectl: [], config: [], helm: [] };

interface Form {
  /** Leaves out `kubectl runtime-enforcer`, for places with little room, such as the column NEXT STEP. */
  readonly isShort?: boolean;
  /** Puts the options that select the cluster after the arguments, instead of before them. */
  readonly hasOptionsLast?: boolean;
  /** A command that runs if this one succeeds. */
  readonly next?: Command;
}

export class Command {
  readonly program: Program;
  readonly words: readonly Word[];
  readonly form: Form;

  constructor(program: Program, words: readonly Word[], form: Form = {}) {
    this.program = program;
    this.words = words;
    this.form = form;
  }

  /** Returns this command with further arguments. */
  with(...words: readonly string[]): Command {
    return new Command(this.program, [...this.words, ...words], this.form);
  }

  /** Returns a command line that runs `next` if this command succeeds. */
  and(next: Command): Command {
    return new Command(this.program, this.words, { ...this.form, next });
  }

  /** Returns this command for a table or a parenthesis, such as `workloads -A --context prod`. */
  short({ hasOptionsLast = true } = {}): Command {
    return new Command(this.program, this.words, { ...this.form, isShort: true, hasOptionsLast });
  }
}

export const plugin = createTag('plugin');
export const kubectl = createTag('kubectl');
export const kubectlConfig = createTag('kubeconfig');
export const helm = createTag('helm');
export const npm = createTag('npm');
export const grep = createTag('grep');

/** Returns `-n NAMESPACE`, or `-A` for all namespaces if there is no namespace. */
export function toNamespaceWords(namespace: string | undefined): string[] {
  return namespace === undefined ? ['-A'] : ['-n', namespace];
}

function createTag(program: Program) {
  return (literals: TemplateStringsArray, ...values: readonly Value[]): Command =>
    new Command(program, toWords(literals, values));
}

function toWords(literals: readonly string[], values: readonly Value[]): Word[] {
  // Each group holds the pieces between two spaces of the template, such as those of `${kind}/${name}`.
  const groups: Word[][] = [[]];
  for (const [at, text] of literals.entries()) {
    for (const [index, literal] of text.split(' ').entries()) {
      if (index > 0) groups.push([]);
      if (literal !== '') groups.at(-1)?.push({ literal });
    }
    const value = values[at] ?? [];
    if (typeof value === 'string') groups.at(-1)?.push(value);
    else groups.push(...[value].flat().map((word) => [typeof word === 'number' ? String(word) : word]));
  }
  // PowerShell would split a word that is only partly quoted, so the pieces are joined before the word is quoted.
  const textOf = (piece: Word) => (typeof piece === 'string' ? piece : 'literal' in piece && piece.literal);
  return groups.flatMap((pieces) => (pieces.length > 1 ? pieces.map(textOf).join('') : pieces));
}

/**
 * Returns a command line for the shell of this platform, which on Windows is PowerShell. It repeats the user's options
 * that select the cluster, so that the pasted command acts on the same cluster, whatever the current context is.
 * Unprintable characters are not escaped.
 */
export function formatCommand({ program, words, form }: Command, options: ClusterOptions): string {
  const isWindows = process.platform === 'win32';
  // kubectl accepts no option before the name of a plugin.
  const [name, selecting] = (
    {
      plugin: [form.isShort === true ? [] : ['kubectl', 'runtime-enforcer'], options.kubectl],
      kubectl: [['kubectl'], options.kubectl],
      kubeconfig: [['kubectl'], [...options.config, 'config']],
      helm: [['helm'], options.helm],
      npm: [['npm'], []],
      grep: [[isWindows ? 'Select-String' : 'grep'], []],
    } as const
  )[program];
  const given = words.map((word) => {
    if (typeof word === 'string') return shellWord(word);
    return word instanceof Command ? formatCommand(word, options) : word.literal;
  });
  const rest = form.hasOptionsLast === true ? [...given, ...selecting] : [...selecting, ...given];
  const line = [...name, ...rest].join(' ');
  if (form.next === undefined) return line;
  // PowerShell before version 7 has no `&&`.
  const next = formatCommand(form.next, options);
  return isWindows ? `${line}; if ($?) { ${next} }` : `${line} && ${next}`;
}
