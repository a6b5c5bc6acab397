// Divides a shell command into words, and keeps where each literal character of a word stands. Only those characters may
// be redacted. The input is a tenant's and may be cut, so this is one pass that accepts any text.
//
// Shells differ in a few constructs, and this reader does not follow all of them. From such a construct on, quotes protect
// nothing here, so a command that a shell would run cannot pass for a quoted value.
import type { Quoting } from '../shell/placeholders.ts';

/** In the text of a word, this stands for an expansion. */
export const EXPANSION = '\0';

/** Characters that follow each other in the word and in the shell command. */
export interface LiteralRun {
  /** In the text of the word. */
  readonly offset: number;
  readonly length: number;
  /** In the shell command. */
  readonly start: number;
  /** The run is one character, and a backslash precedes it. */
  readonly isEscaped: boolean;
  readonly quoting: Quoting;
}

export interface LiteralWord {
  /** After quote removal. */
  text: string;
  readonly runs: LiteralRun[];
}

export interface WordList {
  readonly words: LiteralWord[];
  /** False for the target of a redirection, a comment, and whatever follows a construct that is not understood. */
  isCommand: boolean;
  /** The command that gets the output of this one by a pipe or a substitution, or that gets this here-string. */
  receiver: WordList | undefined;
}

/** What is being read, in the whole text or within one substitution. */
interface Level {
  readonly closing: ')' | '`' | undefined;
  quoting: Quoting;
  list: WordList;
  word: LiteralWord | undefined;
  /** The operator whose target is the next word. */
  redirection: string | undefined;
  /** The number of open `${`. */
  braces: number;
}

