import { dirname } from 'node:path/posix';
import { guessFromArguments } from './argument-guesses.ts';
import type { Effect, Invocation } from './effect.ts';
import { readFiles, type TextFile } from './file-search.ts';
import { UNKNOWN } from './values.ts';

/**
 * Matches a function call in source code. It captures the function's name and, if the first argument is a string or a
 * list that starts with a string, that string and the rest of the line.
 */
const CALL =
  /(?<![\w.])([\w.]{1,200})\((?:\s{0,200}(\[\s{0,200})?(["'`])([^\n]{1,1000}?)\3(?=([^\n]{0,1000})))?/g;
const STRING = /(["'])(.*?)\1/g;
const MAX_SOURCE_FILES = 2_000;
const DEPENDENCY = /\/(?:node_modules|usr\/share\/nodejs)\//;

interface Language {
  readonly interpreter: RegExp;
  /** Matches the interpreter's option whose value is code, such as `-c` for Python. */
  readonly inline: RegExp;
  /** Matches the interpreter's options that take the next argument as their value, apart from those in `inline`. */
  readonly valued: RegExp;
  readonly findCalls: (text: string) => Iterable<Call>;
  /**
   * Returns the paths of the files that a source file may import. Each path is looked up in the directory of that
   * source file, in the directory of the main script, and in the working directory.
   */
  readonly findImports?: (text: string) => readonly string[];
}

interface Call {
  readonly offset: number;
  /**
   * The command that the call starts. It is absent if the command cannot be read from the source code, and always for
   * Perl, Ruby and PHP.
   */
  readonly words?: readonly string[];
}

const PYTHON_CALLS = {
  module: /\b(?:os|subprocess|ctypes)\b/,
  direct:
    /^(?:subprocess\.(?:run|call)|(?:subprocess\.)?(?:Popen|check_call|check_output)|os\.exec[lv]p?e?)$/,
  inShell: /^(?:os\.(?:system|popen)|subprocess\.get(?:status)?output)$/,
};
const NODE_CALLS = {
  module: /child_process/,
  direct: /(?:^|\.)(?:spawn|execFile)(?:Sync)?$/,
  // Match a plain `exec(...)`, and `exec` on the usual names for the module `child_process`. Other calls, such as
  // `pattern.exec(...)` or `db.exec(...)`, do not start a program.
  inShell: /(?:^|\.)execSync$|^(?:(?:child_process|childProcess|cp)\.)?exec$/,
};
/** Matches a call that starts a program in Ruby, Perl or PHP. */
const OTHER_CALL =
  /(?<![\w$>:])(?:system|exec|spawn|popen|shell_exec|passthru|proc_open)(?:\(| ["'$@{])|= ?`/g;

const LANGUAGES: readonly Language[] = [
  {
    interpreter: /^python[\d.]*$/,
    inline: /^-[A-Za-z]*c$/,
    valued: /^-[WX]$/,
    findCalls: (text) => findLiteralCalls(text, PYTHON_CALLS),
    findImports: (text) =>
      Array.from(text.matchAll(/^[ \t]*(?:from[ \t]+([\w.]+)[ \t]+)?import[ \t(]+([\w., ]+)/gm)).flatMap(
        ([, from, names = '']) =>
          ['', ...(names.match(/[\w.]+/g) ?? [])].flatMap((name) => pythonFiles(`${from ?? ''}.${name}`)),
      ),
  },
  {
    interpreter: /^node(?:js)?$/,
    inline: /^(?:-[ep]|--eval|--print)$/,
    valued: /^(?:-r|--require|--import|--loader)$/,
    findCalls: (text) => findLiteralCalls(text, NODE_CALLS),
    findImports: (text) =>
      Array.from(text.matchAll(/\b(?:require\(|from |import[ (])["'](\.[^"'\n]{0,500})["']/g)).flatMap(
        ([, path = '']) => [path, `${path}.js`, `${path}/index.js`],
      ),
  },
  {
    interpreter: /^(?:perl|ruby)[\d.]*$/,
    inline: /^-[a-z]*[eE]$/,
    valued: /^-[ICr]$/,
    findCalls: findOtherCalls,
  },
  { interpreter: /^php[\d.]*$/, inline: /^-r$/, valued: /^-[cd]$/, findCalls: findOtherCalls },
];

/**
 * Finds the programs that a Python or Node.js script starts, for example with `subprocess.run`. In a Perl, Ruby or PHP
 * script, a call that starts a program gives only a warning. Returns undefined if the invoked program is not one of
 * these interpreters.
 */
export function findScriptCalls(invocation: Invocation): readonly Effect[] | undefined {
  const language = LANGUAGES.find(({ interpreter }) => interpreter.test(invocation.name));
  if (language === undefined) return undefined;
  const { args } = invocation;
  const at = args.findIndex(
    (word, index) => !word.startsWith('-') && !language.valued.test(args[index - 1] ?? ''),
  );
  if (at < 0) return [];
  const [operand = '', ...rest] = args.slice(at);
  if (language.inline.test(args[at - 1] ?? '')) return findEffects(language, { path: '', text: operand });
  // An argument of Python may name a module instead of a file, as `app` does in `gunicorn app:main`. So also look for
  // the source files of modules with those names.
  const modules = invocation.name.startsWith('python')
    ? [operand, ...rest].flatMap((word) => pythonFiles(/^([\w.]+)(?::|$)/.exec(word)?.[1] ?? ''))
    : [];
  const sources = new Map<string, TextFile>();
  const add = (path: string) => {
    for (const file of readFiles(invocation, path))
      if (sources.size < MAX_SOURCE_FILES && !DEPENDENCY.test(file.path)) sources.set(file.path, file);
  };
  for (const path of [operand, ...modules]) add(path);
  for (const { path, text } of sources.values())
    for (const imported of language.findImports?.(text) ?? [])
      for (const directory of [dirname(path), dirname(operand), '.']) add(`${directory}/${imported}`);
  return [
    ...sources.values().flatMap((source) => findEffects(language, source)),
    ...guessFromArguments({ ...invocation, args: rest }),
  ];
}

function pythonFiles(module: string): readonly string[] {
  const path = module.split('.').filter(Boolean).join('/');
  return path === '' ? [] : [`${path}.py`, `${path}/__init__.py`, `${path}/__main__.py`];
}

/**
 * Returns the commands that one source file starts. If a command cannot be read from the source, for example because it
 * is built at run time, the result also has one warning. `path` is empty for code from the command line, as in
 * `python -c CODE`.
 */
function findEffects({ findCalls }: Language, { path, text }: TextFile): readonly Effect[] {
  const effects: Effect[] = [];
  let [line, lineStart, lineEnd, hasGap] = [1, 0, text.indexOf('\n'), false];
  for (const { offset, words } of findCalls(text)) {
    for (; lineEnd >= 0 && lineEnd < offset; lineEnd = text.indexOf('\n', lineStart))
      [line, lineStart] = [line + 1, lineEnd + 1];
    if (/^\s*(?:#|\/\/)/.test(text.slice(lineStart, Math.min(offset, lineStart + 200)))) continue;
    const place = path === '' ? {} : { place: `${path}:${line}` };
    if (words !== undefined) effects.push({ words, certainty: 'possible', ...place });
    else if (!hasGap)
      effects.push({
        message: 'this script starts a command that the plugin cannot analyze',
        closedBy: 'imageFiles',
        ...place,
      });
    hasGap ||= words === undefined;
  }
  return effects;
}

function* findLiteralCalls(text: string, { module, direct, inShell }: typeof NODE_CALLS): Generator<Call> {
  if (!module.test(text)) return;
  for (const match of text.matchAll(CALL)) {
    const [, name = '', list, , literal, rest = ''] = match;
    const offset = match.index;
    // Python's `ctypes.util.find_library` runs `ldconfig -p` to search the cache of the dynamic loader.
    if (/(?:^|\.)find_library$/.test(name)) yield { offset, words: ['/sbin/ldconfig', '-p'] };
    const isDirect = direct.test(name);
    if (!isDirect && !inShell.test(name)) continue;
    if (literal === undefined) {
      yield { offset };
      continue;
    }
    const first = literal.replaceAll(/\$\{[^}]*\}/g, UNKNOWN) + (/^\s*[+%]/.test(rest) ? UNKNOWN : '');
    const isInShell = !isDirect || /shell\s*[=:]\s*true/i.test(rest);
    // In `os.execl("ls", "ls", "-l")`, the argument list repeats the program's name, so skip that string.
    const args = Array.from(rest.replace(/\);.*/, '').matchAll(STRING), ([, , word = '']) => word).slice(
      list === undefined && name.startsWith('os.') ? 1 : 0,
    );
    yield { offset, words: isInShell ? ['/bin/sh', '-c', first] : [first, ...args] };
  }
}

function findOtherCalls(text: string): Iterable<Call> {
  return text.matchAll(OTHER_CALL).map(({ index }) => ({ offset: index }));
}
