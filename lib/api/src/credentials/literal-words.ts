// Splits a shell command into words, and records the position of each literal character. Redaction may replace only
// those characters. The input comes from a tenant and may be truncated, so any string is accepted.
//
// Shells differ in a few constructs, such as here-documents, and this parser does not understand all of them. After
// such a construct, it ignores quotes. Otherwise it could mistake a command for a quoted credential, and redaction
// would hide a command that the shell really runs.
import type { Quoting } from '../shell/placeholders.ts';

/** The character that replaces an expansion, such as `$HOME` or `$(date)`, in the `text` of a word. */
export const EXPANSION = '\0';

/** A sequence of literal characters that is contiguous both in a word and in the original shell command. */
export interface LiteralRun {
  /** The index of the first character in the word's `text`. */
  readonly offset: number;
  readonly length: number;
  /** The index of the first character in the shell command. */
  readonly start: number;
  /** Whether this is a single character that a backslash precedes. */
  readonly isEscaped: boolean;
  readonly quoting: Quoting;
}

export interface LiteralWord {
  /** The word without its quotes, and with {@link EXPANSION} in place of each expansion. */
  text: string;
  readonly runs: LiteralRun[];
}

export interface WordList {
  readonly words: LiteralWord[];
  /**
   * Whether the words form a command. They do not if they are the target of a redirection or a comment, or if they
   * begin after shell syntax that `readLiteralWords` cannot parse, such as a here-document.
   */
  isCommand: boolean;
  /**
   * The command that receives these words' output through a pipe or `$(...)`. For a here-string (`<<< WORD`), it is the
   * command that reads the string.
   */
  receiver: WordList | undefined;
}

/** The reader's state in the top-level command, or inside one substitution or subshell. */
interface Level {
  readonly closing: ')' | '`' | undefined;
  quoting: Quoting;
  list: WordList;
  word: LiteralWord | undefined;
  /** The redirection operator that was just read, such as `>`. The next word is its target. */
  redirection: string | undefined;
  /** The number of `${` that are not closed yet. */
  braces: number;
}

const LITERAL: Readonly<Record<Quoting, RegExp>> = {
  none: /[^ \t\n;&|<>()`'"\\$}]+/y,
  double: /[^"\\$`}]+/y,
  single: /[^'\\`]+/y,
};
const VARIABLE = /\$(?:[a-zA-Z_]\w*|[\d@*#?$!-]|\{[#!]?\w*:?[-=+?]?|\(\([^'"`()]*\)\))/y;
const REDIRECTION = /&?[<>]+[&|]?/y;
/**
 * Matches constructs that this reader does not follow: a here-document, arithmetic, and a `$'...'` that contains `\'`.
 */
const NOT_UNDERSTOOD = /<<(?!<)|\$?\(\(|\$\[|\$'[^']*\\'/y;
const UNPROTECTED_TOKEN =
  /(?<end>[\n;&|()`])|(?<blank>[ \t<>])|['"\\]|\$\{?\w*|(?<literal>[^ \t\n;&|<>()`'"\\$]+)/g;

/** Returns the words of each simple command in a shell command, including the commands inside substitutions. */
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
    // Inside backticks, a shell first finds the closing backtick and removes backslashes, and only then reads quotes.
    // This reader makes a single pass, so it cannot follow a backslash or a quoted backtick there.
    const isHidden = character === '\\' || (character === '`' && (quoting !== 'none' || closing !== '`'));
    if (isHidden && (closing === '`' || this.#outer.some((level) => level.closing === '`'))) return true;
    // A pattern of `case` ends with an unmatched `)`, which would be mistaken for the end of the substitution.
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
    // The `$` is followed by a backslash and a line break. A shell removes those two, so a `(` after them would begin a
    // substitution. This parser does not follow that, and reads the rest as if quotes had no effect.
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
        // A subshell in a pipeline reads the output of the command before it, and writes to the command after it. Both
        // links are recorded, so that a piped credential is followed through the parentheses.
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
    // In `a |& b`, the `&` is part of the pipe. A line break directly after `|` does not end the pipeline either. In
    // both cases the command that reads the pipe has no words yet, so keep waiting for it instead of beginning another.
    if (level.list.isCommand && level.list.words.length === 0 && /[&\n]/.test(character)) return;
    const next = this.#addList({ isCommand: true, receiver: level.list.receiver });
    if (character === '|' && this.#text.charAt(this.#at + 1) !== '|') {
      for (const list of this.#findWriters()) list.receiver = next;
    }
    level.list = next;
  }

  /**
   * Returns the commands whose output goes into the pipe at this position: the last command, or the commands of a group
   * `{ ...; }` that has just ended. With nested groups, the commands before the last `{` are missed.
   */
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

  /** Returns the length of what a sticky pattern matches at the current position, or 0. */
  #measure(pattern: RegExp): number {
    pattern.lastIndex = this.#at;
    return pattern.test(this.#text) ? pattern.lastIndex - this.#at : 0;
  }
}
