import { type Assignment, type Command, forEachChild, parse, type SyntaxNode } from 'unbash';
import type { Directory } from '../../image/file-tree.ts';
import { predictOutput } from './command-output.ts';
import { type FoundFile, locate, searchPath } from './file-search.ts';
import { expandText, expandWords, type ExpansionScope } from './shell-words.ts';
import {
  concatenate,
  fromWords,
  mergeVariables,
  toValue,
  toWords,
  UNKNOWN,
  type Value,
  valueOf,
  type Variables,
  WORD_BREAK,
} from './values.ts';

/** A pseudo-variable: what the last command printed. */
const OUTPUT = '>';
const MAX_NESTING = 64;
const DECLARATIONS = new Set(['declare', 'export', 'local', 'readonly', 'typeset']);
/** Built into dash, ash or bash, and without effect on what a script starts. */
const PLAIN_BUILTINS = new Set(
  ': [ alias bg caller compgen disown echo false fg getopts hash jobs kill let popd printf pwd shopt test times true type ulimit umask unalias wait'.split(
    ' ',
  ),
);

/** Where and how a command is run. */
export interface Caller {
  readonly variables: Variables;
  /** Such as `/entrypoint.sh:12`. Empty for a command of the pod. */
  readonly place: string;
  /** False within a branch or loop. */
  readonly isCertain: boolean;
}

/** Receives what a script does. */
export interface Tracer {
  readonly root: Directory;
  /** One of these commands is executed. */
  start(commands: readonly (readonly string[])[], caller: Caller): void;
  /** Warns if the file exists and its text is not available. */
  readScript(file: FoundFile): string | undefined;
  warn(place: string, message: string): void;
  /** Counts a step. False when the limit is reached. */
  takeStep(): boolean;
  /** After many steps, each function and script is followed only once, so that the last commands are still reached. */
  mayEnter(name: string): boolean;
}

export interface ShellScript {
  readonly text: string;
  /** Absent for the argument of `-c` or `eval`. */
  readonly path?: string;
}

/** Follows a script without running it: through every branch, but only into the functions that it calls. */
export function traceShellScript(
  script: ShellScript,
  [name = 'sh', ...args]: readonly string[],
  caller: Caller,
  tracer: Tracer,
): void {
  const shell = new Shell(caller, tracer);
  shell.variables
    .set('0', [name])
    .set('BASH_SOURCE', [name])
    .set('@', [fromWords(args)]);
  shell.run(script);
}

class Shell implements ExpansionScope {
  readonly root: Directory;
  variables: Map<string, Value>;
  readonly #tracer: Tracer;
  readonly #functions = new Map<string, { readonly body: SyntaxNode; readonly script: ShellScript }>();
  /** The functions and scripts that are being followed. */
  readonly #active = new Set<unknown>();
  /** The variables at each `return`, `break` and `continue` of the current function. */
  #jumps: Variables[] = [];
  /** The outer values of its local variables. */
  #shadowed = new Map<string, Value>();
  #script: ShellScript = { text: '' };
  #place: string;
  #isCertain: boolean;
  /** An earlier command may have ended the script successfully. */
  #mayHaveEnded = false;
  #loops = 0;

  constructor({ variables, place, isCertain }: Caller, tracer: Tracer) {
    this.root = tracer.root;
    this.variables = new Map(variables);
    this.#tracer = tracer;
    this.#place = place;
    this.#isCertain = isCertain;
  }