const LITERAL: Readonly<Record<Quoting, RegExp>> = {
  none: /[^ \t\n;&|<>()`'"\\$}]+/y,
  double: /[^"\\$`}]+/y,
  single: /[^'\\`]+/y,
};
const VARIABLE = /\$(?:[a-zA-Z_]\w*|[\d@*#?$!-]|\{[#!]?\w*:?[-=+?]?|\(\([^'"`()]*\)\))/y;
const REDIRECTION = /&?[<>]+[&|]?/y;
/** A here-document, arithmetic, and `$'` with a backslash before its first quote. */
const NOT_UNDERSTOOD = /<<(?!<)|\$?\(\(|\$\[|\$'[^']*\\'/y;
const UNPROTECTED_TOKEN =
  /(?<end>[\n;&|()`])|(?<blank>[ \t<>])|['"\\]|\$\{?\w*|(?<literal>[^ \t\n;&|<>()`'"\\$]+)/g;

/** The words of each simple command, also of those in substitutions. */
export function readLiteralWords(text: string): WordList[] {
  return new WordReader(text).read();
}

class WordReader {
  readonly #text: string;
  readonly #lists: WordList[] = [];
  readonly #outer: Level[] = [];
  #level: Level;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
    this.#level = this.#createLevel(undefined);
  }

  read(): WordList[] {
    while (this.#at < this.#text.length) this.#readToken();
    return this.#lists.filter(({ words }) => words.length > 0);
  }

  #readToken(): void {
    const { quoting, word } = this.#level;
    const character = this.#text.charAt(this.#at);
    const literalLength = this.#measure(LITERAL[quoting]);
    if (character === '#' && word === undefined) this.#readComment();
    else if (literalLength > 0) this.#addLiteral(literalLength);
    else if (quoting !== 'single' && this.#measure(VARIABLE) > 0) this.#readVariable();
    else if (this.#isNotUnderstood(character)) this.#readUnprotected(this.#text.length);
    else if (character === "'" || character === '"') this.#readQuote(character);
    else if (quoting === 'single') this.#addLiteral(1);
    else if (character === '\\') this.#readEscape();
    else if (character === '$') this.#readDollar();
    else if (character === '}') this.#readBrace();
    else if (character === this.#level.closing) this.#closeLevel();
    else if (character === '`') this.#openLevel('`', 1);
    else this.#readOperator(character);
  }

  #isNotUnderstood(character: string): boolean {
    const { quoting, closing, braces, word } = this.#level;
    // A shell looks for the closing backtick, and removes backslashes, before it reads the quotes between.
    const isHidden = character === '\\' || (character === '`' && (quoting !== 'none' || closing !== '`'));
    if (isHidden && (closing === '`' || this.#outer.some((level) => level.closing === '`'))) return true;
    // A pattern of `case` ends with a parenthesis that closes nothing.
    if (closing !== undefined && word?.text === 'case') return true;
    if (braces > 0 && character !== '}' && character !== '$') return true;
    return quoting !== 'single' && this.#measure(NOT_UNDERSTOOD) > 0;
  }

  #readComment(): void {
    const lineEnd = this.#text.indexOf('\n', this.#at);
    this.#level.list = this.#addList({ isCommand: false });
    this.#readUnprotected(lineEnd < 0 || this.#outer.length > 0 ? this.#text.length : lineEnd);
  }

  /** Reads up to `end` as if quotes and backslashes had no effect. */
  #readUnprotected(end: number): void {
    const level = this.#level;
    const start = this.#at;
    level.quoting = 'none';
    for (const { 0: token, index, groups = {} } of this.#text.slice(start, end).matchAll(UNPROTECTED_TOKEN)) {
      this.#at = start + index;
      if (groups['literal'] !== undefined) this.#addLiteral(token.length);
      if ((groups['end'] ?? groups['blank']) !== undefined) level.word = undefined;
      if (groups['end'] !== undefined) level.list = this.#addList({ isCommand: false });
    }
    this.#at = end;
  }

  #readQuote(character: '"' | "'"): void {
    const opened = character === '"' ? 'double' : 'single';
    this.#currentWord();
    this.#level.quoting = this.#level.quoting === 'none' ? opened : 'none';
    this.#at++;
  }

  #readEscape(): void {
    const next = this.#text.charAt(this.#at + 1);
    if (next === '\n' || next === '') this.#at += 2;
    else if (this.#level.quoting === 'double' && !'"$`\\'.includes(next)) this.#addLiteral(1);
    else {
      this.#at++;
      this.#addLiteral(1, { isEscaped: true });
    }
  }

  #readVariable(): void {
    if (this.#text.startsWith('${', this.#at)) this.#level.braces++;
    this.#addExpansion(this.#measure(VARIABLE));
  }

  #readDollar(): void {
    const next = this.#text.charAt(this.#at + 1);
    if (next === '(') this.#openLevel(')', 2);
    else if (this.#level.quoting === 'none' && (next === "'" || next === '"')) this.#addExpansion(1);
    // A shell joins a continued line before it reads what follows the dollar sign.
    else if (this.#text.startsWith('\\\n', this.#at + 1)) this.#readUnprotected(this.#text.length);
    else this.#addLiteral(1);
  }

  #readBrace(): void {
    if (this.#level.braces === 0) {
      this.#addLiteral(1);
      return;
    }
    this.#level.braces--;
    this.#addExpansion(1);
  }

  #readOperator(character: string): void {
    const level = this.#level;
    const redirectionLength = this.#measure(REDIRECTION);
    if (character === '(') {
      const isSubstitution = level.redirection !== undefined;
      const before = level.list;
      this.#openLevel(')', 1);
      level.list = this.#addList({ isCommand: true, receiver: level.list.receiver });
      if (!isSubstitution) {
        // A subshell reads from the pipe before it, and writes to the pipe after it.
        before.receiver = this.#level.list;
        this.#level.list.receiver = level.list;
      }
    } else if (redirectionLength > 0) {
      const isDescriptor = /^\d$/.test(level.word?.text ?? '') && level.list.words.at(-1) === level.word;
      if (isDescriptor) level.list.words.pop();
      level.redirection = this.#text.slice(this.#at, this.#at + redirectionLength);
      this.#at += redirectionLength;
    } else {
      if (character !== ' ' && character !== '\t') this.#readSeparator(character);
      this.#at++;
    }
    level.word = undefined;
  }

  #readSeparator(character: string): void {
    const level = this.#level;
    // The receiver is still to come after `|&`, and after a line break that follows a pipe.
    if (level.list.isCommand && level.list.words.length === 0 && /[&\n]/.test(character)) return;
    const next = this.#addList({ isCommand: true, receiver: level.list.receiver });
    if (character === '|' && this.#text.charAt(this.#at + 1) !== '|') {
      for (const list of this.#findWriters()) list.receiver = next;
    }
    level.list = next;
  }

  /** The commands whose output a pipe gets here: the last one, or those of the group `{ …; }` that it closes. */
  #findWriters(): WordList[] {
    const { list } = this.#level;
    if (list.words[0]?.text !== '}') return [list];
    const start = this.#lists.findLastIndex(({ words }) => words[0]?.text === '{');
    const group = this.#lists.slice(start, -1);
    return group.filter(({ isCommand, receiver }) => isCommand && receiver === list.receiver);
  }

  #openLevel(closing: Level['closing'], openingLength: number): void {
    this.#addExpansion(openingLength);
    this.#outer.push(this.#level);
    this.#level = this.#createLevel(closing);
  }

  #closeLevel(): void {
    this.#level = this.#outer.pop() ?? this.#level;
    this.#at++;
  }

  #createLevel(closing: Level['closing']): Level {
    const list = this.#addList({ isCommand: true, receiver: this.#outer.at(-1)?.list });
    return { closing, quoting: 'none', list, word: undefined, redirection: undefined, braces: 0 };
  }

  #addList({ isCommand, receiver }: { isCommand: boolean; receiver?: WordList | undefined }): WordList {
    const list = { words: [], isCommand, receiver };
    this.#lists.push(list);
    return list;
  }

  #currentWord(): LiteralWord {
    const level = this.#level;
    if (level.word === undefined) {
      level.word = { text: '', runs: [] };
      const receiver = level.redirection === '<<<' ? level.list : undefined;
      const list =
        level.redirection === undefined ? level.list : this.#addList({ isCommand: false, receiver });
      list.words.push(level.word);
      level.redirection = undefined;
    }
    return level.word;
  }

  #addLiteral(length: number, { isEscaped } = { isEscaped: false }): void {
    const word = this.#currentWord();
    word.runs.push({
      offset: word.text.length,
      length,
      start: this.#at,
      isEscaped,
      quoting: this.#level.quoting,
    });
    word.text += this.#text.slice(this.#at, this.#at + length);
    this.#at += length;
  }

  #addExpansion(length: number): void {
    this.#currentWord().text += EXPANSION;
    this.#at += length;
  }

  /** The length of what a sticky pattern matches here, or 0. */
  #measure(pattern: RegExp): number {
    pattern.lastIndex = this.#at;
    return pattern.test(this.#text) ? pattern.lastIndex - this.#at : 0;
  }
}
