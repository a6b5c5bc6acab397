// Follows one command of a container (its entrypoint, a probe or a hook) through scripts, interpreters and wrappers
// without running it, and records each file that the command would execute.
import { basename } from 'node:path/posix';
import { namesPosixShell } from '@runtime-enforcer/api/shell/known-programs';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { MAX_COMMAND_ARGUMENTS } from '@runtime-enforcer/api/resources/limits';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { PluginError } from '../../base/plugin-error.ts';
import { type Directory, isUnknown } from '../../image/file-tree.ts';
import type { ContainerView } from './container-view.ts';
import type { Effect, Invocation } from './effect.ts';
import type { Change, Workspace } from './file-changes.ts';
import { type FoundFile, listCandidates, locate, type Scope, searchPath } from './file-search.ts';
import type { Gap } from './gap.ts';
import { findKnownEffects, guessEffects, isOpenEnded } from './program-effects.ts';
import { traceShellScript } from './shell-script.ts';
import type { Caller, Tracer } from './tracer.ts';
import { UNKNOWN, valueOf } from './values.ts';
import { findMount } from './volumes.ts';

/**
 * The limits for analyzing one command of a container. A step is one syntax node of a script, or one started program.
 * - `stepsWithRepeats`: after this many steps, a function or script that was already analyzed is skipped.
 * - `steps`: after this many steps, the analysis stops.
 * - `depth`: the longest chain of programs that start each other.
 * - `nesting`: the deepest nesting of shell blocks and substitutions, counted across all calls.
 */
const LIMITS = { stepsWithRepeats: 50_000, steps: 200_000, depth: 32, nesting: 200 };
/** How often a script may appear in one chain of calls. A script that drops privileges often runs itself once more. */
const MAX_RECURSION = 2;
const UNKNOWN_CONTENT =
  'this file is on a volume whose content is not in the manifests, so the programs that it starts are not known';
const FIRST_LINE = /^#![ \t]*(\S+)(.*)/;
const SHELL_SCRIPT = /^#![ \t]*\S*\/(?:env[ \t]+)?[a-z]{0,2}sh\b/;

/** Describes where a file is executed, whether that is certain, and whether an earlier command changed the file. */
export interface Exec extends Pick<Caller, 'place' | 'isCertain'> {
  readonly change: Change | undefined;
  /** Whether the file is executed only as an interpreter, through the `#!` line of a script. */
  readonly isInterpreter: boolean;
}

/**
 * An exec that the analysis of an image predicts. It includes the caller and the arguments, because a policy can limit
 * both.
 */
export interface TracedCall extends Omit<Exec, 'change'> {
  readonly path: string;
  /**
   * Who makes the exec. This is `FirstProgram` for the container's first program, `Runtime` for a probe or a hook, and
   * otherwise the path of the calling program. If a script makes the exec, the caller is the script's interpreter.
   */
  readonly caller: string;
  readonly command: readonly string[];
  /** Whether `command` is known to be exactly the argument list that the kernel will see. */
  readonly isExact: boolean;
  readonly isScript: boolean;
}

interface Call extends Caller {
  readonly isExact?: boolean;
  /**
   * Whether the command is only a guess, for example because its name appears in the arguments of an unknown program.
   */
  readonly isGuess?: boolean;
  /**
   * True if the arguments of this command have already been searched for the names of programs. That can happen for the
   * interpreter of a script, which receives the script's arguments. They are then not searched a second time.
   */
  readonly isExplained?: boolean;
  /** If the command is an interpreter, the path of its script as it appears in the arguments. */
  readonly script?: string;
}