  run(script: ShellScript): void {
    this.#enter(script.text, script, () => {
      const tree = parse(script.text);
      const [error] = tree.errors ?? [];
      if (error !== undefined)
        this.#tracer.warn(this.#placeOf(error.pos), 'the shell syntax is not understood');
      this.#visit(tree);
    });
  }

  substitute(node: SyntaxNode): Value {
    const [variables, mayHaveEnded, jumps] = [this.variables, this.#mayHaveEnded, this.#jumps];
    [this.variables, this.#jumps] = [new Map(variables), []];
    this.#visitChildren(node);
    const output = valueOf(this.variables, OUTPUT);
    [this.variables, this.#mayHaveEnded, this.#jumps] = [variables.set(OUTPUT, output), mayHaveEnded, jumps];
    return output;
  }

  #enter(key: unknown, script: ShellScript, follow: () => void): void {
    if (this.#active.has(key)) return;
    if (this.#active.size === MAX_NESTING) {
      this.#tracer.warn(this.#place, 'the calls are nested too deeply');
      return;
    }
    const outer = [this.#script, this.#place, this.#jumps] as const;
    [this.#script, this.#jumps] = [script, []];
    this.#active.add(key);
    follow();
    this.#active.delete(key);
    this.variables = mergeVariables([this.variables, ...this.#jumps]);
    [this.#script, this.#place, this.#jumps] = outer;
  }

  #placeOf(offset: number): string {
    const { path, text } = this.#script;
    let line = 1;
    for (let at = text.indexOf('\n'); at >= 0 && at < offset; at = text.indexOf('\n', at + 1)) line++;
    return path === undefined ? this.#place : `${path}:${line}`;
  }

  #visitChildren(node: SyntaxNode): void {
    forEachChild(node, (child) => this.#visit(child));
  }

  #visit(...nodes: readonly SyntaxNode[]): void {
    for (const node of nodes) if (this.#tracer.takeStep()) this.#visitNode(node);
  }

  #visitNode(node: SyntaxNode): void {
    const oneOf = (...paths: readonly (readonly SyntaxNode[])[]) =>
      this.#branch(paths, (path) => this.#visit(...path));
    switch (node.type) {
      case 'Command':
        this.#visitCommand(node);
        break;
      case 'Function':
        this.#functions.set(node.name.value, { body: node.body, script: this.#script });
        break;
      case 'If':
        this.#visit(node.clause);
        oneOf([node.then], ...node.elif.map((each) => [each]), node.else ? [node.else] : []);
        break;
      case 'Case':
        this.#visit(node.word);
        oneOf(...node.items.map(({ body }) => [body]), []);
        break;
      case 'AndOr':
        // A script rarely continues after a failed `&&`, as in `cd /app && ./server`.
        for (const [index, command] of node.commands.entries()) {
          const isLikely =
            node.commands.slice(0, index).every(isAction) && !node.operators.slice(0, index).includes('||');
          if (isLikely) this.#visit(command);
          else oneOf([command], []);
        }
        break;
      case 'For': {
        const list = node.wordlist ? expandWords(this, node.wordlist) : valueOf(this.variables, '@');
        this.variables.set(node.name.value, toValue(list.flatMap(toWords)));
        this.#loop(node.body);
        break;
      }
      case 'While':
        this.#visit(node.clause);
        this.#loop(node.body);
        break;
      case 'ArithmeticFor':
      case 'Select':
        this.#loop(node.body);
        break;
      case 'Redirected':
        if (node.redirects.some(({ operator }) => operator.startsWith('<')))
          this.variables.set(OUTPUT, [UNKNOWN]);
        this.#visit(...node.redirects, node.command);
        break;
      case 'Subshell':
      case 'CommandExpansion':
      case 'ProcessSubstitution':
        this.substitute(node);
        break;
      default:
        this.#visitChildren(node);
    }
  }

  /** Follows each choice from the same state, and merges the results. */
  #branch<Choice>(choices: readonly Choice[], follow: (choice: Choice) => void): void {
    if (choices.length <= 1) {
      for (const choice of choices) follow(choice);
      return;
    }
    const [variables, isCertain] = [this.variables, this.#isCertain];
    this.#isCertain = false;
    const results = choices.map((choice) => {
      this.variables = new Map(variables);
      follow(choice);
      return this.variables;
    });
    [this.variables, this.#isCertain] = [mergeVariables(results), isCertain];
  }

  #loop(body: SyntaxNode): void {
    const args = this.variables.get('@');
    const iterate = () => this.#branch([[body], []], (path) => this.#visit(...path));
    this.#loops++;
    iterate();
    // A loop that parses options sees the remaining ones in its second round.
    if (this.variables.get('@') !== args) iterate();
    this.#loops--;
    this.variables = mergeVariables([this.variables, ...this.#jumps]);
  }

  #visitCommand({ name, prefix, args, redirects, pos }: Command): void {
    const input = valueOf(this.variables, OUTPUT);
    this.#visit(...redirects);
    const assignments = [...prefix, ...args].filter((node) => node.type === 'Assignment');
    const outer = assignments.map(({ name }) => [name, valueOf(this.variables, name)] as const);
    if (name === undefined || DECLARATIONS.has(name.value)) {
      if (name?.value === 'local') this.#shadowed = new Map([...outer, ...this.#shadowed]);
      this.#visit(...args.filter(({ type }) => type === 'Word'));
      for (const assignment of assignments) this.#assign(assignment);
      return;
    }
    const commands = expandWords(this, [name, ...args.filter((node) => node.type === 'Word')]).map(toWords);
    for (const assignment of assignments) this.#assign(assignment);
    this.#place = this.#placeOf(pos);
    this.variables.set(OUTPUT, toValue(commands.flatMap((words) => predictOutput(this, words, input))));
    const hasOwnInput = redirects.some(({ operator }) => operator.startsWith('<'));
    const external: (readonly string[])[] = [];
    this.#branch([...Map.groupBy(commands, ([program = '']) => program)], ([program, group]) => {
      const operands = group.map((words) => words.slice(1));
      if (program === '' || PLAIN_BUILTINS.has(program) || this.#callFunction(program, operands)) return;
      if (!this.#runBuiltin(program, operands, hasOwnInput ? [UNKNOWN] : input)) external.push(...group);
    });
    this.#start(external);
    for (const [variable, value] of outer) this.variables.set(variable, value);
  }

  #assign({ name, value, append, index }: Assignment): void {
    const isList = value.type === 'ArrayValue' || index !== undefined;
    const given = value.type === 'ArrayValue' ? expandWords(this, value.elements) : expandText(this, value);
    const parts = append || index ? [valueOf(this.variables, name), given] : [given];
    this.variables.set(name, concatenate(parts, isList ? WORD_BREAK : ''));
  }

  #start(commands: readonly (readonly string[])[]): void {
    const isCertain = this.#isCertain && !this.#mayHaveEnded && this.#jumps.length === 0;
    this.#tracer.start(commands, { variables: this.variables, place: this.#place, isCertain });
  }

  /** @returns false if there is no such function */
  #callFunction(name: string, operands: readonly (readonly string[])[]): boolean {
    const called = this.#functions.get(name);
    if (called === undefined) return false;
    if (!this.#tracer.mayEnter(`${called.script.path ?? ''} ${name}`)) return true;
    const outer = [this.#shadowed, this.#loops, this.#isCertain] as const;
    this.#shadowed = new Map([['@', valueOf(this.variables, '@')]]);
    this.#loops = 0;
    this.#isCertain &&= this.#jumps.length === 0;
    this.variables.set('@', toValue(operands.map(fromWords)));
    this.#enter(called, called.script, () => this.#visit(called.body));
    for (const [variable, value] of this.#shadowed) this.variables.set(variable, value);
    [this.#shadowed, this.#loops, this.#isCertain] = outer;
    return true;
  }

  /** @returns false if there is no such builtin */
  #runBuiltin(name: string, operands: readonly (readonly string[])[], input: Value): boolean {
    const [options = []] = operands;
    const plain = operands.map(withoutOptions);
    const firsts = toValue(plain.map(([word = '']) => word));
    switch (name) {
      case 'exec':
        this.#start(options[0] === '-a' ? operands.map((words) => words.slice(2)) : plain);
        this.#mayHaveEnded ||= options.length > 0;
        break;
      case 'builtin':
      case 'command':
        if (/^-p?[vV]/.test(options[0] ?? '')) break;
        this.#branch(plain, ([program = '', ...rest]) => {
          if (!PLAIN_BUILTINS.has(program) && !this.#runBuiltin(program, [rest], input))
            this.#start([[program, ...rest]]);
        });
        break;
      case 'exit':
        this.#mayHaveEnded ||= !/^[1-9]/.test(options[0] ?? '');
        break;
      case 'break':
      case 'continue':
      case 'return':
        this.#jumps = [mergeVariables([this.variables, ...this.#jumps])];
        break;
      case 'eval':
        this.#branch(operands, (words) => this.run({ text: words.join(' ') }));
        break;
      case 'trap':
        if (options.length > 1 && options[0] !== '-') this.#followLater(firsts);
        break;
      case '.':
      case 'source':
        this.#branch(firsts, (file) => this.#source(file));
        break;
      case 'cd':
      case 'pushd':
        this.variables.set(
          'PWD',
          toValue(firsts.flatMap((directory) => predictOutput(this, ['realpath', directory], []))).map(
            (path) => path || UNKNOWN,
          ),
        );
        break;
      case 'set':
        if (options.includes('--') || !/^[-+]/.test(options[0] ?? '-'))
          this.variables.set('@', toValue(plain.map(fromWords)));
        break;
      case 'shift':
        this.#shift(Number(options[0] ?? 1));
        break;
      case 'mapfile':
      case 'read':
      case 'readarray':
        for (const variable of plain.flat())
          this.variables.set(variable, toValue(input.flatMap((text) => text.split('\n'))));
        break;
      case 'unset':
        for (const variable of plain.flat()) this.variables.set(variable, ['']);
        break;
      default:
        return false;
    }
    return true;
  }

  /** Follows the handler of a signal, which leaves the current state as it is. */
  #followLater(handlers: Value): void {
    const mayHaveEnded = this.#mayHaveEnded;
    this.#branch([...handlers, ''], (text) => this.run({ text }));
    this.#mayHaveEnded = mayHaveEnded;
  }

  #source(name: string): void {
    if (name.includes(UNKNOWN))
      this.#tracer.warn(this.#place, 'the name of a sourced script is known only at run time');
    const outer = valueOf(this.variables, 'BASH_SOURCE');
    const inPath = searchPath(this, name, (node) => node?.kind === 'file');
    this.#branch(inPath.length > 0 ? inPath : locate(this, name), (file) => {
      this.variables.set('BASH_SOURCE', [file.called]);
      this.run({ text: this.#tracer.readScript(file) ?? '', path: file.path });
    });
    this.variables.set('BASH_SOURCE', outer);
  }

  #shift(count: number): void {
    const isAnyCount = this.#loops > 0 || Number.isNaN(count);
    const rests = valueOf(this.variables, '@')
      .values()
      .map(toWords)
      .flatMap((words) =>
        isAnyCount ? words.keys().map((index) => words.slice(index)) : [words.slice(count)],
      );
    this.variables.set('@', toValue(rests.map(fromWords)));
  }
}

/** Whether a command is run for its effect and not as a condition. */
function isAction(node: SyntaxNode): boolean {
  return (
    node.type === 'Command' &&
    /^(?:cd|chmod|chown|cp|echo|export|ln|mkdir|mv|rm|sleep|touch|\.?\/.*)$/.test(node.name?.value ?? '')
  );
}

function withoutOptions(words: readonly string[]): readonly string[] {
  const at = words.findIndex((word) => word === '--' || !word.startsWith('-'));
  return at < 0 ? [] : words.slice(words[at] === '--' ? at + 1 : at);
}
