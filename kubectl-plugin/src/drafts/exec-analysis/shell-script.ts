// Finds the commands of a shell script without running it. The analysis follows the branches that may run, and tracks
// the possible values of each variable.
import {
  type AndOr,
  type Command,
  type Elif,
  forEachChild,
  type If,
  parse,
  type SyntaxNode,
  type While,
} from 'unbash';
import type { Directory } from '../../image/file-tree.ts';
import { predictOutput } from './command-output.ts';
import {
  agree,
  dependsOnRunTime,
  negate,
  type Outcome,
  predictExpression,
  predictOutcome,
  selectItems,
} from './conditions.ts';
import { locate, searchPath } from './file-search.ts';
import { assign, changeVariables, DECLARATIONS, PLAIN_BUILTINS, withoutOptions } from './shell-builtins.ts';
import { ShellState } from './shell-state.ts';
import { expandText, expandWords, type ExpansionScope } from './shell-words.ts';
import type { Caller, Tracer } from './tracer.ts';
import { fromWords, toValue, toWords, UNKNOWN, type Value, valueOf } from './values.ts';

/** The name of a pseudo-variable that holds what the last command printed, for pipes and `$(...)`. */
const OUTPUT = '>';
const MAX_CALLS = 64;
/**
 * Matches the condition in `while [ -h "$FILE" ]`. Scripts commonly use that loop to find their own real path when they
 * were started through a symbolic link.
 */