/** Follows the entrypoint, a probe or a hook of a container, and collects the files that it would execute. */
export class CommandTrace implements Tracer {
  /** The command to follow: `entrypoint`, or the field of a probe or hook such as `livenessProbe`. */
  readonly origin: string;
  readonly root: Directory;
  readonly branches: Tracer['branches'];
  /**
   * The files that the command executes, keyed by path. Only one exec is kept for each file. A direct exec is preferred
   * to a use as the interpreter of a script. If some direct execs are certain to happen, the first of those is kept.
   */
  readonly execs = new Map<string, Exec>();
  /**
   * The execs that the command makes, one for each combination of path, caller and arguments. If a combination occurs
   * several times, an occurrence that is certain to happen replaces one that is not.
   */
  readonly calls = new Map<string, TracedCall>();
  readonly gaps: Gap[] = [];
  /** The paths that the command tries to execute, but at which the image has no executable file. */
  readonly absent = new Set<string>();
  /** The reason why the container's command itself cannot start, for example because its program is missing. */
  failure: Gap | undefined;
  readonly #view: ContainerView;
  readonly #command: readonly string[];
  readonly #files: Workspace;
  /** The paths of the shell scripts that are being followed, outermost first. They are used to limit recursion. */
  readonly #stack: string[] = [];
  readonly #entered = new Set<string>();
  readonly #counts = { depth: 0, nesting: 0, steps: 0 };
  #caller: string;

