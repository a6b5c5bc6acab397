/** A call whose first argument is a string, or a list that starts with one, and the rest of its line. */
const CALL = /(?<![\w.])([\w.]+)\(\s{0,200}(\[\s{0,200})?(["'`])([^\n]{1,1000}?)\3(?=([^\n]{0,1000}))/g;
const STRING = /(["'])(.*?)\1/g;

const LANGUAGES = [
  {
    interpreter: /^python[\d.]*$/,
    module: /\b(?:os|subprocess)\b/,
    comment: '#',
    direct:
      /^(?:subprocess\.(?:run|call)|(?:subprocess\.)?(?:Popen|check_call|check_output)|os\.exec[lv]p?e?)$/,
    inShell: /^(?:os\.(?:system|popen)|subprocess\.get(?:status)?output)$/,
  },
  {
    interpreter: /^node(?:js)?$/,
    module: /child_process/,
    comment: '//',
    direct: /(?:^|\.)(?:spawn|execFile)(?:Sync)?$/,
    // Regular expressions and databases have a method `exec` too.
    inShell: /(?:^|\.)execSync$|^(?:(?:child_process|childProcess|cp)\.)?exec$/,
  },
];

export interface ScriptCall {
  readonly line: number;
  readonly words: readonly string[];
}

/** The commands that a Python or Node script names literally in calls of its standard library. */
export function* findScriptCalls(interpreter: string, readText: () => string): Generator<ScriptCall> {
  const language = LANGUAGES.find((each) => each.interpreter.test(interpreter));
  const text = language === undefined ? '' : readText();
  if (!language?.module.test(text)) return;
  for (const match of text.matchAll(CALL)) {
    const [, name = '', list, , first = '', rest = ''] = match;
    const isDirect = language.direct.test(name);
    if (!isDirect && !language.inShell.test(name)) continue;
    const lines = text.slice(0, match.index).split('\n');
    if (lines.at(-1)?.trimStart().startsWith(language.comment)) continue;
    const isInShell = !isDirect || /shell\s*[=:]\s*true/i.test(rest);
    // The arguments of `os.exec*` repeat the program.
    const args = Array.from(rest.matchAll(STRING), ([, , word = '']) => word).slice(
      list === undefined && name.startsWith('os.') ? 1 : 0,
    );
    yield { line: lines.length, words: isInShell ? ['/bin/sh', '-c', first] : [first, ...args] };
  }
}