const LINK_LOOP = /^\[\[? -[hL] "?\$\{?(\w+)\}?"? \]/;

export interface ShellScript {
  readonly text: string;
  /** The path of the script's file. It is absent if the text is the argument of `sh -c`, `eval` or `trap`. */
  readonly path?: string;
}

/** Reports the commands of a shell script to `tracer`, without running it. Functions are followed only when called. */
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
  readonly #state: ShellState;
  readonly #tracer: Tracer;
  readonly #functions = new Map<string, { readonly body: SyntaxNode; readonly script: ShellScript }>();
  /** The shell functions and scripts whose analysis is in progress. A recursive call to one of them is skipped. */
  readonly #active = new Set<unknown>();
  /** The values to restore when the current function returns, for the variables that it declared `local`. */
  #shadowed = new Map<string, Value>();
  #script: ShellScript = { text: '' };
  #place: string;
  /** The number of enclosing loops in the current function. */
  #loops = 0;
  /**
   * Whether the analysis predicts the result of conditions in order to skip branches that cannot run. It is false in
   * the pass that follows all branches, and in the handler of a `trap`. It is also false in the body of a loop, because
   * later iterations are not simulated and could take another branch.
   */
  #decides: boolean;

  constructor({ variables, place, isCertain }: Caller, tracer: Tracer) {
    this.root = tracer.root;
    this.#state = new ShellState(variables, { isUnconditional: isCertain });
    this.#tracer = tracer;
    this.#place = place;
    this.#decides = tracer.branches === 'reachable';
  }

  get variables(): Map<string, Value> {
    return this.#state.variables;
  }

  run(script: ShellScript): void {
    this.#enter(script.text, script, () => {
      const tree = parse(script.text);
      const [error] = tree.errors ?? [];
      if (error !== undefined)
        this.#tracer.warn(
          this.#placeOf(error.pos),
          'the plugin does not understand the shell syntax here, so it may miss programs',
        );
      this.#visit(tree);
    });
  }

  substitute(node: SyntaxNode): Value {
    const inner = this.#state.inSubshell(() => this.#visitChildren(node));
    const output = valueOf(inner, OUTPUT);
    this.variables.set(OUTPUT, output);
    return output;
  }

  nest<Result>(follow: () => Result): Result {
    return this.#tracer.nest(this.#script.path ?? this.#place, follow);
  }

  #enter(key: unknown, script: ShellScript, follow: () => void): void {
    if (this.#active.has(key)) return;
    if (this.#active.size === MAX_CALLS) {
      this.#tracer.warn(this.#place, 'the calls are nested too deeply to analyze');
      return;
    }
    const outer = [this.#script, this.#place, this.#state.jumps] as const;
    [this.#script, this.#state.jumps] = [script, []];
    this.#active.add(key);
    follow();
    this.#active.delete(key);
    this.#state.land();
    [this.#script, this.#place, this.#state.jumps] = outer;
  }

  #placeOf(offset: number): string {
    const { path, text } = this.#script;
    let line = 1;
    for (let at = text.indexOf('\n'); at >= 0 && at < offset; at = text.indexOf('\n', at + 1)) line++;
    return path === undefined ? this.#place : `${path}:${line}`;
  }

  #visitChildren(node: SyntaxNode): void {
    this.nest(() => forEachChild(node, (child) => void this.#visit(child)));
  }

  /**
   * Analyzes parts of a shell script in order. Returns true if the last part will succeed, false if it will fail, and
   * undefined if that is not known.
   */
  #visit(...nodes: readonly SyntaxNode[]): Outcome {
    let outcome: Outcome;
    for (const node of nodes)
      outcome = !this.#state.hasEnded && this.#tracer.takeStep() ? this.#visitNode(node) : undefined;
    return this.#decides ? outcome : undefined;
  }

  #oneOf(paths: readonly (readonly SyntaxNode[])[]): void {
    this.#state.branch(paths, (path) => this.#visit(...path));
  }

  #visitNode(node: SyntaxNode): Outcome {
    switch (node.type) {
      case 'Command':
        return this.#visitCommand(node);
      case 'AndOr':
        return this.#visitAndOr(node);
      case 'CompoundList':
        return this.nest(() => node.commands.map((command) => this.#visit(command)).at(-1));
      case 'Statement': {
        const outcome = this.#visit(node.command);
        this.#state.hasEnded &&= node.background !== true;
        return outcome;
      }
      case 'Pipeline': {
        const outcomes = node.commands.map((command) => {
          const outcome = this.#visit(command);
          this.#state.hasEnded = false;
          return outcome;
        });
        return node.prefixes.filter(({ type }) => type === 'Negation').reduce(negate, outcomes.at(-1));
      }
      case 'TestCommand':
        this.#visitChildren(node);
        return this.#decides ? predictExpression(this, node.expression) : undefined;
      case 'Function':
        this.#functions.set(node.name.value, { body: node.body, script: this.#script });
        break;
      case 'If':
        this.#visitIf(node);
        break;
      case 'Case': {
        this.#visit(node.word);
        const { items, isExhaustive } = this.#decides
          ? selectItems(this, node.word, node.items)
          : { items: node.items, isExhaustive: false };
        this.#oneOf([...items.map(({ body }) => [body]), ...(isExhaustive ? [] : [[]])]);
        break;
      }
      case 'For': {
        const list = node.wordlist ? expandWords(this, node.wordlist) : valueOf(this.variables, '@');
        this.variables.set(node.name.value, toValue(list.flatMap(toWords)));
        this.#loop(node.body);
        break;
      }
      case 'While':
        this.#visitWhile(node);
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
      case 'Redirect':
        for (const file of node.target === undefined ? [] : expandText(this, node.target))
          if (/^&?>[>|]?$/.test(node.operator)) this.#tracer.write(this, file, this.#placeOf(node.pos));
        break;
      case 'Subshell':
      case 'CommandExpansion':
      case 'ProcessSubstitution':
        this.substitute(node);
        break;
      default:
        this.#visitChildren(node);
    }
    return undefined;
  }

  #visitIf(node: If): void {
    const choices: (If | Elif)[] = [node, ...node.elif];
    const paths: (readonly SyntaxNode[])[] = [];
    const isExhaustive = choices.some(({ clause, then }) => {
      // An `elif` condition runs only if the earlier conditions fail. Unless they are known to fail, follow it as an
      // optional branch.
      let outcome = paths.length === 0 ? this.#visit(clause) : undefined;
      if (paths.length > 0) this.#state.branch([[clause], []], (path) => (outcome ??= this.#visit(...path)));
      if (outcome !== false) paths.push([then]);
      return outcome === true;
    });
    this.#oneOf(isExhaustive ? paths : [...paths, node.else ? [node.else] : []]);
  }

  #visitAndOr({ commands, operators }: AndOr): Outcome {
    let outcome: Outcome;
    // In `cd /app && ./server`, `./server` runs only if `cd` succeeds. Commands such as `cd` are assumed to succeed.
    // `isLikely` stays true while the next command is reached under that assumption, and such a command is not treated
    // as an optional branch.
    let isLikely = true;
    for (const [index, command] of commands.entries()) {
      const needed = operators[index - 1] !== '||';
      isLikely &&= needed;
      if (index === 0 || outcome === needed) outcome = this.#visit(command);
      else if (outcome === undefined) {
        let own: Outcome;
        this.#state.branch(
          isLikely ? [[command]] : [[command], []],
          (path) => (own ??= this.#visit(...path)),
        );
        outcome = own === !needed ? own : undefined;
      }
      isLikely &&= isAction(command);
    }
    return outcome;
  }

  #visitWhile({ kind, clause, body }: While): void {
    const [, link] = LINK_LOOP.exec(this.#script.text.slice(clause.pos, clause.end)) ?? [];
    const targets = valueOf(this.variables, link ?? '').flatMap((path) =>
      predictOutput(this, ['realpath', path], []),
    );
    if (this.#visit(clause) === (kind === 'until')) return;
    this.#loop(body);
    if (link !== undefined) this.variables.set(link, toValue(targets));
  }

  #loop(body: SyntaxNode): void {
    const [args, decides] = [this.variables.get('@'), this.#decides];
    this.#loops++;
    this.#decides = false;
    this.#oneOf([[body], []]);
    // If the loop's body changed `$@`, the loop probably parses options with `shift`. Analyze the body a second time,
    // so that the analysis also covers an option after the first one.
    if (this.variables.get('@') !== args) this.#oneOf([[body], []]);
    this.#decides = decides;
    this.#loops--;
    this.#state.land();
  }

  #visitCommand({ name, prefix, args, redirects, pos }: Command): Outcome {
    const input = redirects.some(({ operator }) => operator.startsWith('<'))
      ? [UNKNOWN]
      : valueOf(this.variables, OUTPUT);
    this.#visit(...redirects);
    const assignments = [...prefix, ...args].filter((node) => node.type === 'Assignment');
    const outer = assignments.map(({ name }) => [name, valueOf(this.variables, name)] as const);
    const words = args.filter((node) => node.type === 'Word');
    if (name === undefined || DECLARATIONS.has(name.value)) {
      if (name?.value === 'local') this.#shadowed = new Map([...outer, ...this.#shadowed]);
      for (const word of words) this.#visit(word);
      for (const assignment of assignments) assign(this, assignment);
      return undefined;
    }
    const commands = expandWords(this, [name, ...words]).map(toWords);
    for (const assignment of assignments) assign(this, assignment);
    this.#place = this.#placeOf(pos);
    this.variables.set(OUTPUT, toValue(commands.flatMap((each) => predictOutput(this, each, input))));
    const external: (readonly string[])[] = [];
    this.#state.branch([...Map.groupBy(commands, ([program = '']) => program)], ([program, group]) => {
      const operands = group.map((each) => each.slice(1));
      if (program === '' || PLAIN_BUILTINS.has(program) || this.#callFunction(program, operands)) return;
      if (!this.#runBuiltin(program, operands, input)) external.push(...group);
    });
    this.#start(external, input);
    for (const [variable, value] of outer) this.variables.set(variable, value);
    if (!this.#decides || dependsOnRunTime(words)) return undefined;
    return agree(commands.map((each) => predictOutcome(this, each)));
  }

  #start(commands: readonly (readonly string[])[], input: Value): void {
    const { variables, isCertain } = this.#state;
    this.#tracer.start(commands, { variables, place: this.#place, isCertain, input });
  }

  /** Follows a call of the shell function `name`. Returns false if the script has defined no such function. */
  #callFunction(name: string, operands: readonly (readonly string[])[]): boolean {
    const called = this.#functions.get(name);
    if (called === undefined) return false;
    if (!this.#tracer.mayEnter(`${called.script.path ?? ''} ${name}`)) return true;
    const outer = [this.#shadowed, this.#loops, this.#state.isUnconditional] as const;
    this.#shadowed = new Map([['@', valueOf(this.variables, '@')]]);
    this.#loops = 0;
    this.#state.isUnconditional &&= this.#state.jumps.length === 0;
    this.variables.set('@', toValue(operands.map(fromWords)));
    this.#enter(called, called.script, () => this.#visit(called.body));
    for (const [variable, value] of this.#shadowed) this.variables.set(variable, value);
    [this.#shadowed, this.#loops, this.#state.isUnconditional] = outer;
    return true;
  }

  /** Simulates the shell builtin `name`. Returns false if `name` is not a builtin that is simulated. */
  #runBuiltin(name: string, operands: readonly (readonly string[])[], input: Value): boolean {
    const [options = []] = operands;
    const plain = operands.map(withoutOptions);
    const firsts = toValue(plain.map(([word = '']) => word));
    switch (name) {
      case 'exec':
        this.#start(options[0] === '-a' ? operands.map((words) => words.slice(2)) : plain, input);
        this.#state.mayHaveEnded ||= options.length > 0;
        this.#state.hasEnded ||= this.#decides && plain.every((words) => words.length > 0);
        break;
      case 'builtin':
      case 'command':
        if (/^-p?[vV]/.test(options[0] ?? '')) break;
        this.#state.branch(plain, ([program = '', ...rest]) => {
          if (!PLAIN_BUILTINS.has(program) && !this.#runBuiltin(program, [rest], input))
            this.#start([[program, ...rest]], input);
        });
        break;
      case 'exit':
        this.#state.mayHaveEnded ||= !/^[1-9]/.test(options[0] ?? '');
        this.#state.hasEnded ||= this.#decides;
        break;
      case 'break':
      case 'continue':
      case 'return':
        this.#state.jump();
        break;
      case 'eval':
        this.#state.branch(operands, (words) => this.run({ text: words.join(' ') }));
        break;
      case 'trap':
        if (options.length > 1 && options[0] !== '-') this.#followLater(firsts);
        break;
      case '.':
      case 'source':
        this.#state.branch(firsts, (file) => this.#source(file));
        break;
      default:
        return changeVariables(this, { name, operands, input, isInLoop: this.#loops > 0 });
    }
    return true;
  }

  /**
   * Analyzes the handler of a shell `trap`. All branches of the handler are analyzed, because it runs later, when the
   * variables in its conditions may have other values.
   */
  #followLater(handlers: Value): void {
    const [mayHaveEnded, decides] = [this.#state.mayHaveEnded, this.#decides];
    this.#decides = false;
    this.#state.branch([...handlers, ''], (text) => this.run({ text }));
    [this.#state.mayHaveEnded, this.#decides] = [mayHaveEnded, decides];
  }

  #source(name: string): void {
    if (name.includes(UNKNOWN))
      this.#tracer.warn(this.#place, 'this command sources a script whose name is known only at run time');
    const outer = valueOf(this.variables, 'BASH_SOURCE');
    const inPath = searchPath(this, name, (node) => node?.kind === 'file');
    this.#state.branch(inPath.length > 0 ? inPath : locate(this, name), (file) => {
      this.variables.set('BASH_SOURCE', [file.called]);
      this.run({ text: this.#tracer.readScript(file) ?? '', path: file.path });
    });
    this.variables.set('BASH_SOURCE', outer);
  }
}

/** Returns whether a command is run for its effect, such as `cd` or `mkdir`, rather than to test a condition. */
function isAction(node: SyntaxNode): boolean {
  return (
    node.type === 'Command' &&
    /^(?:cd|chmod|chown|cp|curl|echo|export|install|ln|mkdir|mv|rm|sleep|tar|touch|unzip|wget|\.?\/.*)$/.test(
      node.name?.value ?? '',
    )
  );
}