  constructor(view: ContainerView, origin: string, files: Workspace, branches: Tracer['branches']) {
    [this.#view, this.origin, this.#files] = [view, origin, files];
    this.#command = view.commands.get(origin) ?? [];
    this.#caller = origin === 'entrypoint' ? FIRST_PROGRAM : RUNTIME;
    this.root = files.root;
    this.branches = branches;
  }

  /** Follows the command, and fills in the public fields. Throws a PluginError if a script is nested too deeply. */
  run(): this {
    if ((this.#command[0] ?? '') === '')
      this.failure = { place: this.origin, message: 'neither the image nor the container has a command' };
    const { variables } = this.#view;
    this.start([this.#command], { variables, place: '', isCertain: true, isExact: true });
    if (this.#counts.steps > LIMITS.stepsWithRepeats)
      this.warn('', 'the scripts of this container are too complex to analyze completely');
    return this;
  }

  warn(place: string, message: string): void {
    this.gaps.push({ place: place || this.origin, message });
  }

  write(scope: Scope, file: string, place: string): void {
    this.#files.write(scope, file, place || this.origin);
  }

  takeStep(): boolean {
    return ++this.#counts.steps <= LIMITS.steps;
  }

  nest<Result>(file: string, follow: () => Result): Result {
    if (++this.#counts.nesting > LIMITS.nesting)
      throw new PluginError(
        escapeUnprintable(
          `${file || this.origin}: the script is nested more than ${LIMITS.nesting} levels deep`,
        ),
        'learn the policy of this container, or write it by hand',
      );
    const result = follow();
    this.#counts.nesting--;
    return result;
  }

  mayEnter(name: string): boolean {
    const isNew = !this.#entered.has(name);
    this.#entered.add(name);
    return isNew || this.#counts.steps <= LIMITS.stepsWithRepeats;
  }

  readScript({ path, node }: FoundFile): string | undefined {
    const creation = node === undefined ? this.#files.creationOf(path) : undefined;
    if (creation)
      this.warn(
        path,
        `this file is created at ${creation.place}, so the programs that it starts are not known`,
      );
    if (isUnknown(node)) {
      const mount = findMount(this.#view.mounts, path);
      const gap = { place: path, message: mount?.whyUnknown ?? UNKNOWN_CONTENT };
      this.gaps.push(mount?.hasInitFiles === true ? { ...gap, closedBy: 'initFiles' } : gap);
    }
    if (node?.kind !== 'file') return undefined;
    if (node.readText === undefined)
      this.warn(
        path,
        'the script was not read because of its size or name, so the programs that it starts are not known',
      );
    return node.readText?.();
  }

  start(commands: readonly (readonly string[])[], call: Call): void {
    const names = new Set(commands.map(([name = '']) => name).filter((name) => /^[^-]/.test(name)));
    const files = new Map(Array.from(names, (name) => [name, this.#search(name, call)]));
    const paths = new Set([...files.values()].flat().map(({ path }) => path));
    for (const [name, found] of files)
      if (found.length === 0)
        this.#noteMissing(name, { ...call, isCertain: call.isCertain && paths.size === 0 });
    for (const words of commands) {
      // An entrypoint script usually ends in `exec "$@"`, which runs the container's own arguments. So if a command
      // equals the last words of the container's command, treat it as certain to run, even if it is inside a branch of
      // the script. That does not apply to a command that is only a guess.
      const isArguments =
        call.isGuess !== true &&
        words.every((word, index) => word === this.#command.at(index - words.length));
      const isCertain = (call.isCertain && paths.size === 1) || isArguments;
      for (const file of files.get(words[0] ?? '') ?? []) {
        const exec = { place: call.place, isCertain, isInterpreter: false };
        this.#record(file, exec, { command: words, isExact: call.isExact === true });
        this.#follow(file, words.slice(1), {
          ...call,
          isCertain: isCertain && (commands.length === 1 || isArguments),
        });
      }
    }
  }

  #scopeOf({ variables }: Caller): Scope {
    return { root: this.root, variables };
  }

  /** Finds the files that a command name may refer to, including files that an earlier command may have created. */
  #search(name: string, call: Call): readonly FoundFile[] {
    const found = searchPath(this.#scopeOf(call), name);
    // The simulated file system includes changes from branches of the script that may not run, such as a link that
    // replaces a program. So also look the name up in the unchanged image.
    const original = searchPath({ root: this.#view.root, variables: call.variables }, name).filter(
      ({ path, node }) => !isUnknown(node) && found.every((file) => file.path !== path),
    );
    if (found.length > 0) return [...this.#files.withReplaced(found), ...original];
    const reach = name.includes('/') && call.isCertain && this.#counts.depth > 0 ? 'near' : 'written';
    // No known file has this name, so look for a file that an earlier command may have created. An archive that was
    // unpacked into a directory of `PATH` could explain any name, even a mistyped one. So for a name without a slash,
    // such an archive counts only if the exec is certain to happen.
    const created = listCandidates(this.#scopeOf(call), name)
      .filter(({ path, node }) => node === undefined && this.#files.creationOf(path, reach) !== undefined)
      .filter(({ path }) => name.includes('/') || call.isCertain || this.#files.isMentioned(path))
      .slice(0, name.includes('/') ? undefined : 1);
    for (const { path } of created)
      this.#files.mention(this.#scopeOf(call), [path], this.#files.creationOf(path, reach)?.place ?? '');
    return created;
  }

  #record(
    { path, node }: FoundFile,
    exec: Omit<Exec, 'change'>,
    { command: words, isExact }: Pick<TracedCall, 'command' | 'isExact'>,
  ): void {
    const caller = this.#caller;
    // Shorten a long argument list, unless it is the command of a probe or hook. Keep one argument more than a command
    // in the policy field `allowedCommands` can have, so that the shortened list cannot match an allowed command by
    // accident.
    const command = caller === RUNTIME ? words : words.slice(0, MAX_COMMAND_ARGUMENTS + 1);
    const key = JSON.stringify([path, caller, command, exec.isInterpreter]);
    const isScript = node?.kind === 'file' && node.format === 'script';
    if (!this.calls.has(key) || (exec.isCertain && this.calls.get(key)?.isCertain === false))
      this.calls.set(key, { ...exec, path, caller, command, isExact, isScript });
    const known = this.execs.get(path);
    const change = known?.change ?? (node ? this.#files.changeOf(path) : this.#files.creationOf(path));
    const isBetter =
      known === undefined ||
      (!exec.isInterpreter && (known.isInterpreter || (exec.isCertain && !known.isCertain)));
    this.execs.set(path, { ...(isBetter ? exec : known), change });
    if (change?.fileState === 'Created') this.absent.add(path);
  }

  #noteMissing(name: string, call: Call): void {
    const { variables, place, isCertain } = call;
    const isRelative = name.includes('/') && !name.startsWith('/');
    const candidates = listCandidates(this.#scopeOf(call), name);
    const isOwnCommand = this.#counts.depth === 0;
    if (name.includes('/') || isOwnCommand)
      for (const { path } of locate(this.#scopeOf(call), name)) this.absent.add(path);
    const problem = candidates.some(({ node }) => node?.kind === 'file')
      ? 'has no execute bit'
      : 'is not an executable of the image';
    const gap = {
      place: place || this.origin,
      message: `${quote(name)} ${problem}`,
      paths: candidates.map(({ path }) => path),
    };
    if (name.includes(UNKNOWN) || (isRelative && valueOf(variables, 'PWD').includes(UNKNOWN)))
      this.warn(place, 'this command starts a program whose name is known only at run time');
    else if (isOwnCommand) this.failure = gap;
    else if (isCertain) this.gaps.push(gap);
  }

  /** Finds and records the programs that `file` starts when it runs with these arguments. */
  #follow(file: FoundFile, args: readonly string[], call: Call): void {
    const { node, called } = file;
    if (this.#counts.depth === LIMITS.depth)
      this.warn(call.place, 'the calls are nested too deeply to analyze');
    if (this.#counts.depth === LIMITS.depth || !this.takeStep()) return;
    this.#counts.depth++;
    const isProgram = node?.kind === 'file' && (node.format === 'program' || node.format === 'library');
    const text = isProgram ? undefined : this.readScript(file);
    const input = call.input?.flatMap((lines) => lines.split('\n')) ?? [UNKNOWN];
    const invocation = { ...this.#scopeOf(call), file, name: basename(called), args, input };
    const caller = this.#caller;
    this.#caller = text === undefined ? file.path : (findInterpreter(invocation, text) ?? file.path);
    const isExplained = this.#followArguments(invocation, text, call);
    this.#caller = caller;
    if (text !== undefined) this.#followInterpreter(invocation, text, { ...call, isExplained });
    this.#counts.depth--;
  }

  /**
   * Analyzes the programs that another program starts because of its arguments, such as `server` in `env FOO=1 server`.
   * Returns true if the arguments were analyzed. For a script, that tells the caller not to analyze the same arguments
   * again for the script's interpreter.
   */
  #followArguments(invocation: Invocation, script: string | undefined, call: Call): boolean {
    const { name, args, file } = invocation;
    const place = call.place || this.origin;
    if (name === 'busybox' && args[0] !== name)
      return this.#followArguments({ ...invocation, name: args[0] ?? '', args: args.slice(1) }, script, call);
    if (namesPosixShell(name)) {
      this.#followShell(args, call);
      return true;
    }
    const known =
      findKnownEffects(invocation) ?? findKnownEffects({ ...invocation, name: basename(file.path) });
    // For a program that the analysis does not know, guess from its arguments which programs it starts. Scripts need no
    // guess, because they are analyzed through their interpreter. The exception is a non-shell script with the name of
    // a tool that starts other programs, such as `supervisord`.
    const guesses =
      known === undefined && (script === undefined || (isOpenEnded(name) && !SHELL_SCRIPT.test(script)));
    // If this program is the interpreter of a script, the script's path is among its arguments. Remove that path, or
    // the script would be mistaken for a further program that the interpreter starts.
    const own = args.findIndex((word) => !word.startsWith('-'));
    const rest = { ...invocation, args: args.filter((word, index) => index !== own || word !== call.script) };
    for (const effect of known ?? (guesses ? guessEffects(rest) : [])) this.#apply(effect, call);
    this.#files.apply(invocation, place);
    if (known === undefined && !SHELL_SCRIPT.test(script ?? ''))
      this.#files.mention(invocation, args.includes('--') ? args.slice(0, args.indexOf('--')) : args, place);
    return known !== undefined || guesses;
  }

  #apply(effect: Effect, call: Call): void {
    const place = effect.place ?? call.place;
    if (!('words' in effect)) {
      this.gaps.push({ ...effect, place: place || this.origin });
      return;
    }
    const { words, certainty, variables = [] } = effect;
    if (certainty === 'guess' && call.isExplained === true) return;
    this.start([words], {
      ...call,
      place,
      variables: new Map([...call.variables, ...variables]),
      isCertain: call.isCertain && certainty === 'certain',
      isGuess: call.isGuess === true || certainty === 'guess',
      isExact: effect.isExact === true,
    });
  }

  #followInterpreter({ file, args }: Invocation, text: string, call: Call): void {
    const [, interpreter, option = ''] = FIRST_LINE.exec(text) ?? [];
    const words = [...(option.trim() === '' ? [] : [option.trim()]), file.called, ...args];
    const inner = { ...call, place: `${file.path}:1`, script: file.called };
    // The kernel cannot execute a script that has no `#!` line. A shell then runs the file as a shell script, but a
    // container runtime just fails. So warn only if the runtime starts this script directly, at depth 1.
    if (interpreter === undefined && this.#counts.depth === 1)
      this.warn(file.path, 'this script has no "#!" line, so a container runtime cannot start it');
    for (const found of locate(this.#scopeOf(call), interpreter ?? '/bin/sh')) {
      if (found.node === undefined) {
        this.warn(
          file.path,
          `this script cannot start, because its interpreter ${quote(interpreter ?? '/bin/sh')} is not in the image`,
        );
        continue;
      }
      const isInterpreter = interpreter !== undefined;
      const exec = { place: inner.place, isCertain: call.isCertain && isInterpreter, isInterpreter };
      this.#record(found, exec, { command: [found.called, ...words], isExact: false });
      this.#follow(found, words, inner);
    }
  }

  #followShell(args: readonly string[], call: Call): void {
    const at = args.findIndex(
      (word, index) => !/^[-+]/.test(word) && !/^[-+][a-z]*o$/i.test(args[index - 1] ?? ''),
    );
    const [operand = '', ...rest] = args.slice(at);
    if (at < 0)
      this.warn(
        call.place,
        'a shell reads its commands from standard input here, so the programs that it starts are not known',
      );
    else if (args.slice(0, at).some((option) => /^-[a-zA-Z]+$/.test(option) && option.includes('c')))
      traceShellScript({ text: operand }, rest, call, this);
    else if (operand.includes(UNKNOWN))
      this.warn(call.place, 'this command runs a script whose name is known only at run time');
    else {
      const scope = this.#scopeOf(call);
      const here = locate(scope, operand).filter(({ path, node }) => node ?? this.#files.creationOf(path));
      const files = here.length > 0 ? here : searchPath(scope, operand, (node) => node?.kind === 'file');
      if (files.length === 0 && call.isCertain)
        this.warn(call.place, `the script ${quote(operand)} is not in the image`);
      for (const file of this.#files.withReplaced(files)) {
        const { path, called } = file;
        if (this.#stack.filter((each) => each === path).length === MAX_RECURSION || !this.mayEnter(path))
          continue;
        this.#stack.push(path);
        traceShellScript({ text: this.readScript(file) ?? '', path }, [called, ...rest], call, this);
        this.#stack.pop();
      }
    }
  }
}

/** Returns the path of a script's interpreter. For `#!/usr/bin/env python3`, that is the path of `python3`. */
function findInterpreter(scope: Scope, script: string): string | undefined {
  const [, interpreter = '/bin/sh', options = ''] = FIRST_LINE.exec(script) ?? [];
  const named = options.split(/\s+/).find((word) => /^[^-=][^=]*$/.test(word));
  const isEnv = basename(interpreter) === 'env' && named !== undefined;
  return (isEnv ? searchPath(scope, named) : locate(scope, interpreter))[0]?.path;
}
